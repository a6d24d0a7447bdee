package pendingstore

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// A mismatch would be taken for a truncation, after which records are sent again.
func TestSecondRestoreAfterChangeOfLaneIsNoMismatch(t *testing.T) {
	m := newModel(t, 1<<20)
	m.KeepPayloadsUntil(0)
	m.add("a", 1000, 10)
	m.SetTime(1000, 1)
	m.Pop(1000)
	mainPass := m.Awaited(nil)
	m.restore(m.AwaitedPriority())
	m.Requeue()
	m.Isolate(m.Lane(0), m.Next(m.Lane(0), 1), func(string) []delay.Part { return []delay.Part{{Index: 0, Of: 1}} })
	require.Nil(t, m.Lane(0))
	require.Equal(t, Skipped, m.Restore(mainPass[0], &m.records[0], &m.requests[0], nil))
	m.finish()
}

func TestHeadersCountTowardsBacklog(t *testing.T) {
	m := newModel(t, 32<<20)
	m.KeepPayloadsUntil(0)
	headers := make([]delay.Header, 90_000)
	for at := range int64(40) {
		m.Add(&delay.Record{Offset: at, Headers: headers}, &delay.Request{Target: "headers", Due: 1}, nil, 1, false)
	}
	for at := range int64(40) {
		m.Add(&delay.Record{Offset: 40 + at, Value: make([]byte, 1000)}, &delay.Request{Target: "timers", Due: 2}, nil, 2, false)
	}
	m.Pop(2)
	wanted := m.AwaitedPriority()
	require.Len(t, wanted, 40)
	require.Equal(t, "timers", m.Lane(wanted[0].Lane).Target)
}

func TestLoansLeaveEnoughForLaneWithLessDue(t *testing.T) {
	m := newModel(t, 32<<20).mem
	m.account.Force(32 << 20)
	for at := int64(0); at < 1000 && m.loans.available(500_000) >= 100_000; at++ {
		m.borrow(100_000, at)
	}
	require.GreaterOrEqual(t, m.loans.available(200_000), int64(200_000))
	require.LessOrEqual(t, m.budget.Used(), int64(36<<20))
	m.close()
	require.Zero(t, m.loans.all.Load())
}

func TestPriorityPassReadsAtFewPlaces(t *testing.T) {
	var dense, sparse []bucket.Wanted
	for i := range int64(maxPriority) {
		dense = append(dense, bucket.Wanted{Offset: i})
		sparse = append(sparse, bucket.Wanted{Offset: i * 1000})
	}
	require.Equal(t, dense, withinSeeks(dense))
	require.Equal(t, sparse[:maxSeeks], withinSeeks(sparse))
}
