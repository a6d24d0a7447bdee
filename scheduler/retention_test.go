package scheduler

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

func TestRecordsOutlivingRetentionAreRecountedWhenItChanges(t *testing.T) {
	const day = 24 * time.Hour
	start := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	var r retentionRisk
	count := func(retention, elapsed time.Duration) int64 {
		n, _ := r.count(retention, start+elapsed.Milliseconds())
		return n
	}
	require.Zero(t, count(day, 0))
	for _, d := range []time.Duration{30 * time.Minute, day, day + time.Millisecond, 3 * day} {
		r.add(0, start, start+d.Milliseconds(), start)
	}
	n, longest := r.count(day, start)
	require.EqualValues(t, 2, n)
	require.Equal(t, (3 * day).Milliseconds(), longest)
	require.Zero(t, count(3*day, 0), "raised")
	require.Zero(t, count(0, 0), "unlimited")
	require.EqualValues(t, 3, count(time.Hour, 0), "lowered")
	require.EqualValues(t, 1, count(time.Hour, 2*day))
	require.Zero(t, count(time.Hour, 3*day))
	require.Zero(t, r.classes, "memory is released")

	r.add(0, -1, start+1, start) // no timestamp
	r.add(0, 0, start, start)    // overdue
	r.add(0, 0, math.MaxInt64, start)
	require.EqualValues(t, 1, count(day, 0))
	r.reset()
	require.Zero(t, count(day, 0))
}

func TestRecordsOutlivingRetentionAreNeverUndercounted(t *testing.T) {
	type record struct{ timestamp, due int64 }
	for seed := range testseed.Range(t, 50) {
		random := rand.New(rand.NewPCG(seed, 0))
		scale := int64(1) << (10 + random.IntN(28))
		now, retention := int64(1)<<41, scale/2
		var r retentionRisk
		var records []record
		for step := range 600 {
			now += random.Int64N(scale / 50)
			if step < 400 {
				timestamp := now - random.Int64N(scale/10)
				records = append(records, record{timestamp, timestamp + random.Int64N(scale)})
				r.add(int64(step), timestamp, records[step].due, now)
			}
			changing := seed%2 == 1
			if changing && random.IntN(30) == 0 {
				retention = 1 + random.Int64N(scale)
			}
			var want int64
			for _, rec := range records {
				if rec.due > now && rec.due-rec.timestamp > retention {
					want++
				}
			}
			got, _ := r.count(time.Duration(retention)*time.Millisecond, now)
			require.GreaterOrEqual(t, got, want, "seed %d, step %d", seed, step)
			if !changing {
				require.Equal(t, want > 0, got > 0, "seed %d, step %d", seed, step)
			}
		}
	}
}

func BenchmarkRetentionRiskAdd(b *testing.B) {
	const now = 1 << 41
	r := retentionRisk{retention: 1 << 26}
	b.ReportAllocs()
	for i := int64(0); b.Loop(); i++ {
		r.add(i, now, now+i*2654435761&(1<<30-1), now)
	}
}
