package forward

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testseed"
)

// ledBy gives a fake topic parts partitions, of which the listed ones have no leader.
func ledBy(parts int32, leaderless ...int32) func(*topic) {
	return func(t *topic) {
		t.parts, t.leaderless = parts, map[int32]bool{}
		for _, i := range leaderless {
			t.leaderless[i] = true
		}
	}
}

func partOf(offset int64, of int32) int32 {
	return delay.KeyHash(entry(offset, 0).Message.Key()) % of
}

// requirePartsAscending checks that each partition has each source's records in order.
func requirePartsAscending(t *testing.T, log []arrival, of int32) {
	t.Helper()
	parts := make([][]arrival, of)
	for _, a := range log {
		i := delay.KeyHash(a.Key) % of
		parts[i] = append(parts[i], a)
	}
	for _, part := range parts {
		requireAscending(t, part)
	}
}

func TestLeaderlessPartitionDelaysNoOtherPartition(t *testing.T) {
	inBubble(t, Options{}, []string{"orders"}, func(w *world) {
		w.cluster.set("orders", func(t *topic) { t.delay = 5 * time.Millisecond })
		w.cluster.set("orders", ledBy(12, 3))
		o := w.owner("a-delay", 0)
		due := map[int64]time.Time{}
		for i := range int64(1500) {
			due[i] = time.Now()
			o.send("orders", entry(i, 200))
			pass(time.Minute / 1500)
		}
		waiting := 1500 - o.outcome(delay.Sent)
		for i, at := range due {
			if partOf(i, 12) == 3 {
				waiting--
				continue
			}
			require.Contains(t, o.at, i)
			require.LessOrEqual(t, o.at[i].Sub(at), 50*time.Millisecond)
		}
		require.Zero(t, waiting)
		require.Equal(t, []kafkaio.Trouble{{Reason: DegradedLane, Subject: "orders/3", Detail: "no leader"}}, w.f.Degraded())
		w.cluster.set("orders", ledBy(12))
		pass(11 * time.Second)
		require.Equal(t, 1500, o.outcome(delay.Sent))
		requirePartsAscending(t, w.cluster.log("orders"), 12)
		pass(2 * time.Second)
		require.Len(t, w.f.Lanes(), 1, "a partition that is well has no lane of its own")
		require.Nil(t, w.f.lanes.isolated.Load())
	})
}

func TestLeaderlessTopicStopsSendsToAllPartitions(t *testing.T) {
	inBubble(t, Options{}, []string{"orders"}, func(w *world) {
		w.cluster.set("orders", ledBy(3, 0, 1, 2))
		o := w.owner("a-delay", 0)
		o.send("orders", entries(0, 100, 5)...)
		pass(time.Minute)
		require.Equal(t, "parked", w.lane("orders").State)
		require.Less(t, w.cluster.produced("orders"), 1000)
		w.cluster.set("orders", ledBy(3))
		pass(25 * time.Second)
		require.Equal(t, 100, o.outcome(delay.Sent))
		requirePartsAscending(t, w.cluster.log("orders"), 3)
	})
}

func TestIsolatedPartitionCountIsLimited(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-models")
	}
	inBubble(t, Options{}, []string{"orders"}, func(w *world) {
		var leaderless []int32
		for i := range int32(maxIsolated + 1) {
			leaderless = append(leaderless, i)
		}
		w.cluster.set("orders", ledBy(400, leaderless...))
		o := w.owner("a-delay", 0)
		o.send("orders", entries(0, 4000, 5)...)
		pass(time.Minute)
		require.Len(t, w.f.Lanes(), 1+maxIsolated)
		w.cluster.set("orders", ledBy(400))
		pass(25 * time.Second)
		require.Equal(t, 4000, o.outcome(delay.Sent))
		requirePartsAscending(t, w.cluster.log("orders"), 400)
	})
}

// The target's own lane has nothing to send here, so only the partition's probes can end the failure.
func TestIsolatedPartitionGetsAllRecordsAfterTopicOutage(t *testing.T) {
	inBubble(t, Options{}, []string{"orders"}, func(w *world) {
		w.cluster.set("orders", ledBy(5, 3))
		w.cluster.set("orders", func(t *topic) { t.delay = time.Second })
		o := w.owner("a-delay", 0)
		o.send("orders", entries(0, 200, 5)...)
		pass(time.Minute)
		w.cluster.set("orders", ledBy(5))
		for before := w.cluster.produced("orders"); w.cluster.produced("orders") == before; {
			pass(time.Second / 2)
		}
		w.cluster.set("orders", func(t *topic) { t.down = true })
		pass(2 * time.Second)
		w.cluster.set("orders", func(t *topic) { t.down = false })
		pass(time.Minute)
		require.Equal(t, 200, o.outcome(delay.Sent))
		requirePartsAscending(t, w.cluster.log("orders"), 5)
	})
}

