package forward

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"delay-scheduler/delay"

	"github.com/stretchr/testify/require"
)

func TestLaneWithoutWaitingRecordsIsRemovedAfterIdleTimeout(t *testing.T) {
	inBubble(t, Options{IdleAfter: time.Minute}, []string{"orders"}, func(w *world) {
		o := w.owner("a-delay", 0)
		o.send("orders", entry(0, 5))
		o.send("typo", entry(1, 5))
		pass(time.Minute + 2*tick)
		require.Empty(t, w.lane("orders").Target)
		require.Equal(t, "parked", w.lane("typo").State, "somebody waits for it")
		o.do(func() { o.pending["typo"] = nil; o.port.Withdraw(); o.port.Resume() })
		pass(time.Minute + 2*tick)
		require.Empty(t, w.f.Lanes())
		o.send("orders", entry(2, 5))
		synctest.Wait()
		require.Equal(t, 2, o.outcome(delay.Sent))
		require.Equal(t, 2, w.cluster.askedFor("orders"))
	})
}

func TestLeastRecentlyUsedIdleLaneIsEvicted(t *testing.T) {
	inBubble(t, Options{MaxLanes: 3}, []string{"t0", "t1", "t2", "t3"}, func(w *world) {
		o := w.owner("a-delay", 0)
		for i, target := range []string{"t0", "t1", "t2", "t0", "t3"} {
			o.send(target, entry(int64(i), 5))
			pass(2 * time.Second)
		}
		require.Equal(t, 5, o.outcome(delay.Sent))
		require.Len(t, w.f.Lanes(), 3)
		require.Empty(t, w.lane("t1").Target)
	})
}

func TestNewTargetWaitsIfMaxLanesAllHaveRecordsInFlight(t *testing.T) {
	inBubble(t, Options{MaxLanes: 2}, []string{"t0", "t1", "t2"}, func(w *world) {
		o := w.owner("a-delay", 0)
		for i := range int64(2) {
			w.cluster.set(fmt.Sprint("t", i), func(t *topic) { t.delay = time.Minute })
			o.send(fmt.Sprint("t", i), entry(i, 5))
		}
		pass(2 * time.Second)
		o.send("t2", entry(2, 5))
		pass(30 * time.Second)
		require.Len(t, w.f.Lanes(), 2)
		require.Zero(t, w.cluster.produced("t2"))
		pass(32 * time.Second)
		require.Equal(t, 3, o.outcome(delay.Sent))
	})
}

// A producer sends to many topics that do not exist. Its records must be dead-lettered in time, with bounded
// memory and metadata requests. Other targets and source partitions must be unaffected.
func TestManyMissingTargetsUseBoundedResources(t *testing.T) {
	const lanes, names = 20, 300
	o := Options{MaxLanes: lanes, GiveUpAfter: time.Minute}
	inBubble(t, o, []string{"orders", "bills", "a-dlq", "b-dlq"}, func(w *world) {
		hostile, other := w.owner("a-delay", 0), w.owner("b-delay", 0)
		other.send("orders", entry(0, 5))
		synctest.Wait()
		for i := range int64(names) {
			hostile.send(fmt.Sprint("invented-", i), entry(i, 5))
		}
		for i := range int64(120) {
			other.send("orders", entry(i+1, 5))
			synctest.Wait()
			require.Equal(t, int(i)+2, other.outcome(delay.Sent))
			pass(time.Second)
			synctest.Wait() // The sweep at this instant starts lookups, during which every lane may be in use.
			w.f.mu.Lock()
			require.LessOrEqual(t, len(w.f.lanes.byName), lanes)
			require.LessOrEqual(t, len(w.f.lanes.names.byName), namesPerLane*lanes)
			w.f.mu.Unlock()
		}
		other.send("bills", entry(1000, 5))
		pass(3 * time.Second)
		require.Equal(t, 122, other.outcome(delay.Sent))
		asked := 0
		for i := range names {
			n := w.cluster.askedFor(fmt.Sprint("invented-", i))
			require.LessOrEqual(t, n, 123/5+15) // a parked lane probes every 5 s on average
			asked += n
		}
		// Expected metadata lookups each second: 1 for a new topic, 2 for topics known to be missing, and 4 for the probes
		// of 20 lanes. The factor 2 allows for new lanes, which probe more often.
		require.Less(t, asked, 123*(1+2+4)*2)
		pass(2 * time.Hour)
		require.Equal(t, names, hostile.outcome(delay.DeadLettered))
	})
}

// The lane of a missing topic is dropped to make room. The topic must not be looked up again at once, and its
// GiveUpAfter timer must keep running.
func TestGiveUpTimerOfMissingTargetSurvivesDroppingItsLane(t *testing.T) {
	inBubble(t, Options{MaxLanes: 1, GiveUpAfter: time.Minute}, []string{"a-dlq"}, func(w *world) {
		p := w.open("a-delay", 0)
		p.Send("typo", entries(0, 1, 5))
		synctest.Wait()
		w.f.mu.Lock()
		asked := w.f.lanes.byName["typo"].probedAt
		first := w.f.lanes.byName["typo"].refused.firstAt
		require.True(t, w.f.lanes.evict())
		w.f.mu.Unlock()
		require.Empty(t, w.f.Lanes())
		p.Send("typo", entries(0, 1, 5))
		require.Equal(t, "parked", w.lane("typo").State)
		pass(lookupInterval - time.Second)
		require.Equal(t, 1, w.cluster.askedFor("typo"))
		pass(2 * time.Second)
		require.GreaterOrEqual(t, w.cluster.askedFor("typo"), 2)
		w.f.mu.Lock()
		require.Equal(t, first, w.f.lanes.byName["typo"].refused.firstAt)
		require.Greater(t, w.f.lanes.byName["typo"].probedAt, asked)
		w.f.mu.Unlock()
		p.Close()
	})
}

func TestTopicNameCacheEvictsOldest(t *testing.T) {
	c := newNameCache(10)
	for i := range 100 {
		c.put(fmt.Sprint(i), refusedName{probedAt: time.Duration(i) * time.Second})
	}
	require.Len(t, c.byName, 10)
	for name, n := range c.byName {
		require.GreaterOrEqual(t, n.probedAt, 90*time.Second, name)
	}
	c.sweep(2*time.Minute, 25*time.Second)
	require.Len(t, c.byName, 5)
}
