package produce

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
)

// hurtTransactions injects a random, transient fault into coordinator requests.
func hurtTransactions(c *testkafka.FakeCluster, rng *rand.Rand) {
	requests := []kmsg.Key{kmsg.FindCoordinator, kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn, kmsg.TxnOffsetCommit}
	passing := []*kerr.Error{
		kerr.ConcurrentTransactions, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable,
		kerr.NotCoordinator, kerr.RequestTimedOut, kerr.UnknownServerError,
	}
	if rng.IntN(4) == 0 {
		c.RehashCoordinators()
		return
	}
	c.Fault(kfake.Fault{Keys: []kmsg.Key{requests[rng.IntN(len(requests))]}, Err: passing[rng.IntN(len(passing))], Count: rng.IntN(3) + 1})
}

// callerRecords is the size of each caller's range of record numbers. No caller writes that many.
const callerRecords = 1 << 20

// While random faults are injected, each caller commits one record after another to two topics, with its
// offset, and retries the calls that fail.
func TestTxnsAtomicUnderRandomFaults(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-integration")
	}
	t.Parallel()
	seed := testseed.Get(t)
	const callers, harms = 6, 100
	rng := rand.New(rand.NewPCG(seed, 1))
	topics := []string{"one", "two"}
	c := testkafka.Fake(t, kfake.NumBrokers(3), kfake.SeedTopics(4, topics...), kfake.SeedTopics(callers, "in"))
	x := testTransactor(t, c, "random", func(o *TransactorOptions) {
		o.RequestTimeout, o.Patience, o.MaxBatchRecords = 300*time.Millisecond, 400*time.Millisecond, 5
	})
	over := make(chan struct{})
	var work sync.WaitGroup
	written, back := make([]int, callers), make([]int, callers)
	for caller := range callers {
		work.Go(func() { written[caller], back[caller] = handOver(t, x, caller, over) })
	}
	ticks := time.NewTicker(30 * time.Millisecond)
	defer ticks.Stop()
	for range harms {
		<-ticks.C
		if rng.IntN(3) == 0 {
			hurt(t, c, rng, topics)
		} else {
			hurtTransactions(c, rng)
		}
	}
	close(over)
	work.Wait()
	t.Logf("%v calls were committed in %d transactions, %v came back, %d transactions were aborted",
		written, counter(t, x.metrics.committed), back, counter(t, x.metrics.aborted))
	require.False(t, t.Failed())
	for _, topic := range topics {
		requireWhole(t, c, x, topic, written)
	}
	for caller, commit := range stored(t, c, "group", "in") {
		require.EqualValues(t, written[caller], commit.Offset, "caller %d", caller)
	}
}

// handOver calls Transact repeatedly until the channel over is closed, and returns how many calls committed and failed.
func handOver(t *testing.T, x *Transactor, caller int, over <-chan struct{}) (written, back int) {
	for {
		value := []byte(strconv.Itoa(caller*callerRecords + written))
		records := []delay.Outgoing{{Topic: "one", Key: []byte(strconv.Itoa(caller)), Value: value}, {Topic: "two", Key: value, Value: value}}
		offsets := GroupOffsets{Group: "group", Offsets: map[string]map[int32]connection.Committed{"in": {int32(caller): {Offset: int64(written + 1)}}}}
		switch err := x.Transact(t.Context(), records, offsets); {
		case err == nil:
			written++
		case isTransient(err):
			back++
			continue // Retry until the outcome is known, even after over is closed.
		default:
			t.Errorf("caller %d, record %d: %v", caller, written, err)
			return written, back
		}
		select {
		case <-over:
			return written, back
		default:
		}
	}
}

func isTransient(err error) bool {
	var refused *kafkaio.Error
	return errors.As(err, &refused) && refused.Class == kafkaio.Transient
}

// requireWhole checks that exactly the committed records are visible, each once, and that a caller's records
// with the same key are in order.
func requireWhole(t *testing.T, c *testkafka.FakeCluster, x *Transactor, topic string, written []int) {
	t.Helper()
	// Write a last record to each partition, to know when everything is read. The transactor tolerates the
	// faults that remain.
	var last []delay.Outgoing
	for key := 0; len(last) < 4; key++ {
		r := delay.Outgoing{Topic: topic, Key: []byte(strconv.Itoa(key)), Value: []byte("last")}
		if partitionOf(r.Key, 4) == int32(len(last)) {
			last = append(last, r)
		}
	}
	var err error
	for err = x.Transact(t.Context(), last, GroupOffsets{}); err != nil && isTransient(err); {
		err = x.Transact(t.Context(), last, GroupOffsets{})
	}
	require.NoError(t, err)

	var want, got []int
	for caller, n := range written {
		for i := range n {
			want = append(want, caller*callerRecords+i)
		}
	}
	for _, r := range testkafka.ReadAll(t, c, topic, len(want)+len(last), 60*time.Second, kgo.FetchIsolationLevel(kgo.ReadCommitted())) {
		if string(r.Value) != "last" {
			i, err := strconv.Atoi(string(r.Value))
			require.NoError(t, err)
			got = append(got, i)
		}
	}
	if topic == "one" { // This topic is keyed by caller, so each caller's records are in order.
		slices.SortStableFunc(got, func(x, y int) int { return x/callerRecords - y/callerRecords })
	} else {
		slices.Sort(got)
	}
	require.Equal(t, want, got)
}
