package monitor

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A record begins to wait only when its turn comes, as after the wait for due order or a refetch. It does not if a search has ended.
func TestSearchDoesNotEndWithARepairUnwrittenAlthoughNoRecordWaitsYet(t *testing.T) {
	withWritableSource(t, 2, func(t *testing.T, f *fakeSource, detail func() string) {
		f.do(func() { f.writeErr = errors.New("too few replicas") })
		f.write(0, nameHeader, "other", "other")
		f.write(0, nameHeader, "k", "n")
		<-time.After(time.Second)
		f.write(1, cancelHeader, "k", "n")
		require.Contains(t, detail(), "too few replicas")
		f.do(func() {
			require.Zero(t, f.searches)
			f.writeErr = nil
		})
		require.Empty(t, detail())
		f.do(func() { require.Positive(t, f.searches) })
	})
}
