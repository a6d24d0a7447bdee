package scheduler

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset/evidence"
)

type leftSearch struct{ group string }

func (leftSearch) Continue(context.Context) error { return nil }

func (s leftSearch) AddTo(f *evidence.Facts, _ evidence.Partition, _ error) {
	f.Left = evidence.Left{Group: s.group, Kind: evidence.ToScheduler}
}

// The other group's commits are deleted with it, so only the wait shows that it has sent records.
func TestPartitionLeftToAnotherGroupStartsWithHold(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		var answer atomic.Pointer[leftSearch]
		answer.Store(&leftSearch{"production"})
		w.lookups = []evidence.Lookup{{
			Needed: func(evidence.Partition) bool { return true },
			Begin:  func([]evidence.Partition) evidence.Search { return answer.Load() },
		}}
		v := newVerifier(w)
		v.add("", time.Minute)
		v.add("", 21*time.Minute)
		w.start()
		w.after(5 * time.Minute)
		w.rebalanceGroup(time.Second, true)
		w.after(15 * time.Minute)
		require.Len(t, w.s.Troubles(), 1)
		require.Contains(t, w.trouble(DegradedOtherGroup), `"production"`)
		require.False(t, w.status().Rebuilding)
		require.Empty(t, w.out.all())
		require.Equal(t, noCommit, w.group.save())

		answer.Store(&leftSearch{})
		w.after(2 * time.Minute)
		require.Len(t, w.s.Troubles(), 1)
		require.EqualValues(t, 1, w.status().Held.Records)
		require.Len(t, w.out.all(), 1)
	})
}
