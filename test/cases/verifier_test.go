package cases

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
)

const (
	atLeastOnce = "at-least-once"
	exactlyOnce = "exactly-once"
)

// verifier is a test environment that numbers its records, and counts how often a read_committed consumer gets each.
type verifier struct {
	*testEnv
	delivery string
	rnd      *rand.Rand
	consumer *kgo.Client

	mu      sync.Mutex // protects the rest
	entries []entry    // by record number
	read    map[string]int64
	arrived map[string]int // distinct records, by topic
	wrong   []string
}

// entry is where and when a record must arrive, and how often it has.
type entry struct {
	topic  string
	due    int64
	copies int
}

// inBothModes runs a test in each delivery mode, on the shared broker.
func inBothModes(t *testing.T, test func(*testing.T, *verifier)) {
	t.Helper()
	for _, delivery := range []string{atLeastOnce, exactlyOnce} {
		t.Run(delivery, func(t *testing.T) {
			t.Parallel()
			test(t, newVerifier(t, testkafka.Need(t), delivery))
		})
	}
}

func newVerifier(t *testing.T, b testkafka.Broker, delivery string) *verifier {
	t.Helper()
	l := &verifier{
		testEnv: newTestEnv(t, b), delivery: delivery, rnd: rand.New(rand.NewPCG(testseed.Get(t), 0)),
		read: map[string]int64{}, arrived: map[string]int{},
	}
	l.consumer = testkafka.Client(t, b, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx, cancel := context.WithCancel(context.Background())
	var polling sync.WaitGroup
	polling.Go(func() {
		for ctx.Err() == nil {
			l.consumer.PollFetches(ctx).EachRecord(l.count)
		}
	})
	t.Cleanup(func() {
		cancel()
		polling.Wait()
		t.Logf("%d records, %d arrived, %d duplicates", len(l.entries), l.total(), len(l.duplicates()))
	})
	l.targets("a", "dlq")
	return l
}

// targets creates topics and reads them.
func (l *verifier) targets(suffixes ...string) {
	l.t.Helper()
	l.create(suffixes...)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range suffixes {
		l.read[l.topic(s)] = 0
		l.consumer.AddConsumeTopics(l.topic(s))
	}
}

func (l *verifier) count(r *kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.read[r.Topic] = r.Offset + 1
	if r.Attrs.IsControl() {
		return
	}
	digits, _, _ := bytes.Cut(r.Value, []byte(" "))
	n, err := strconv.Atoi(string(digits))
	if err != nil || n >= len(l.entries) {
		l.wrong = append(l.wrong, fmt.Sprintf("nobody asked for offset %d of %s", r.Offset, r.Topic))
		return
	}
	e := &l.entries[n]
	if r.Topic != e.topic || ms(r) < e.due {
		l.wrong = append(l.wrong, fmt.Sprintf("record %d, for %s at %d, came to %s at %d", n, e.topic, e.due, r.Topic, ms(r)))
	}
	if e.copies++; e.copies == 1 {
		l.arrived[r.Topic]++
	}
}

// ask numbers a record and registers that it must arrive in a topic, no earlier than wait after its timestamp.
func (l *verifier) ask(r *kgo.Record, suffix string, wait time.Duration) *kgo.Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.Timestamp.IsZero() {
		r.Timestamp = time.Now()
	}
	r.Value = append(fmt.Appendf(nil, "%d ", len(l.entries)), r.Value...)
	l.entries = append(l.entries, entry{topic: l.topic(suffix), due: r.Timestamp.Add(wait).UnixMilli()})
	return r
}

// delayed builds and registers a delayed record from a producer whose clock is behind.
func (l *verifier) delayed(target string, behind, wait time.Duration) *kgo.Record {
	return l.ask(l.old(target, behind, wait), target, wait)
}

// asked counts the records that must arrive in the topics.
func (l *verifier) asked(suffixes ...string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range suffixes {
		topic := l.topic(s)
		for _, e := range l.entries {
			if e.topic == topic {
				n++
			}
		}
	}
	return n
}

// got counts the distinct records that have arrived in the topics.
func (l *verifier) got(suffixes ...string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range suffixes {
		n += l.arrived[l.topic(s)]
	}
	return n
}

func (l *verifier) total() (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, arrived := range l.arrived {
		n += arrived
	}
	return n
}

