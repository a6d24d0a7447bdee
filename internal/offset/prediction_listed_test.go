package offset

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

func TestCompletedSetOfExactOffsetsStaysValidUnderNewRules(t *testing.T) {
	for seed := range testseed.Range(t, 50) {
		r := rand.New(rand.NewPCG(seed, 0))
		n := 100 + r.Int64N(7000)
		before := New(Options{Fingerprint: 1})
		before.AllowSkips(true)
		done := map[int64]bool{}
		for at := range n {
			done[at] = at > 0 && r.IntN(2) == 0
			before.Read(at, map[bool]int64{true: 10, false: 20}[done[at]], 7, true)
		}
		for at := range n {
			if done[at] {
				before.Due(at, 10, 7)
				before.Complete(at, 10, 7)
			}
		}
		for _, listed := range []bool{false, true} {
			before.ListAll(listed)
			enc, whole := before.EncodeWhole(4096, func() {})
			require.True(t, whole)
			set, err := Decode(enc.Metadata, TopicID{}, enc.Offset)
			require.NoError(t, err)

			after, wrong := New(Options{Fingerprint: 2}), 0
			after.Restore(set)
			for at := range n {
				if after.Read(at, r.Int64N(30), 7, true) != done[at] {
					wrong++
				}
			}
			require.Equal(t, !listed, after.Unsure(), "seed %d", seed)
			require.Equal(t, !listed, wrong > 0, "seed %d", seed)
		}
	}
}
