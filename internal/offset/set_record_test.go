package offset

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

func TestSetSaysOfEachRecordWhatRestoredTrackerSays(t *testing.T) {
	const fingerprint = 5
	for seed := range testseed.Range(t, 200) {
		r := rand.New(rand.NewPCG(seed, 0))
		keys := make([]Key, 100)
		lanes := make([]uint64, len(keys))
		for i := range keys {
			keys[i], lanes[i] = Key{Due: r.Int64N(50), Offset: int64(i)}, 7+r.Uint64N(3)
			if r.IntN(10) == 0 {
				keys[i].Due = Refused
			}
		}
		var set *Set
		for range 3 { // An owner that stops early repeats a part of the last commit.
			tr := New(Options{Fingerprint: fingerprint})
			tr.Restore(set)
			cutoff, slowLane := r.Int64N(50), 7+r.Uint64N(3)
			var pending []Key
			for i, k := range keys[:r.IntN(len(keys))] {
				if !tr.Read(k.Offset, k.Due, lanes[i], true) && k.Due <= cutoff {
					pending = append(pending, k)
				}
			}
			for _, k := range pending {
				tr.Due(k.Offset, k.Due)
			}
			for _, k := range pending {
				if lanes[k.Offset] != slowLane && r.IntN(8) > 0 {
					tr.Complete(k.Offset, k.Due)
				}
			}
			set = decoded(t, commitByDueTime(t, tr))
			if first := slices.IndexFunc(keys, func(k Key) bool { return tr.IsPending(k.Offset) }); first >= 0 && len(set.segments) > 0 {
				seg := &set.segments[0] // A lagging lane has its own cutoff.
				seg.lanes = []laneHorizon{{slowLane, earlier(seg.horizon, keys[first])}}
			}
		}
		for _, rules := range []uint64{fingerprint, fingerprint + 1, fingerprint + 1<<32} {
			restored := New(Options{Fingerprint: rules})
			restored.Restore(set)
			restored.Advance(set.Offset)
			for i, k := range keys {
				fromRules := i%2 == 0
				done, unsure := set.IsDone(k, lanes[i], anyPartition, rules, fromRules, false)
				require.Equal(t, restored.Read(k.Offset, k.Due, lanes[i], fromRules), done, "seed %d, %v", seed, k)
				if same, _ := set.IsDone(k, lanes[i], anyPartition, fingerprint, fromRules, false); same {
					require.True(t, done || unsure, "seed %d: other rules hide that %v is done", seed, k)
				}
			}
		}
	}
}
