package cases

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// startSource starts a scheduler with one source, and gives its configuration to the commands.
func (w *testEnv) startSource(suffix, settings string) *searcher {
	w.t.Helper()
	sources := fmt.Sprintf("sources: [{topics: [%s], %s}]", w.topic(suffix), settings)
	s := &searcher{process: w.start(sources), file: filepath.Join(w.t.TempDir(), "cli.yaml")}
	require.NoError(w.t, os.WriteFile(s.file, []byte(w.config(s.listen, []string{sources})), 0o600))
	return s
}

func (w *testEnv) binaryDelay(key, bytes string) *kgo.Record {
	r := w.record("delay", "a", text("delay-ms", bytes))
	r.Key, r.Value = []byte(key), []byte(key)
	return r
}

// The results of .NET's BitConverter.GetBytes(int).
const dotnetDay, dotnetMinute, dotnet100 = "\x00\x5c\x26\x05", "\x60\xea\x00\x00", "\x64\x00\x00\x00"

func TestF09AmbiguousByteOrderIsDeadLetteredUntilItIsSet(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	w.produce(w.binaryDelay("day", dotnetDay), w.binaryDelay("minute", dotnetMinute))
	s := w.startSource("delay", "")
	explained, _, _ := s.run("explain", w.topic("delay")+"/0/0")
	require.Contains(t, explained, "MALFORMED_HEADER")
	w.produce(w.binaryDelay("short", dotnet100), w.binaryDelay("java", "\x05\x26\x5c\x00"))
	s.awaitRead("delay", waitTimeout)
	s.awaitPending(1, waitTimeout)
	w.requireDead("MALFORMED_HEADER", map[string]string{"day": "set sources[].integers", "minute": "60000 as little-endian", "short": "100 as little-endian"})
	s.stop()

	s = w.startSource("delay", "integers: little-endian")
	s.ok("dlq", "replay", "--topic", w.topic("dlq"), "--key", "short", "--scan", "--again", "--yes")
	sent := w.arrived("a", 1, waitTimeout)[0]
	require.Equal(t, "short", string(sent.Value))
}

func TestF09CommandsAgreeOnWhichAmbiguousDelaysWereAccepted(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	s := w.startSource("delay", "integers: big-endian")
	w.produce(w.binaryDelay("sent", "\x00\x00\x00\x64"), w.binaryDelay("accepted", dotnetDay))
	w.arrived("a", 1, waitTimeout)
	s.stop()

	s = w.startSource("delay", "")
	s.awaitRead("delay", waitTimeout)
	w.produce(w.binaryDelay("refused", dotnetDay))
	s.awaitRead("delay", waitTimeout)
	s.awaitPending(1, waitTimeout)
	w.requireDead("MALFORMED_HEADER", map[string]string{"refused": "sources[].integers"})
	s.stop()

	listed := s.ok("pending", "list")
	require.Contains(t, listed, " accepted ")
	require.NotContains(t, listed, "refused")
	for at, key := range []string{"sent", "accepted", "refused"} {
		for _, args := range [][]string{{"explain", fmt.Sprint(w.topic("delay"), "/0/", at)}, {"history", "--key", key}} {
			if key == "refused" {
				out, _, _ := s.run(args...)
				require.Contains(t, out, "MALFORMED_HEADER")
			} else {
				require.NotContains(t, s.ok(args...), "MALFORMED_HEADER")
			}
		}
	}
}

func TestF65EachKeyHasItsOwnNamesByDefault(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	var records []*kgo.Record
	var want []string
	for i := range 100 {
		r := w.order(fmt.Sprint("order-", i), 0, text("delay-name", "close"))
		r.Key = r.Value
		records, want = append(records, r), append(want, string(r.Value))
	}
	paid := w.cancelOf("close")
	paid.Key = []byte("order-0")
	log := w.produce(append(records, paid)...)

	w.start()

	w.awaitCommitSum(int64(len(log)))
	require.Equal(t, want[1:], w.values("a"))
}

func TestRetryStepsAreAtMostATenthLongerByDefault(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("retry", 1, map[string]string{"message.timestamp.type": "CreateTime"})
	w.create("a", "dlq")
	failed := time.Now().Add(-72 * time.Hour).Truncate(time.Millisecond)
	var records []*kgo.Record
	for range 100 {
		r := w.record("retry", "a", text("retry-count", "1"))
		r.Timestamp = failed
		records = append(records, r)
	}
	w.produce(records...)

	s := w.startSource("retry", "retry: {steps: [1d, 2d, 4d]}")

	waits := map[time.Duration]bool{}
	for _, r := range w.arrived("a", len(records), waitTimeout) {
		due, err := strconv.ParseInt(header(r, "delay-due"), 10, 64)
		require.NoError(t, err)
		require.WithinRange(t, time.UnixMilli(due), failed.Add(24*time.Hour), failed.Add(24*time.Hour*11/10))
		waits[time.UnixMilli(due).Sub(failed)] = true
	}
	require.Greater(t, len(waits), 90, "the retries are still spread")
	require.Contains(t, s.ok("config", "show"), "jitter: 0.1\n")
	require.Contains(t, s.ok("explain", "--topic", w.topic("retry"), "--header", "retry-count=1"), "between 1 d and 1 d 2 h")
}
