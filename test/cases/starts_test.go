package cases

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

const day = 24 * time.Hour

// scheduler builds a scheduler command with the test's configuration.
func (w *testEnv) scheduler(args ...string) *exec.Cmd {
	w.t.Helper()
	file := filepath.Join(w.t.TempDir(), "scheduler.yaml")
	require.NoError(w.t, os.WriteFile(file, []byte(w.config("127.0.0.1:0", nil)), 0o600))
	return exec.CommandContext(w.t.Context(), binary(w.t), append(args, "-c", file)...)
}

// cli runs a scheduler command and returns its combined output.
func (w *testEnv) cli(args ...string) string {
	w.t.Helper()
	out, err := w.scheduler(args...).CombinedOutput()
	require.NoError(w.t, err, "%s", out)
	return string(out)
}

// awaitCommittedPending waits until the group's commits list n records of the delay topic as pending and all others as
// done. A crash then repeats nothing.
func (w *testEnv) awaitCommittedPending(n int) {
	w.t.Helper()
	var said []byte
	require.Eventually(w.t, func() bool {
		var err error
		said, err = w.scheduler("offsets", "show", "--topic", w.topic("delay"), "-o", "json").CombinedOutput() // including stderr
		var parts []struct{ Counted *struct{ Pending int } }
		if err != nil || json.Unmarshal(said, &parts) != nil {
			return false // no answer in time
		}
		pending := 0
		for _, p := range parts {
			if p.Counted != nil {
				pending += p.Counted.Pending
			}
		}
		return pending == n
	}, waitTimeout, 200*time.Millisecond, "not %d are pending by the commits: %s", n, lazy(func() any { return string(said) }))
}

// old builds a delayed record with a timestamp in the past.
func (w *testEnv) old(target string, ago, wait time.Duration) *kgo.Record {
	r := w.later(target, wait.Milliseconds())
	r.Timestamp = time.Now().Add(-ago)
	return r
}

// createForOld creates a delay topic with unlimited retention, so that records with old timestamps stay.
func (w *testEnv) createForOld() {
	w.t.Helper()
	w.createWith("delay", 1, map[string]string{"retention.ms": "-1"})
	w.create("a", "dlq")
}

// commit sets the group's offset as Kafka's own tool does.
func (w *testEnv) commit(offset int64, metadata string) {
	w.t.Helper()
	o := kadm.Offsets{}
	o.Add(kadm.Offset{Topic: w.topic("delay"), At: offset, LeaderEpoch: -1, Metadata: metadata})
	require.NoError(w.t, testkafka.Admin(w.t, w.broker).CommitAllOffsets(w.t.Context(), w.name, o))
}

// committed returns the group's committed offset for the delay topic.
func (w *testEnv) committed() kadm.Offset {
	w.t.Helper()
	o, ok := w.committedSoFar()
	require.True(w.t, ok)
	return o
}

func (w *testEnv) committedSoFar() (_ kadm.Offset, exists bool) {
	w.t.Helper()
	all, err := testkafka.Admin(w.t, w.broker).FetchOffsets(w.t.Context(), w.name)
	require.NoError(w.t, err)
	o, ok := all.Lookup(w.topic("delay"), 0)
	return o.Offset, ok
}

func (p *process) awaitHeld() {
	p.w.t.Helper()
	require.Eventually(p.w.t, func() bool { return p.degraded("held") }, waitTimeout, 50*time.Millisecond, "nothing is held")
}

func TestLostGroupOffsetsHoldOverdueRecords(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name    string
		args    []string
		arrived int
	}{
		{"send", []string{"--overdue", "send"}, 5},
		{"drop", []string{"--overdue", "drop"}, 2},
		{"since", []string{"--since", time.Now().Add(-4 * day).UTC().Format(time.RFC3339)}, 4},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w := newTestEnv(t, testkafka.Need(t))
			w.createForOld()
			w.produce(w.old("a", 30*day, time.Hour), w.old("a", 3*day, time.Hour), w.old("a", 2*day, time.Hour),
				w.old("a", 2*day, 2*day+30*time.Second)) // due only after the process has started, even on a slow machine
			p := w.start()
			p.awaitHeld()
			w.produce(w.later("a", 500))
			w.exactly("a", 2, waitTimeout, time.Second)

			w.awaitCommittedPending(3)
			p.kill()
			p = w.start()
			p.awaitHeld()
			require.Contains(t, w.cli("offsets", "show"), "are held")
			require.Contains(t, w.cli(append([]string{"offsets", "accept", "--yes"}, tc.args...)...), "carried out")
			recs := w.exactly("a", tc.arrived, waitTimeout, time.Second)
			require.Len(t, copies(recs), tc.arrived)
			p.awaitDegraded("held", false)
			p.stop()
			w.start()
			w.exactly("a", tc.arrived, waitTimeout, time.Second)
		})
	}
}