// duplicates returns a record's number once for each repeated delivery.
func (l *verifier) duplicates() (numbers []int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for n, e := range l.entries {
		for range e.copies - 1 {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// await waits until at least n distinct records are in the topics. It fails if none arrives for waitTimeout, so a
// large backlog may take longer on a busy machine.
func (l *verifier) await(n int, suffixes ...string) {
	l.t.Helper()
	for got := l.got(suffixes...); got < n; got = l.got(suffixes...) {
		require.Eventually(l.t, func() bool { return l.got(suffixes...) > got }, waitTimeout, 10*time.Millisecond,
			"%v are stuck at %d of %d records", suffixes, got, n)
	}
}

// awaitAll waits for every record that must arrive in the topics.
func (l *verifier) awaitAll(suffixes ...string) {
	l.t.Helper()
	l.await(l.asked(suffixes...), suffixes...)
}

// member starts a scheduler. Without the build tag long, commit.metadata_limit is small, so that few records fill a commit.
func (l *verifier) member(extra ...string) *process {
	l.t.Helper()
	return l.start(append(slices.Clone(extra), "delivery: "+l.delivery, fmt.Sprintf("commit: {metadata_limit: %d}", many(512, 4096)))...)
}

// restart stops a member and starts another.
func (l *verifier) restart(p *process, extra ...string) *process {
	l.t.Helper()
	p.stop()
	return l.member(extra...)
}

// roll restarts the members one at a time.
func (l *verifier) roll(members []*process, extra ...string) {
	l.t.Helper()
	for i, p := range members {
		members[i] = l.restart(p, extra...)
	}
}

// partitionsOf lists the partitions that the members own.
func partitionsOf(members []*process) (all []partitionStatus) {
	for _, p := range members {
		all = append(all, p.status().Partitions...)
	}
	return all
}

// awaitExact waits until the members own n partitions, and have loaded their progress.
func (l *verifier) awaitExact(n int, members ...*process) {
	l.t.Helper()
	require.Eventually(l.t, func() bool {
		all := partitionsOf(members)
		return len(all) == n && !slices.ContainsFunc(all, func(p partitionStatus) bool { return p.Progress != "exact" })
	}, waitTimeout, 50*time.Millisecond, "not %d partitions are exact: %+v", n, lazy(func() any { return fmt.Sprintf("%+v", partitionsOf(members)) }))
}

// settle waits until the members have read their sources and have only n pending records. Any duplicates have been sent
// by then.
func (l *verifier) settle(partitions, n int, members ...*process) {
	l.t.Helper()
	require.Eventually(l.t, func() bool {
		all, pending := partitionsOf(members), 0
		for _, p := range all {
			if p.Rebuilding || p.Position < p.LogEnd {
				return false
			}
			pending += p.Pending
		}
		return len(all) == partitions && pending == n
	}, waitTimeout, 50*time.Millisecond, "not %d records are pending: %v", n, lazy(func() any { return fmt.Sprintf("%+v", partitionsOf(members)) }))
}

// finish stops the members and reads the targets to their ends. All but the pending records must
// have arrived, in the right topic and not early.
func (l *verifier) finish(pending int, members ...*process) {
	l.t.Helper()
	for _, p := range members {
		p.stop()
	}
	l.mu.Lock()
	topics := slices.Collect(maps.Keys(l.read))
	l.mu.Unlock()
	ends, err := testkafka.Admin(l.t, l.broker).ListEndOffsets(l.t.Context(), topics...)
	require.NoError(l.t, errors.Join(err, ends.Error()))
	require.Eventually(l.t, func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return !slices.ContainsFunc(topics, func(topic string) bool { return l.read[topic] < ends[topic][0].Offset })
	}, waitTimeout, 10*time.Millisecond, "a target cannot be read to its end")
	l.mu.Lock()
	wrong, asked := slices.Clone(l.wrong[:min(len(l.wrong), 5)]), len(l.entries)
	l.mu.Unlock()
	require.Empty(l.t, wrong)
	require.Equal(l.t, asked-pending, l.total(), "records that arrived")
}

// finishExact ends a test. It checks that the partitions use exact progress and wrote to the progress topic, and that
// no record arrived twice.
func (l *verifier) finishExact(partitions, pending int, members ...*process) {
	l.t.Helper()
	l.settle(partitions, pending, members...)
	l.awaitExact(partitions, members...)
	l.finish(pending, members...)
	require.Zero(l.t, len(l.duplicates()), "duplicates")
	require.Positive(l.t, l.progressRecords(), "the workload is too small to need the progress topic")
}

func (l *verifier) progressTopic() string { return "__" + l.name + "-progress" }

// progressRecords counts the records in the progress topic, except the probe records that members write.
func (l *verifier) progressRecords() int {
	l.t.Helper()
	ends, err := testkafka.Admin(l.t, l.broker).ListEndOffsets(l.t.Context(), l.progressTopic())
	require.NoError(l.t, errors.Join(err, ends.Error()))
	n := 0
	ends.Each(func(end kadm.ListedOffset) { n += int(end.Offset) })
	records := testkafka.ReadAll(l.t, l.broker, l.progressTopic(), n, waitTimeout)
	return len(slices.DeleteFunc(records, func(r *kgo.Record) bool { return bytes.HasPrefix(r.Key, []byte("probe-")) }))
}
