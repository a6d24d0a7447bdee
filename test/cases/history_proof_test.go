package cases

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
)

// ownDeadLetters keeps the dead letters of other tests out of a history.
func (w *testEnv) ownDeadLetters() string { return "dead_letters: {topics: [" + w.topic("dlq") + "]}" }

// requireHistory checks that the command, the API and the console lead with the same summary for the key order, and returns
// their answers.
func (w *testEnv) requireHistory(p *process, summary string) []string {
	w.t.Helper()
	get := func(path string) string {
		req, err := http.NewRequestWithContext(w.t.Context(), http.MethodGet, "http://"+p.listen+path, nil)
		require.NoError(w.t, err)
		req.Header.Set("HX-Request", "true")
		resp, err := http.DefaultClient.Do(req)
		require.NoError(w.t, err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		require.NoError(w.t, err)
		return string(body)
	}
	command := w.cliWith([]string{w.ownDeadLetters()}, "history", "order")
	require.Contains(w.t, command, "order: "+summary+"\n")
	api := get("/v1/history?key=order")
	require.Regexp(w.t, `"summary": ?"\Q`+summary+`\E"`, api)
	console := get("/ui/history?q=order")
	require.Contains(w.t, console, ": "+summary+"</h2>")
	return []string{command, api, console}
}

func TestHistorySaysThatDroppedMirrorMayHaveBeenSent(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.createForOld()
	// A mirror keeps timestamps and headers but not offsets, so the delay-id in the target is not that of the mirrored source record.
	payment := w.order("payment", 1000)
	payment.Timestamp = time.Now().Add(-30 * 24 * time.Hour) // A new group holds a log that is older than the offset retention.
	w.produce(payment, w.record("a", "", text("delay-id", delay.Identity(payment.Topic, 0, 4711, ms(payment)))))
	w.produce(w.later("a", time.Hour.Milliseconds()))
	p := w.start(w.ownDeadLetters())
	p.awaitHeld()
	require.Eventually(t, func() bool {
		// The command sees a hold only once it is committed.
		_ = w.scheduler("offsets", "accept", "--yes", "--since", time.Now().Add(-time.Hour).Format(time.RFC3339)).Run()
		return !p.degraded("held")
	}, waitTimeout, 100*time.Millisecond)
	w.awaitCommit(0, 1)

	for _, answer := range w.requireHistory(p, "dropped") {
		require.Regexp(t, `may\s+have\s+been\s+sent\s+before`, answer)
	}
}

func TestHistoryOfSentRecordThatItsTargetNoLongerHas(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lateCancel, expired bool
		summary             string
	}{
		"recreated":                {summary: "not found in TARGET"},
		"recreated, a late cancel": {lateCancel: true, summary: "unknown"},
		"expired":                  {expired: true, summary: "unknown, not verified (it may have expired: Kafka has deleted TARGET/0 below 1)"},
		"expired, a late cancel":   {expired: true, lateCancel: true, summary: "unknown, not verified (it may have expired: Kafka has deleted TARGET/0 below 1)"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newTestEnv(t, testkafka.Need(t))
			createTime := map[string]string{"message.timestamp.type": "CreateTime"}
			w.create("delay", "dlq")
			w.createWith("a", 1, createTime)
			p := w.start(w.ownDeadLetters())
			w.produce(w.order("payment", 100, text("delay-name", "close")))
			w.arrived("a", 1, waitTimeout)
			summary := "sent"
			if c.lateCancel {
				w.produce(w.cancelOf("close"))
				summary = "sent; 1 later cancel"
			}
			w.awaitCommit(0, w.ends("delay")[0])
			w.requireHistory(p, summary)

			if c.expired {
				w.produce(&kgo.Record{Topic: w.topic("a"), Timestamp: time.Now().Add(-time.Hour)})
				testkafka.DeleteRecords(t, w.broker, w.topic("a"), 1)
			} else {
				w.broker.DeleteTopic(w.topic("a"))
				w.createWith("a", 1, createTime)
			}

			w.requireHistory(p, strings.ReplaceAll(c.summary, "TARGET", w.topic("a")))
		})
	}
}

func TestHistoryKeepsConfirmedCancel(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "dlq")
	w.createWith("a", 1, map[string]string{"message.timestamp.type": "CreateTime"})
	p := w.start(w.ownDeadLetters())
	const dueIn = 20_000 // The cancel must come earlier, also on a loaded machine.
	w.produce(w.order("payment", dueIn), w.later("a", dueIn))
	w.cli("pending", "cancel", "--key", "order", "--by", "ann", "--reason", "OPS-1204", "--yes")
	for range 8 { // A commit has no more receipts.
		w.cli("pending", "cancel", placeOf(w.produce(w.later("a", time.Hour.Milliseconds()))[0]), "--yes")
	}
	w.arrived("a", 1, waitTimeout)
	w.awaitCommit(0, w.ends("delay")[0])
	testkafka.DeleteRecords(t, w.broker, w.topic("a"), 1)

	for _, answer := range w.requireHistory(p, "cancelled") {
		require.Regexp(t, `by\s+ann,\s+OPS-1204`, answer)
		require.NotContains(t, answer, "crashed")
	}
	require.Contains(t, w.cli("pending", "show", w.topic("delay")+"/0/0", "-o", "json"), `"state": "cancelled"`)
}

func TestHistoryNamesCancelledAndSentTimer(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	p := w.start(w.ownDeadLetters())
	w.produce(w.order("unpaid", time.Hour.Milliseconds(), text("delay-name", "close")), w.cancelOf("close"))
	w.produce(w.order("please pay", 100, text("delay-name", "remind")))
	w.arrived("a", 1, waitTimeout)

	w.requireHistory(p, "close cancelled; remind sent")
}

func TestCancelOfRecordThatSnoozedAgainOffersItsRetry(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("retry", "a", "dlq")
	p := w.start(w.ownDeadLetters())
	snooze := func(ms string) *kgo.Record {
		r := w.record("retry", "", text("original-topic", w.topic("a")), text("retry-count", "0"), text("retry-snooze", "true"), text("delay-ms", ms))
		r.Key, r.Value = []byte("order"), []byte("payment")
		return w.produce(r)[0]
	}
	first := snooze("1")
	w.arrived("a", 1, waitTimeout)
	second := snooze("3600000")

	out, err := w.scheduler("pending", "cancel", placeOf(first), "--yes").CombinedOutput()

	require.Error(t, err)
	require.Regexp(t, `A retry still waits. To cancel it, run:\n.* pending cancel .* `+placeOf(second)+`\n`, string(out))
	w.cli("pending", "cancel", placeOf(second), "--yes")
	w.requireHistory(p, "cancelled; 1 sent earlier")
}

func TestHistoryOfSourceThatDoesNotAnswerIsUnknown(t *testing.T) {
	t.Parallel()
	c := testkafka.Start(t, testkafka.WithProxy())
	var stalled atomic.Bool
	c.Proxy(0).Play(&testkafka.Service{Before: func(r kmsg.Request) error {
		if r.Key() == kmsg.Fetch.Int16() && stalled.Load() {
			<-t.Context().Done()
		}
		return nil
	}})
	w := newTestEnv(t, c)
	w.create("delay", "a", "dlq")
	p := w.start(w.ownDeadLetters())
	w.produce(w.order("payment", time.Hour.Milliseconds()))
	w.requireHistory(p, "1 waiting")

	stalled.Store(true)

	for _, answer := range w.requireHistory(p, "unknown, because "+w.topic("delay")+"/0 could not be read") {
		require.Contains(t, answer, "Partitions that could not be read")
		require.NotContains(t, answer, "has no history")
	}
}
