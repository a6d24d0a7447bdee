package produce

import (
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

// These cases must pass on both the embedded and the real broker. Cases that need broker failures are in
// txn_outage_test.go, and those that kill a process in txn_kill_test.go.
func TestTransactorBehavesSameOnFakeAndRealBroker(t *testing.T) {
	for _, c := range []struct {
		name string
		test func(*testing.T, testkafka.Broker)
	}{
		{"records and offsets are there together", togetherThere},
		{"records alone, offsets alone, nothing", halves},
		{"every compression", compressedTransactions},
		{"one refused record keeps everything out", refusedRecord},
		{"calls that share a transaction fail alone", failAlone},
		{"a member of an old generation writes nothing", oldGeneration},
		{"metadata that the group does not take", largeMetadata},
		{"an unknown topic is written once it exists", unknownTransactTopic},
		{"who begins with the id shuts the other out", shutOut},
		{"who owns the id finds offsets that stay", owned},
		{"a caller that leaves writes nothing", callerLeaves},
		{"a close aborts what is open", closeAborts},
		{"sequences wrap inside a transaction", wrapInside},
	} {
		t.Run(c.name, func(t *testing.T) { testkafka.Each(t, c.test) })
	}
}

// transactTopics makes topics with one partition each.
func transactTopics(t *testing.T, b testkafka.Broker, names ...string) []string {
	t.Helper()
	for i, name := range names {
		names[i] = testkafka.UniqueName(t) + "-" + name
		b.CreateTopic(names[i], 1, nil)
	}
	return names
}

func compressedTransactions(t *testing.T, b testkafka.Broker) {
	topics := transactTopics(t, b, "one", "two")
	var all []int
	for codec := range codecs {
		x := testTransactor(t, b, topics[0], func(o *TransactorOptions) { o.Compression = codec })
		var records []delay.Outgoing
		for range 100 {
			records = append(records, nth(topics[0], len(all)), nth(topics[1], len(all)))
			all = append(all, len(all))
		}
		require.NoError(t, x.Transact(t.Context(), records, GroupOffsets{}), codec)
		require.NoError(t, closeTransactor(t, x, testkafka.Timeout))
	}
	requireVisible(t, b, topics[0], all...)
	requireVisible(t, b, topics[1], all...)
}

func togetherThere(t *testing.T, b testkafka.Broker) {
	const n = 20
	topics := transactTopics(t, b, "in", "one", "two")
	x := testTransactor(t, b, topics[0], nil)
	var all []int
	for i := range n {
		records := []delay.Outgoing{nth(topics[1], 2*i), nth(topics[2], 2*i), nth(topics[1], 2*i+1), nth(topics[2], 2*i+1)}
		require.NoError(t, x.Transact(t.Context(), records, upTo(topics[0], topics[0], int64(i+1))))
		all = append(all, 2*i, 2*i+1)
	}
	requireVisible(t, b, topics[1], all...)
	requireVisible(t, b, topics[2], all...)
	requireStored(t, b, topics[0], topics[0], n)
	require.Equal(t, n, counter(t, x.metrics.committed))
	require.Zero(t, counter(t, x.metrics.aborted))
}

func halves(t *testing.T, b testkafka.Broker) {
	topics := transactTopics(t, b, "in", "out")
	x := testTransactor(t, b, topics[0], nil)
	require.NoError(t, x.Transact(t.Context(), nil, GroupOffsets{}))
	require.Zero(t, counter(t, x.metrics.committed))
	require.NoError(t, x.Transact(t.Context(), []delay.Outgoing{nth(topics[1], 0)}, GroupOffsets{}))
	requireStored(t, b, topics[0], topics[0], -1)
	require.NoError(t, x.Transact(t.Context(), nil, upTo(topics[0], topics[0], 7)))
	require.NoError(t, x.Transact(t.Context(), nil, upTo(topics[0], topics[0], 3)))
	requireStored(t, b, topics[0], topics[0], 3)
	requireVisible(t, b, topics[1], 0)
	require.Error(t, x.Transact(t.Context(), nil, upTo("", topics[0], 3)))
}

func refusedRecord(t *testing.T, b testkafka.Broker) {
	topics := transactTopics(t, b, "in", "out")
	limited := testkafka.UniqueName(t)
	b.CreateTopic(limited, 1, map[string]string{"max.message.bytes": "30000"})
	x := testTransactor(t, b, topics[0], nil)
	require.NoError(t, x.Transact(t.Context(), []delay.Outgoing{nth(topics[1], 0), nth(limited, 0)}, upTo(topics[0], topics[0], 1)))

	var records []delay.Outgoing
	for i := range 50 {
		records = append(records, nth(limited, 100+i), nth(topics[1], 100+i))
	}
	records[42].Value, records[60].Value = incompressible(40_000), incompressible(40_000)
	err := x.Transact(t.Context(), records, upTo(topics[0], topics[0], 2))
	var refused *kafkaio.RecordError
	require.ErrorAs(t, err, &refused)
	require.Equal(t, 42, refused.Index)
	require.Equal(t, kafkaio.TooLarge, refused.Err.Class)
	require.Len(t, refused.Others, 1)
	require.Equal(t, 60, refused.Others[0].Index)
	requireStored(t, b, topics[0], topics[0], 1)

	require.NoError(t, x.Transact(t.Context(), []delay.Outgoing{nth(topics[1], 1), nth(limited, 1)}, upTo(topics[0], topics[0], 2)))
	requireStored(t, b, topics[0], topics[0], 2)
	requireVisible(t, b, topics[1], 0, 1)
	requireVisible(t, b, limited, 0, 1)
}

// failAlone runs many callers, each with its own partition, and checks that a rejected call fails no other.
func failAlone(t *testing.T, b testkafka.Broker) {
	const n = 60
	in, out := testkafka.UniqueName(t)+"-in", testkafka.UniqueName(t)+"-out"
	b.CreateTopic(in, n, nil)
	b.CreateTopic(out, 4, map[string]string{"max.message.bytes": "30000"})
	x := testTransactor(t, b, in, nil)
	bad := func(i int) bool { return i%20 == 7 }
	errs := make([]error, n)
	var callers sync.WaitGroup
	for i := range n {
		r := delay.Outgoing{Topic: out, Key: []byte(strconv.Itoa(i)), Value: []byte(strconv.Itoa(i))}
		if bad(i) {
			r.Value = incompressible(40_000)
		}
		offsets := GroupOffsets{Group: in, Offsets: map[string]map[int32]connection.Committed{in: {int32(i): {Offset: 1}}}}
		callers.Go(func() { errs[i] = x.Transact(t.Context(), []delay.Outgoing{r}, offsets) })
	}
	callers.Wait()
	var want, got []int
	for i, err := range errs {
		if !bad(i) {
			require.NoError(t, err, "caller %d", i)
			want = append(want, i)
			continue
		}
		var refused *kafkaio.Error
		require.ErrorAs(t, err, &refused, "caller %d", i)
		require.Equal(t, kafkaio.TooLarge, refused.Class)
	}
	for _, r := range testkafka.ReadAll(t, b, out, len(want), 60*time.Second, kgo.FetchIsolationLevel(kgo.ReadCommitted())) {
		i, err := strconv.Atoi(string(r.Value))
		require.NoError(t, err)
		got = append(got, i)
	}
	slices.Sort(got)
	require.Equal(t, want, got)
	for i, o := range stored(t, b, in, in) {
		require.Equal(t, bad(int(i)), o.Offset < 0, "caller %d", i)
	}
	require.Less(t, counter(t, x.metrics.committed), len(want), "nobody shared a transaction")
}

// joined joins a group, and returns the client and offsets that carry its membership.
func joined(t *testing.T, b testkafka.Broker, group, topic string) (*kgo.Client, GroupOffsets) {
	t.Helper()
	client := testkafka.Client(t, b, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
	o := upTo(group, topic, 1)
	require.Eventually(t, func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		client.PollFetches(ctx)
		o.Member, o.Generation = client.GroupMetadata()
		return o.Generation > 0
	}, testkafka.Timeout, time.Millisecond)
	return client, o
}

func oldGeneration(t *testing.T, b testkafka.Broker) {
	topics := transactTopics(t, b, "in", "out")
	x := testTransactor(t, b, topics[0], nil)
	_, present := joined(t, b, topics[0], topics[0])
	old, stranger, static := present, present, present
	old.Generation--
	stranger.Member = "somebody-else"
	static.Instance = "nobody"
	for i, o := range []GroupOffsets{old, stranger, static} {
		err := x.Transact(t.Context(), []delay.Outgoing{nth(topics[1], 100+i)}, o)
		require.ErrorIs(t, err, kafkaio.ErrFenced)
	}
	requireStored(t, b, topics[0], topics[0], -1)
	require.NoError(t, x.Transact(t.Context(), []delay.Outgoing{nth(topics[1], 0)}, present))
	requireStored(t, b, topics[0], topics[0], 1)
	requireVisible(t, b, topics[1], 0)
}

func largeMetadata(t *testing.T, b testkafka.Broker) {
	if !b.Real() {
		t.Skip("the embedded broker takes metadata of any size")
	}
	topics := transactTopics(t, b, "in", "out")
	x := testTransactor(t, b, topics[0], nil)
	store := func(size int) error {
		o := GroupOffsets{Group: topics[0], Offsets: map[string]map[int32]connection.Committed{topics[0]: {0: {Offset: 1, Metadata: strings.Repeat("m", size)}}}}
		return x.Transact(t.Context(), []delay.Outgoing{nth(topics[1], size)}, o)
	}
	require.ErrorIs(t, store(4097), kafkaio.ErrMetadataTooLarge)
	require.NoError(t, store(4096))
	requireVisible(t, b, topics[1], 4096)
}

func unknownTransactTopic(t *testing.T, b testkafka.Broker) {
	topics := transactTopics(t, b, "in", "out")
	later := testkafka.UniqueName(t) + "-later"
	x := testTransactor(t, b, topics[0], nil)
	both := func(i int) []delay.Outgoing { return []delay.Outgoing{nth(topics[1], i), nth(later, i)} }
	for i := range 2 {
		var refused *kafkaio.Error
		require.ErrorAs(t, x.Transact(t.Context(), both(i), upTo(topics[0], topics[0], 1)), &refused)
		require.Equal(t, kafkaio.UnknownTopic, refused.Class)
	}
	b.CreateTopic(later, 1, nil)
	require.NoError(t, x.Transact(t.Context(), both(2), upTo(topics[0], topics[0], 1)))
	b.DeleteTopic(later)
	require.Error(t, x.Transact(t.Context(), both(3), upTo(topics[0], topics[0], 2)))
	requireVisible(t, b, topics[1], 2)
	requireStored(t, b, topics[0], topics[0], 1)
}

func shutOut(t *testing.T, b testkafka.Broker) {
	topics := transactTopics(t, b, "in", "out")
	idle, busy := testTransactor(t, b, topics[0], nil), steppedTransactor(t, b, topics[0]+"-busy", nil)
	require.NoError(t, idle.Transact(t.Context(), []delay.Outgoing{nth(topics[1], 0)}, GroupOffsets{}))
	calls := prepared(t, busy, []delay.Outgoing{nth(topics[1], 100)}, upTo(topics[0], topics[0], 9))

	for i, id := range []string{topics[0], topics[0] + "-busy"} {
		next := testTransactor(t, b, id, nil)
		require.NoError(t, next.Transact(t.Context(), []delay.Outgoing{nth(topics[1], i+1)}, upTo(topics[0], topics[0], int64(i))))
	}

	busy.state.committing = newPendingCommit(calls, time.Now())
	require.NoError(t, busy.commit(t.Context()))
	requireReplaced := func(err error) {
		t.Helper()
		var refused *kafkaio.Error
		require.ErrorAs(t, err, &refused)
		require.Equal(t, kafkaio.Fatal, refused.Class)
		require.ErrorIs(t, err, ErrReplaced)
	}
	requireReplaced(<-calls[0].done)
	for range 2 {
		requireReplaced(idle.Transact(t.Context(), []delay.Outgoing{nth(topics[1], 101)}, GroupOffsets{}))
	}
	requireStored(t, b, topics[0], topics[0], 1)
	requireVisible(t, b, topics[1], 0, 1, 2)
}

// owned takes over a transactional id whose owner died with a transaction open.
func owned(t *testing.T, b testkafka.Broker) {
	topics := transactTopics(t, b, "in", "out")
	dead := steppedTransactor(t, b, topics[0], nil)
	calls := prepared(t, dead, []delay.Outgoing{nth(topics[1], 100)}, upTo(topics[0], topics[0], 9))

	next := testTransactor(t, b, topics[0], nil)
	for range 2 {
		require.NoError(t, next.Own(t.Context()))
	}
	requireStored(t, b, topics[0], topics[0], -1)
	dead.state.committing = newPendingCommit(calls, time.Now())
	require.NoError(t, dead.commit(t.Context()))
	require.ErrorIs(t, <-calls[0].done, ErrReplaced)
	require.Zero(t, counter(t, next.metrics.committed)+counter(t, next.metrics.aborted))
	require.NoError(t, next.Transact(t.Context(), []delay.Outgoing{nth(topics[1], 0)}, upTo(topics[0], topics[0], 1)))
	requireStored(t, b, topics[0], topics[0], 1)
	requireVisible(t, b, topics[1], 0)
}

var errLeft4Test = errors.New("left by the test")

func callerLeaves(t *testing.T, b testkafka.Broker) {
	topics := transactTopics(t, b, "in", "out")
	x := steppedTransactor(t, b, topics[0], nil)
	ctx, leave := context.WithCancelCause(t.Context())
	leaver := newTxnCall(ctx, []delay.Outgoing{nth(topics[1], 100)}, upTo(topics[0], topics[0], 9))
	stays := newTxnCall(t.Context(), []delay.Outgoing{nth(topics[1], 0)}, GroupOffsets{})
	require.NoError(t, x.prepare(t.Context(), []*txnCall{leaver, stays}))
	leave(errLeft4Test)
	again := x.abort([]*txnCall{leaver, stays}, errLeft4Test)
	require.Equal(t, []*txnCall{stays}, again)
	require.ErrorIs(t, <-leaver.done, errLeft4Test)
	require.Empty(t, x.runTxn(again))
	require.NoError(t, <-stays.done)
	// A Transact call whose context is already cancelled writes nothing.
	require.ErrorIs(t, x.Transact(ctx, []delay.Outgoing{nth(topics[1], 101)}, GroupOffsets{}), errLeft4Test)
	require.Empty(t, x.queue)
	requireVisible(t, b, topics[1], 0)
	requireStored(t, b, topics[0], topics[0], -1)
}

func closeAborts(t *testing.T, b testkafka.Broker) {
	topics := transactTopics(t, b, "in", "out")
	x := makeTransactor(t, b, topics[0], nil)
	prepared(t, x, []delay.Outgoing{nth(topics[1], 100)}, upTo(topics[0], topics[0], 9))
	go x.run()
	require.NoError(t, closeTransactor(t, x, 30*time.Second))
	requireStored(t, b, topics[0], topics[0], -1)
	requireVisible(t, b, topics[1])
	var refused *kafkaio.Error
	require.ErrorAs(t, x.Transact(t.Context(), []delay.Outgoing{nth(topics[1], 101)}, GroupOffsets{}), &refused)
	require.Equal(t, kafkaio.Transient, refused.Class)
	require.NoError(t, closeTransactor(t, x, time.Second))
}

func wrapInside(t *testing.T, b testkafka.Broker) {
	if !b.Real() {
		t.Skip("the embedded broker counts to 2^31-2")
	}
	const n = 300
	topics := transactTopics(t, b, "other", "out")
	x := testTransactor(t, b, topics[0], func(o *TransactorOptions) { o.MaxBatchRecords = 7 })
	require.NoError(t, x.Transact(t.Context(), []delay.Outgoing{nth(topics[0], 0)}, GroupOffsets{}))
	require.Nil(t, x.producer.Resolve(t.Context(), topics[1]))
	// A broker accepts any first sequence number if another producer has written to the log.
	testkafka.Produce(t, b, &kgo.Record{Topic: topics[1], Key: []byte("k"), Value: []byte("0")})
	loop := x.producer.loop
	loop.inbox.post(func(time.Time) { loop.topics.byName[topics[1]].parts[0].next = math.MaxInt32 - n/2 })
	var records []delay.Outgoing
	all := []int{0}
	for i := 1; i < n; i++ {
		records, all = append(records, nth(topics[1], i)), append(all, i)
	}
	require.NoError(t, x.Transact(t.Context(), records, GroupOffsets{}))
	requireVisible(t, b, topics[1], all...)
}
