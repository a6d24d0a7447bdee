package cases

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// startWithNames starts a scheduler with a scope of names, and gives its configuration to the commands.
func (w *testEnv) startWithNames(scope string) *searcher {
	w.t.Helper()
	sources := fmt.Sprintf("sources: [{topics: [%s], names: %s}]", w.topic("delay"), scope)
	s := &searcher{process: w.start(sources), file: filepath.Join(w.t.TempDir(), "cli.yaml")}
	require.NoError(w.t, os.WriteFile(s.file, []byte(w.config(s.listen, []string{sources})), 0o600))
	return s
}

func TestF65DelayNameCanBeScopedToRecordKey(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	remind := func(key string, ms int64) *kgo.Record {
		r := w.order(key, ms, text("delay-name", "reminder"))
		r.Key = []byte(key)
		return r
	}
	const hour = 3_600_000
	w.produce(w.later("a", hour), remind("replaced", hour), remind("stranger", hour))

	s := w.startWithNames("partition")
	s.awaitMetric("name_collisions_total", "", 1)
	s.awaitDegraded("name_collision", true)
	s.says("/v1/status", "set sources[].names to key")
	s.says("/ui/", "the same name and another key")
	s.stop()

	var records []*kgo.Record
	var want []string
	for i := range 30 {
		records, want = append(records, remind(fmt.Sprint("user-", i), 0)), append(want, fmt.Sprint("user-", i))
	}
	cancel := w.cancelOf("reminder")
	cancel.Key = []byte("user-0")
	w.produce(append(records, cancel, remind("ann", hour), remind("bob", hour), remind("eve", hour))...)
	s = w.startWithNames("key")
	w.arrived("a", 29, waitTimeout)
	s.ok("send", "--topic", w.topic("delay"), "--key", "bob", "--cancel", "reminder")
	s.awaitRead("delay", waitTimeout)
	s.awaitPending(4, waitTimeout)
	require.False(t, s.degraded("name_collision"))
	s.stop()

	// The records keep the scope under which they were read.
	s = w.startWithNames("partition")
	s.awaitRead("delay", waitTimeout)
	s.awaitPending(4, waitTimeout)
	listed := s.ok("pending", "list", "--name", "reminder")
	for key, isPending := range map[string]bool{"replaced": false, "stranger": true, "ann": true, "bob": false, "eve": true} {
		if isPending {
			require.Contains(t, listed, " "+key+" ")
		} else {
			require.NotContains(t, listed, " "+key+" ")
		}
	}
	for _, path := range []string{"/v1/pending", "/ui/pending"} {
		s.says(path+"?name=reminder&key=ann", w.topic("delay")+"/0/34")
		s.says(path+"?key=replaced", "it was replaced by "+w.topic("delay")+"/0/2")
	}
	require.Equal(t, want[1:], w.values("a"))
	require.Empty(t, w.all("dlq"))
}

func TestF66NullHeadersCountAsAbsent(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	// An outbox writes a header for every mapped column.
	row := func(r *kgo.Record) *kgo.Record {
		for _, name := range []string{"target-topic", "delay-ms", "deliver-at", "delay-name", "delay-cancel", "delay-expires-at", "trace"} {
			if header(r, name) == "" {
				r.Headers = append(r.Headers, kgo.RecordHeader{Key: name})
			}
		}
		return r
	}
	log := w.produce(
		w.order("no expiry", 0, kgo.RecordHeader{Key: "delay-expires-at"}), w.order("no name", 0, kgo.RecordHeader{Key: "delay-name"}),
		row(w.order("cancelled", 0, text("delay-name", "one"))), row(w.cancelOf("one")), row(w.order("whole row", 0)),
	)
	w.produce(row(w.order("waiting", 3_600_000, text("delay-name", "two"))))

	s := w.startWithNames("key")

	w.awaitCommitSum(int64(len(log)))
	require.Equal(t, []string{"no expiry", "no name", "whole row"}, w.values("a"))
	require.Equal(t, kgo.RecordHeader{Key: "trace"}, w.all("a")[2].Headers[0])
	require.Empty(t, w.all("dlq"))
	require.Contains(t, s.ok("pending", "list", "--name", "two", "--target", w.topic("a")), w.topic("delay")+"/0/5")
	for _, path := range []string{"/v1/pending", "/ui/pending"} {
		s.says(path+"?name=two", w.topic("delay")+"/0/5")
	}
	explained := s.ok("explain", "--topic", w.topic("delay"), "--header", "target-topic="+w.topic("a"), "--header", "delay-ms=5", "--header", "delay-name")
	require.NotContains(t, explained, "MALFORMED_HEADER")
	require.Contains(t, explained, "null headers count as absent")
	require.Contains(t, s.ok("explain", "--topic", w.topic("delay"), "--key", "k", "--header", "delay-cancel=n"), "only a record with the same key")
}