func TestOrderSurvivesLeaderFailures(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-models")
	}
	for seed := range testseed.Range(t, 12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			inBubble(t, Options{MaxInFlight: 1 << 17}, []string{"orders"}, func(w *world) {
				rng := rand.New(rand.NewPCG(seed, 1))
				w.cluster.set("orders", func(t *topic) { t.delay = 3 * time.Millisecond })
				sources := []*owner{w.owner("a-delay", 0), w.owner("a-delay", 1), w.owner("b-delay", 0)}
				next := int64(0)
				for range 200 {
					for range rng.IntN(40) {
						sources[rng.IntN(3)].send("orders", entry(next, rng.IntN(300)))
						next++
					}
					var leaderless []int32
					for i := range int32(5) {
						if rng.IntN(4) == 0 {
							leaderless = append(leaderless, i)
						}
					}
					down := rng.IntN(10) == 0
					w.cluster.set("orders", ledBy(5, leaderless...))
					w.cluster.set("orders", func(t *topic) { t.down = down })
					switch o := sources[rng.IntN(3)]; rng.IntN(30) {
					case 0:
						o.do(o.port.Withdraw)
						pass(time.Duration(rng.IntN(1000)) * time.Millisecond)
						o.do(o.port.Resume)
					case 1:
						w.f.Use(w.cluster)
					}
					pass(time.Duration(rng.IntN(300)) * time.Millisecond)
				}
				w.cluster.set("orders", ledBy(5))
				w.cluster.set("orders", func(t *topic) { t.down = false })
				pass(time.Minute)
				sum := 0
				for _, o := range sources {
					sum += o.outcome(delay.Sent)
				}
				require.Equal(t, int(next), sum)
				require.Len(t, w.cluster.log("orders"), int(next))
				requirePartsAscending(t, w.cluster.log("orders"), 5)
				w.f.mu.Lock()
				defer w.f.mu.Unlock()
				require.Zero(t, w.f.admission.capacity.used)
				require.Zero(t, w.f.lanes.partitions)
			})
		})
	}
}

// After a restart, records may be queued for an isolated partition whose health this process does not
// know yet.
func TestIsolatedPartitionGetsOnlyAFewRecordsAfterRestart(t *testing.T) {
	inBubble(t, Options{}, []string{"orders"}, func(w *world) {
		w.cluster.set("orders", ledBy(12, 3))
		w.cluster.set("orders", func(t *topic) { t.delay = 3 * time.Second }) // the producer's retries take this long
		var waiting []bucket.Entry
		for _, e := range entries(0, 6000, 5) {
			if partOf(e.Offset, 12) == 3 {
				waiting = append(waiting, e)
			}
		}
		p := w.open("a-delay", 0)
		part := delay.Part{Index: 3, Of: 12}
		p.Expect("orders")
		pass(time.Second)
		require.Equal(t, trialRecords, p.SendPart("orders", part, waiting))
		require.Zero(t, p.SendPart("orders", part, waiting[trialRecords:]))
		require.Equal(t, "open", w.lane("orders").State)
		pass(4 * time.Second)
		require.Equal(t, "parked", w.lane("orders/3").State)
		require.Equal(t, "open", w.lane("orders").State)
	})
}

// stalled is a fake cluster that delays one port's Produce call.
type stalled struct {
	*cluster
	port *Port
	ends chan struct{}
}

func (s *stalled) Produce(name string, records []delay.Outgoing) {
	if records[0].Tag.(*delivery).port == s.port {
		<-s.ends
	}
	s.cluster.Produce(name, records)
}

// A probe must wait for Send calls in progress. Otherwise their records would overtake earlier ones that must be resent.
func TestFailedPartitionIsNotProbedUntilSendCallsReturn(t *testing.T) {
	inBubble(t, Options{}, []string{"orders"}, func(w *world) {
		slow := w.open("a-delay", 0)
		through := &stalled{cluster: w.cluster, port: slow, ends: make(chan struct{})}
		w.f.Use(through)
		slow.Expect("orders")
		pass(time.Second)
		w.cluster.works.Go(func() { slow.Send("orders", entries(0, 50, 5)) })
		pass(time.Second)
		o := w.owner("b-delay", 0)
		for _, leaderless := range [][]int32{{3}, {3, 5}} {
			w.cluster.set("orders", ledBy(12, leaderless...))
			o.send("orders", entries(int64(100*len(leaderless)), 100, 5)...)
			pass(time.Second)
		}
		w.cluster.set("orders", ledBy(12))
		pass(time.Minute)
		require.Equal(t, "parked", w.lane("orders/3").State)
		require.Equal(t, "parked", w.lane("orders/5").State)
		close(through.ends)
		pass(time.Minute)
		require.Equal(t, 200, o.outcome(delay.Sent))
	})
}

func TestFailingPartitionIsIsolatedEvenWhenMaxLanesIsReached(t *testing.T) {
	inBubble(t, Options{MaxLanes: 10}, []string{"orders"}, func(w *world) {
		inventor := w.owner("b-delay", 0)
		for i := range int64(20) {
			inventor.send(fmt.Sprint("invented-", i), entry(i, 5))
		}
		w.cluster.set("orders", ledBy(12, 3))
		o := w.owner("a-delay", 0)
		pass(time.Second)
		o.send("orders", entries(0, 100, 5)...)
		pass(time.Minute)
		require.Equal(t, "open", w.lane("orders").State)
		require.Equal(t, "parked", w.lane("orders/3").State)
	})
}

func TestFailingPartitionStaysIsolatedAsTopicGrows(t *testing.T) {
	inBubble(t, Options{}, []string{"orders"}, func(w *world) {
		w.cluster.set("orders", func(t *topic) { t.delay = 5 * time.Millisecond })
		w.cluster.set("orders", ledBy(12, 3))
		o := w.owner("a-delay", 0)
		o.send("orders", entries(0, 100, 5)...)
		pass(time.Second)
		w.cluster.set("orders", ledBy(13, 3))
		o.send("orders", entries(100, 100, 5)...)
		pass(time.Minute)
		require.Less(t, w.cluster.produced("orders"), 1000, "what is refused has to wait")
		w.cluster.set("orders", ledBy(13))
		pass(time.Minute)
		require.Equal(t, 200, o.outcome(delay.Sent))
	})
}
