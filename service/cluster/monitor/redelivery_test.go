package monitor

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/service/cluster/redelivery"
)

func TestUnreadRetriesAreReportedOnlyIfTheGroupStaysAway(t *testing.T) {
	read := redelivery.Result{}
	unread := redelivery.Result{Unread: true, Records: 3}
	deleted := redelivery.Result{Unread: true, Records: 3, GroupGone: true}
	failed := redelivery.Result{Err: context.DeadlineExceeded}
	m := &redeliveryMonitor{log: zap.NewNop()}
	now := time.Now()
	for i, step := range []struct {
		result   redelivery.Result
		troubles int
	}{
		{unread, 0}, {unread, 0}, {read, 0}, {unread, 0}, {failed, 0}, {failed, 0}, {unread, 1}, {failed, 1}, {read, 0}, {deleted, 1},
	} {
		m.observe([]redelivery.Result{step.result}, now)
		require.Len(t, m.troubles(), step.troubles, "step %d", i)
		now = now.Add(absentFor / 2)
	}
	m.observe(nil, now)
	require.Empty(t, m.troubles(), "the topic was deleted")
}
