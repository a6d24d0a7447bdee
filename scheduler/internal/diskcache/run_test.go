package diskcache

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testdisk"
)

// After a truncation, other records get the same offsets and pages. The disk loses their writes, and so still has the old ones.
func TestStalePageOfAnEarlierRunIsRejected(t *testing.T) {
	withCache(t, 8<<20, func(t *testing.T, f *fixture) {
		l := f.open()
		descending := func(i int) int64 { return int64(9000 - i) }
		l.produce(1000, 200, descending)
		l.endSection()
		l.FillFrom(0)
		after(reclaimInterval / 2)
		require.Positive(t, f.Used())

		f.disk.Set(testdisk.Dropping)
		l.Reset()
		l.pending = nil
		l.next = 0
		l.produce(1000, 200, descending)
		l.endSection()
		l.FillFrom(0)
		require.Zero(t, l.deliver(1000))
		require.Contains(t, f.Problems().Failure, "is damaged")
	})
}
