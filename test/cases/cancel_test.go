package cases

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

// order is a record for the target "a" with a key, a value and more headers.
func (w *testEnv) order(value string, ms int64, headers ...kgo.RecordHeader) *kgo.Record {
	r := w.later("a", ms)
	r.Key, r.Value, r.Headers = []byte("order"), []byte(value), append(r.Headers, headers...)
	return r
}

func (w *testEnv) cancelOf(name string) *kgo.Record {
	r := w.record("delay", "", text("delay-cancel", name))
	r.Key = []byte("order")
	return r
}

// values returns the values of all records now in a topic.
func (w *testEnv) values(suffix string) (values []string) {
	w.t.Helper()
	for _, r := range w.all(suffix) {
		values = append(values, string(r.Value))
	}
	return values
}

// requireDead checks the dead letters' reason and details. want maps each record value to a substring of its detail.
func (w *testEnv) requireDead(reason string, want map[string]string) {
	w.t.Helper()
	dead := w.all("dlq")
	require.Len(w.t, dead, len(want))
	for _, r := range dead {
		require.Contains(w.t, want, string(r.Value))
		require.Equal(w.t, reason, header(r, "dlq-reason"))
		require.Contains(w.t, header(r, "dlq-detail"), want[string(r.Value)])
		for _, name := range []string{"delay-name", "delay-cancel", "delay-expires-at", "delay-control"} {
			require.NotContains(w.t, headerNames(r), name)
		}
	}
}

// awaitMetric waits until a metric of the delay topic has a value. labels are those that precede the topic label.
func (p *process) awaitMetric(name, labels string, want float64) {
	p.w.t.Helper()
	series := fmt.Sprintf("delay_scheduler_%s{%stopic=%q}", name, labels, p.w.topic("delay"))
	require.Eventually(p.w.t, func() bool { return p.metric(series) == want }, waitTimeout, 20*time.Millisecond,
		"%s is not %v but %v", series, want, lazy(func() any { return p.metric(series) }))
}

func TestF55CancelSentDuringDowntimeApplies(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	log := w.produce(
		w.order("cancelled", 0, text("delay-name", "one")), w.order("replaced", 0, text("delay-name", "two")),
		w.order("far", 3_600_000, text("delay-name", "three")), w.order("kept", 0, text("delay-name", "four")),
		w.cancelOf("one"), w.order("replacement", 0, text("delay-name", "two")), w.cancelOf("three"),
		w.cancelOf("five"), w.order("after its cancel", 0, text("delay-name", "five")),
	)

	p := w.start()

	w.awaitCommitSum(int64(len(log)))
	require.Equal(t, []string{"kept", "replacement", "after its cancel"}, w.values("a"))
	require.Equal(t, []string{"delay-id", "delay-due"}, headerNames(w.all("a")[0]))
	require.Empty(t, w.all("dlq"))
	p.awaitMetric("cancelled_records_total", `by="name",`, 2)
	p.awaitMetric("cancelled_records_total", `by="replacement",`, 1)
	p.awaitMetric("unmatched_cancels_total", "", 1)
}

func TestF55CancelBehindOpenTransactionStopsDelivery(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "b", "dlq")
	w.produce(w.order("cancelled", 0, text("delay-name", "one")), w.order("kept", 0, text("delay-name", "two")), w.later("b", 0))
	open := testkafka.Client(t, w.broker, kgo.TransactionalID(w.name), kgo.TransactionTimeout(10*time.Minute))
	require.NoError(t, open.BeginTransaction())
	require.NoError(t, open.ProduceSync(t.Context(), w.later("b", 0)).FirstErr())
	w.produce(w.cancelOf("one"))

	p := w.start()

	w.arrived("b", 1, waitTimeout)
	p.awaitDegraded("read_barrier", true)
	require.Empty(t, w.all("a"))

	require.NoError(t, open.EndTransaction(t.Context(), kgo.TryCommit))
	w.awaitCommitSum(6) // including the transaction marker
	require.Equal(t, []string{"kept"}, w.values("a"))
	require.Len(t, w.all("b"), 2)
	p.awaitDegraded("read_barrier", false)
}

func TestF56MalformedCancelIsDeadLettered(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	longest := strings.Repeat("n", delay.MaxName)
	log := []*kgo.Record{w.order("kept", 0, text("delay-name", longest))}
	want := map[string]string{"both": "both delay-name and delay-cancel"}
	log = append(log, w.order("both", 0, text("delay-name", longest), text("delay-cancel", longest)))
	for _, h := range []string{"delay-name", "delay-cancel"} {
		for name, why := range map[string]string{"": " is empty", longest + "n": " has 257 bytes", longest: " needs a record key"} {
			r := w.order(h+why, 0, text(h, name))
			if name == longest {
				r.Key = nil
			}
			log, want[h+why] = append(log, r), h+why
		}
	}
	w.produce(log...)

	w.start()

	w.awaitCommitSum(int64(len(log)))
	require.Equal(t, []string{"kept"}, w.values("a"))
	w.requireDead("MALFORMED_HEADER", want)
}

