package spec

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOffsetsReusedAfterTruncationAreNotRefused(t *testing.T) {
	q := NewQuota(10, 100, Refusals{MaxCount: 10, MaxBytes: 100, Ranges: [][2]int64{{2, 5}, {8, 9}}})
	q.Truncate(4)
	require.ErrorIs(t, q.Admit(3, 1), errRefusedBefore)
	require.NoError(t, q.Admit(4, 1))
	require.NoError(t, q.Admit(8, 1))
}

func TestLatestRefusalsFitInDefaultCommitMetadata(t *testing.T) {
	const first, n = int64(1e12), 1000
	q := NewQuota(n, 100, Refusals{})
	for offset := first; offset < first+n; offset += 2 {
		require.NoError(t, q.Admit(offset, 0))
		require.Error(t, q.Admit(offset+1, 101))
	}
	p := WrittenRuns{
		Began: epoch, Time: epoch, Step: &Step{Until: epoch, Hash: math.MaxUint64},
		Downtimes: slices.Repeat([]Downtime{{epoch, epoch}}, MaxDowntimes), Refusals: q.Refusals(), Gap: &Gap{From: epoch, To: epoch},
	}
	require.Less(t, len(p.Encode()), 4096)
	require.True(t, p.Refusals.Contains(first+n-1))
	require.False(t, p.Refusals.Contains(first+n-2))
}
