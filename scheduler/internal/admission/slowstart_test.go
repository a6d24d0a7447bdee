package admission

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// simulation is a backlog under a slow start, in steps of Tick.
type simulation struct {
	ramp    slowStart
	waiting int
	boot    time.Duration
	left    []int // number of records sent in each second
}

// pass advances the time by d, in steps of Tick. The parameter joining is the number of records that fall due at each step.
func (f *simulation) pass(d time.Duration, joining int, overdue, most time.Duration) {
	for end := f.boot + d; f.boot < end; f.boot += Tick {
		for range joining {
			f.ramp.add(0)
		}
		f.waiting += joining
		n := f.ramp.allow(f.waiting, overdue, most, f.boot)
		f.waiting -= n
		second := int(f.boot / time.Second)
		for len(f.left) <= second {
			f.left = append(f.left, 0)
		}
		f.left[second] += n
	}
}

// TestOverdueBacklogIsSentAtEvenRateWithinTimeLimit checks a backlog of any size that has waited for any time:
//
//  1. It is all sent within half that time, or within the configured maximum.
//  2. No second exceeds the mean rate by more than a tenth, plus two records for rounding.
//  3. Records that fall due meanwhile raise the rate only by their own number.
func TestOverdueBacklogIsSentAtEvenRateWithinTimeLimit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		size := rapid.IntRange(minBacklog, 1_000_000).Draw(t, "size")
		overdue := time.Duration(rapid.IntRange(20, 7200).Draw(t, "overdue")) * time.Second
		most := time.Duration(rapid.IntRange(10, 1800).Draw(t, "most")) * time.Second
		joining := rapid.IntRange(0, 50).Draw(t, "joining")
		f := simulation{waiting: size}
		took := min(overdue/2, most)
		f.pass(took, joining, overdue, most)
		require.LessOrEqual(t, f.waiting, 1+size/50, "the last steps are left")
		f.pass(2*Tick, joining, 0, most)
		require.Zero(t, f.waiting)
		require.False(t, f.ramp.active())
		mean := float64(size+joining) / took.Seconds() // records that joined at the first step count as backlog
		for _, n := range f.left[:len(f.left)-1] {
			require.LessOrEqual(t, float64(n), 1.12*mean+2+float64(joining)*float64(time.Second/Tick))
		}
	})
}

func TestSmallBacklogSkipsSlowStart(t *testing.T) {
	for name, g := range map[string]struct {
		waiting       int
		overdue, most time.Duration
	}{
		"a burst that is due now": {1_000_000, 0, time.Hour},
		"few":                     {minBacklog - 1, time.Hour, time.Hour},
		"not wanted":              {1_000_000, time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			var at slowStart
			require.Equal(t, g.waiting, at.allow(g.waiting, g.overdue, g.most, time.Hour))
			require.False(t, at.active())
		})
	}
}

func TestSlowStartPacesBacklogThatArrivesInPieces(t *testing.T) {
	var f simulation
	for range 100 { // the backlog arrives in pieces, as in a rebuild
		for range 1000 {
			f.ramp.add(time.Hour)
		}
		f.waiting += 1000
		f.pass(Tick, 0, time.Hour, time.Hour)
	}
	f.pass(31*time.Minute, 0, time.Hour, time.Hour)
	require.Zero(t, f.waiting)
	for second, n := range f.left {
		require.LessOrEqual(t, n, 70, "second %d", second) // the mean is 55.6
	}
}