func TestF56CancelInAbortedTransactionCancelsNothing(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	w.produce(w.order("one", 0, text("delay-name", "one")), w.order("two", 0, text("delay-name", "two")))
	client := testkafka.Client(t, w.broker, kgo.TransactionalID(w.name))
	require.NoError(t, client.BeginTransaction())
	require.NoError(t, client.ProduceSync(t.Context(), w.cancelOf("one"), w.order("aborted", 0, text("delay-name", "two"))).FirstErr())
	require.NoError(t, client.EndTransaction(t.Context(), kgo.TryAbort))

	w.start()

	w.awaitCommitSum(5) // including the transaction marker
	require.Equal(t, []string{"one", "two"}, w.values("a"))
	require.Empty(t, w.all("dlq"))
}

func TestF56ForgedControlRecordIsDeadLettered(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	source := w.topic("delay")
	topics, err := testkafka.Admin(t, w.broker).ListTopics(t.Context(), source)
	require.NoError(t, err)
	id := offset.TopicID(topics[source].ID).String()
	value := func(c delay.Control) string { return string(c.Record().Value) }
	control := func(value string) *kgo.Record {
		return &kgo.Record{Topic: source, Value: []byte(value), Headers: []kgo.RecordHeader{text("delay-control", "cancel1")}}
	}
	want := map[string]string{
		"\x00garbage": "not a list of positions",
		value(delay.Control{Topic: source, TopicID: id, Partition: 1, Offsets: []int64{0}}):           "written for partition 1",
		value(delay.Control{Topic: source, TopicID: offset.TopicID{1}.String(), Offsets: []int64{0}}): "another topic id",
		value(delay.Control{Topic: source, TopicID: id, Offsets: []int64{0, 99}}):                     "offset 99",
	}
	// A named record is not sent until its partition is read to the end, so the first record waits for the control records.
	log := []*kgo.Record{w.order("kept", 0, text("delay-name", "one")), w.order("cancelled", 3_600_000)}
	for forged := range want {
		log = append(log, control(forged))
	}
	log = append(log, control(value(delay.Control{Topic: source, TopicID: id, Offsets: []int64{1}})))
	w.produce(log...)

	p := w.start()

	w.awaitCommitSum(int64(len(log)))
	require.Equal(t, []string{"kept"}, w.values("a"))
	w.requireDead("MALFORMED_HEADER", want)
	p.awaitMetric("cancelled_records_total", `by="position",`, 1)
}

func TestF57ExpiredRecordsAreDeadLettered(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	sources := fmt.Sprintf("sources: [{topics: [%s], max_lateness: 1h}]", w.topic("delay"))
	first := w.start(sources)
	w.produce(w.order("before", 0))
	w.awaitCommitSum(1)
	first.stop()
	now := time.Now()
	due := func(value string, ago time.Duration, headers ...kgo.RecordHeader) *kgo.Record {
		r := w.record("delay", "a", append(headers, text("deliver-at", millis(now.Add(-ago))))...)
		r.Value = []byte(value)
		return r
	}
	w.produce(
		due("stale", time.Minute, text("delay-expires-at", millis(now))), due("too late", 2*time.Hour),
		due("fresh", time.Minute, text("delay-expires-at", millis(now.Add(time.Hour)))),
	)

	p := w.start(sources)

	w.awaitCommitSum(4)
	require.Equal(t, []string{"before", "fresh"}, w.values("a"))
	w.requireDead("EXPIRED", map[string]string{"stale": "not sent before delay-expires-at", "too late": "not sent within max_lateness 1h"})
	require.EqualValues(t, 2, p.metric(`delay_scheduler_dead_letters_total{reason="EXPIRED"}`))
}

func TestF58ReplayKeepsPendingRecordWithSameDelayName(t *testing.T) {
	t.Parallel()
	a := newDLQEnv(t)
	a.create("delay", "a", "dlq")
	p := a.start()
	a.produce(a.order("old", 0, text("delay-name", "n"), text("delay-expires-at", millis(time.Now().Add(-time.Hour)))))
	require.Equal(t, "n", header(a.arrived("dlq", 1, waitTimeout)[0], "dlq-name"))
	a.produce(a.order("new", 3_600_000, text("delay-name", "n")))

	var replay struct{}
	a.dlq(&replay, "replay", a.topic("dlq"), "--scan", "--again", "--stale", "--yes")

	require.Equal(t, "old", string(a.arrived("a", 1, waitTimeout)[0].Value))
	require.Equal(t, "old", string(a.arrived("delay", 3, waitTimeout)[2].Value), "the replay did not pass the source")
	a.awaitCommitSum(a.produce(a.cancelOf("n"))[0].Offset + 1)
	p.awaitMetric("cancelled_records_total", `by="name",`, 1)
	p.awaitMetric("cancelled_records_total", `by="replacement",`, 0)
}