func TestCommitPastLogEndNeedsOperatorDecision(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	w.produce(w.later("a", 0), w.later("a", 0))
	w.commit(100, "")
	p := w.start()
	p.awaitHeld()
	w.produce(w.later("a", 0))
	w.exactly("a", 1, waitTimeout, time.Second)

	require.Contains(t, w.cli("offsets", "accept", "--yes", "--overdue", "send"), "carried out")
	recs := w.exactly("a", 3, waitTimeout, time.Second)
	require.Len(t, copies(recs), 3)
	require.Contains(t, w.cli("offsets", "accept", "--yes", "--overdue", "send"), "holds nothing")
}

func TestSchedulerResumesFromManuallyResetGroupOffset(t *testing.T) {
	t.Parallel()
	for name, metadata := range map[string]string{"by Kafka's tool": "", "by another consumer": "2026-01-01T00:00:00Z"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newTestEnv(t, testkafka.Need(t))
			w.createForOld()
			w.produce(w.old("a", 30*day, time.Hour), w.old("a", 3*day, time.Hour), w.old("a", 2*day, time.Hour))
			w.commit(1, metadata)
			p := w.start()
			recs := w.exactly("a", 2, waitTimeout, time.Second)
			require.Contains(t, header(recs[0], "delay-id"), "/0/1/")
			p.awaitDegraded("held", false)
			p.stop()

			w.commit(0, metadata)
			w.start()
			w.exactly("a", 5, waitTimeout, time.Second)
		})
	}
}

func TestCorruptMetadataHoldsOverdueRecords(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	p := w.start()
	w.produce(w.later("a", 0), w.later("a", time.Hour.Milliseconds()), w.later("a", 0))
	w.arrived("a", 2, waitTimeout)
	p.stop()
	was := w.committed()
	require.EqualValues(t, 1, was.At)
	w.commit(was.At, was.Metadata[:10]+strings.Repeat("A", len(was.Metadata)-10))
	p = w.start()
	p.awaitHeld()
	w.exactly("a", 2, waitTimeout, time.Second)
	require.EqualValues(t, 1, p.metric("delay_scheduler_commit_metadata_refused_total"))
}

func TestLeaveCommandFreesPartitionsOfKilledMember(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	// The timeouts exceed waitTimeout, so waiting for one fails the test.
	member := func(id string) string {
		return "group:\n  id: " + w.name + "\n  session_timeout: 10m\n  rebalance_timeout: 10m\n  instance_id: " + id
	}
	w.start(member("one")).kill()
	second := w.startUnready(member("two"))
	require.Eventually(t, func() bool { return second.get("/livez", nil) == 200 }, waitTimeout, 20*time.Millisecond)
	require.Contains(t, w.cli("leave", "--instance-id", "one", "--yes"), "is removed")
	second.ready()
	w.produce(w.later("a", 0))
	w.arrived("a", 1, waitTimeout)
}

func TestSpringRetryTopicIsIgnoredUnlessNamedInConfig(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "retry", "a", "dlq")
	// These are the headers of Spring Kafka's retry topics, which its own consumer reads.
	theirs := &kgo.Record{Topic: w.topic("retry"), Headers: []kgo.RecordHeader{
		text("kafka_original-topic", w.topic("a")), text("retry_topic-attempts", "\x00\x00\x00\x02"), text("retry-count", "1"),
	}}
	w.produce(theirs, w.later("a", 0))
	p := w.start()
	w.arrived("a", 1, waitTimeout)
	require.Eventually(t, func() bool { return p.degraded("foreign_topic") }, waitTimeout, 50*time.Millisecond)
	w.requireCount("dlq", 0)
	p.stop()

	w.start("sources:\n  - topics: [" + w.topic("retry") + "]\n    retry: {}")
	recs := w.arrived("a", 2, waitTimeout)
	require.Equal(t, "1", header(recs[1], "retry-attempt"))
}

func TestCheckCommandAcceptsEmptyNewSourceTopic(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	w.start()
	require.Eventually(t, func() bool {
		return len(testkafka.Committed(t, w.broker, w.name, w.topic("delay"))) > 0
	}, waitTimeout, 50*time.Millisecond, "the candidate commits nothing")
	require.NotEqual(t, "warn", w.check()["group_commits"])
}
