package offset

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

func TestPeriodsAreCutAsTheyWereAddedAndChangeNoCommit(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for _, s := range sampleSets() {
		plain, _ := s.encode(1 << 20)
		for range 50 {
			periods := make([]Period, 1+r.IntN(MaxPeriods))
			for i := range periods {
				from := r.Int64N(1 << 42)
				periods[i] = Period{From: from, Until: from + r.Int64N(1<<r.IntN(35))}
			}
			with := WithPeriods(plain, periods)
			require.LessOrEqual(t, len(with), len(plain)+PeriodsLength)
			cut, got := CutPeriods(with)
			require.Equal(t, plain, cut)
			require.Equal(t, periods, got)

			want, err := Decode(plain, s.TopicID, s.Offset)
			require.NoError(t, err)
			decoded, err := Decode(with, s.TopicID, s.Offset)
			require.NoError(t, err)
			require.Equal(t, want, decoded)
		}
	}
}

func TestForeignMetadataGetsNoPeriods(t *testing.T) {
	for _, metadata := range []string{"", Candidate, "ds1.AAAA", "2024-01-01T00:00:00Z"} {
		require.Equal(t, metadata, WithPeriods(metadata, []Period{{1, 2}}))
	}
}

func FuzzCutPeriods(f *testing.F) {
	for _, s := range sampleSets() {
		m, _ := s.encode(1 << 20)
		f.Add(body(f, WithPeriods(m, []Period{{1_770_000_000_000, 1_770_000_007_000}})))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, version := range []string{prefix, prefix2, prefix3} {
			m := version + seal(data)[len(prefix):]
			cut, periods := CutPeriods(m)
			require.LessOrEqual(t, len(cut), len(m))
			require.LessOrEqual(t, len(periods), MaxPeriods)
			for _, p := range periods {
				require.LessOrEqual(t, p.From, p.Until)
			}
		}
	})
}
