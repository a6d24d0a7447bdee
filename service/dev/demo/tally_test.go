package demo

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDemoAllowsDeliveryOfRecordCancelledAfterDueTime(t *testing.T) {
	due := time.UnixMilli(1_790_000_000_000)
	tally := newTally()
	for id := range 4 {
		tally.sent(id, due)
	}
	tally.end(endings{cancelled: []int{0}, replaced: []int{1}, at: due.Add(-time.Second)})
	tally.end(endings{cancelled: []int{2}, at: due.Add(time.Second)})
	tally.arrived(arrival{2, due, due}, nil)
	require.Equal(t, 1, tally.result(nil).Lost)

	tally.arrived(arrival{3, due, due}, nil)
	require.Equal(t, Result{Sent: 4, Delivered: 2, Cancelled: 1, Replaced: 1}, tally.result(nil))
	require.True(t, tally.result(nil).Kept())

	tally.arrived(arrival{1, due, due}, nil)
	require.Equal(t, Result{Sent: 4, Delivered: 3, Cancelled: 1, Unwanted: 1}, tally.result(nil))
	require.False(t, tally.result(nil).Kept())
}
