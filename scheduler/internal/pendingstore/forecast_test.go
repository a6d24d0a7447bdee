package pendingstore

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/testing/testseed"
)

const (
	// forecastStart is 30 s before midnight, so that a test crosses the end of a minute, an hour and a day.
	forecastStart = 1_790_035_170_000
	msPerDay      = 24 * msPerHour
	noLimit       = 1 << 30
)

// expectedForecast computes the exact forecast from all of the model's records. The time must be a whole second.
func (m *model) expectedForecast() *figures.Forecast {
	f, targets := figures.NewForecast(time.UnixMilli(m.now)), map[string]figures.Backlog{}
	inFlight := map[int64]bool{}
	for _, e := range m.inFlight {
		inFlight[e.Offset] = true
	}
	for at, req := range m.requests {
		pending, flying := m.Offsets().IsPending(int64(at)), inFlight[int64(at)]
		b := targets[req.Target]
		switch {
		case !pending && !flying:
			continue
		case !pending: // A record in flight is cancelled only if its send fails.
		case req.Due < m.now:
			f.Pending, f.Due = f.Pending+1, f.Due+1
			if !flying {
				b.Waiting++
			}
		default:
			f.Pending++
			for _, r := range f.Ranges() {
				if i := int(time.UnixMilli(req.Due).Sub(r.Start) / r.Step); i < len(r.Counts) {
					r.Counts[i]++
				} else {
					r.Later++
				}
			}
		}
		b.Target, b.Pending = req.Target, b.Pending+1
		targets[req.Target] = b
	}
	for _, name := range slices.Sorted(maps.Keys(targets)) {
		f.Targets = append(f.Targets, targets[name])
	}
	return f
}

func wholeForecast(s *Store, now time.Time, limit int) *figures.Forecast {
	f, fill := s.Forecast(now, limit)
	fill(&f.Minute)
	fill(&f.Hour)
	return f
}

// forecast merges the lanes of each target, as the scheduler does.
func (m *model) forecast(limit int) *figures.Forecast {
	f, targets := wholeForecast(m.Store, time.UnixMilli(m.now), limit), map[string]figures.Backlog{}
	for _, b := range f.Targets {
		sum := targets[b.Target]
		targets[b.Target] = figures.Backlog{Target: b.Target, Pending: sum.Pending + b.Pending, Waiting: sum.Waiting + b.Waiting}
	}
	f.Targets = nil
	for _, name := range slices.Sorted(maps.Keys(targets)) {
		f.Targets = append(f.Targets, targets[name])
	}
	return f
}

// requireExactOrMarked requires each count of a forecast to be exact, or to be marked as an estimate.
func requireExactOrMarked(t *testing.T, want, got *figures.Forecast) {
	t.Helper()
	require.Equal(t, want.Pending, got.Pending)
	for i, r := range got.Ranges() {
		require.GreaterOrEqual(t, slices.Min(r.Counts), 0)
		if !r.Estimated {
			require.Equal(t, want.Ranges()[i].Counts, r.Counts)
		}
		if !r.Estimated && !got.Day.Estimated {
			require.Equal(t, want.Ranges()[i].Later, r.Later)
		}
	}
	if !got.Day.Estimated {
		require.Equal(t, want.Due, got.Due)
	}
	if !got.TargetsEstimated {
		require.Equal(t, want.Targets, got.Targets)
	}
	for _, b := range got.Targets {
		require.True(t, 0 <= b.Waiting && b.Waiting <= b.Pending, "%+v", b)
	}
}

func TestDueTimeForecastMatchesModelAfterRandomOperations(t *testing.T) {
	spans := []int64{3000, 90_000, 2 * msPerHour, 2 * msPerDay, 60 * msPerDay}
	outcomes := []delay.Outcome{delay.Sent, delay.Sent, delay.Returned, delay.AwaitingDLQ, delay.DeadLettered}
	for seed := range testseed.Range(t, *seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 2))
			m := drawModel(t, 128<<10<<r.IntN(6), seed)
			m.SetTime(forecastStart, 0)
			for range 25 {
				span := spans[r.IntN(len(spans))]
				for range r.IntN(300) {
					// Due times are odd, so that no record is due exactly at the time of a forecast.
					m.add([]string{"a", "a", "b", "c"}[r.IntN(4)], (m.now-1000+r.Int64N(span))|1, r.IntN(1000))
				}
				for range []int{0, 1, 200}[r.IntN(3)] {
					m.Cancel(r.Int64N(int64(len(m.records) + 1)))
				}
				f := faults{outcome: outcomes[r.IntN(len(outcomes))], refuse: r.IntN(3) == 0}
				if r.IntN(2) == 0 {
					f.parts = []delay.Part{{Index: r.Int32N(3), Of: 3}}
				}
				for range 4 * r.IntN(4) {
					m.step(f, r.IntN(200))
				}
				if r.IntN(4) == 0 { // An outage: overdue records stay in the index.
					m.SetTime(m.now+1000*(1+r.Int64N(span/4000+1)), m.due.boot)
				}
				if r.IntN(2) == 0 {
					m.Sweep(false)
				}
				want := m.expectedForecast()
				require.Equal(t, want, m.forecast(noLimit))
				requireExactOrMarked(t, want, m.forecast(1+r.IntN(2000)))
			}
		})
	}
}

// large returns a store with n records and few payloads, without the model's copies of them.
func large(t testing.TB, budget int64, n int, due func(i int) int64) *Store {
	s := newModel(t, budget).Store
	s.SetTime(forecastStart, 0)
	rec, targets := delay.Record{Value: make([]byte, 200)}, [...]string{"a", "b"}
	for i := range n {
		rec.Offset = int64(i)
		req := delay.Request{Target: targets[i/1000%2], Due: due(i)}
		if s.Add(&rec, &req, nil, req.Due, false); i%Chunk == 0 {
			s.Pop(forecastStart)
			s.ChargeIndex()
		}
	}
	return s
}

func scatteredOver(span int64) func(int) int64 {
	r := rand.New(rand.NewPCG(5, 6))
	return func(int) int64 { return forecastStart + 1 + r.Int64N(span) }
}

func TestSampledDueTimeForecastIsCloseToExactCounts(t *testing.T) {
	const n = 120_000
	s := large(t, 4<<20, n, scatteredOver(2*msPerHour))
	now := time.UnixMilli(forecastStart)
	want, got := wholeForecast(s, now, noLimit), wholeForecast(s, now, 1<<14)
	require.Equal(t, []any{want.Day, want.Month, want.Targets, false}, []any{got.Day, got.Month, got.Targets, got.TargetsEstimated})
	require.True(t, got.Hour.Estimated)
	require.InEpsilon(t, want.Hour.Total(), got.Hour.Total(), 0.05)
	misplaced := 0
	for i, n := range want.Hour.Counts {
		misplaced += max(n-got.Hour.Counts[i], got.Hour.Counts[i]-n)
	}
	require.Less(t, misplaced, want.Hour.Total()/5)
}

func TestDueTimeForecastIsExactForRecordsDueAtSameInstant(t *testing.T) {
	s := large(t, 4<<20, 100_000, func(i int) int64 { return forecastStart + []int64{10_000, 600_000}[i%2] })
	f := wholeForecast(s, time.UnixMilli(forecastStart), 100)
	require.False(t, f.Minute.Estimated || f.Hour.Estimated || f.Day.Estimated)
	require.Equal(t, []int{50_000, 50_000, 50_000}, []int{f.Minute.Counts[10], f.Hour.Counts[0], f.Hour.Counts[10]})
}

func TestEstimatedCountsByDueTimeExcludeCancelledRecords(t *testing.T) {
	const n = 100_000
	for _, cancelled := range []int{1, n / 10} {
		// The cancelled records are all due on the third day.
		scattered := scatteredOver(20 * msPerDay)
		s := large(t, 4<<20, n, func(i int) int64 {
			if due := scattered(i); i%10 != 0 {
				return due
			}
			return forecastStart + 2*msPerDay - int64(i)
		})
		for i := range cancelled {
			require.True(t, s.Cancel(int64(10*i)))
		}
		now := time.UnixMilli(forecastStart)
		want, got := wholeForecast(s, now, noLimit), wholeForecast(s, now, 1<<16)
		require.True(t, got.Month.Estimated && got.TargetsEstimated)
		require.Equal(t, []int{n - cancelled, n - cancelled, 0}, []int{got.Pending, got.Month.Total(), got.Due})
		require.InDeltaSlice(t, want.Month.Counts, got.Month.Counts, float64(max(cancelled/5, 1)))
	}
}

func TestDueTimeForecastLimitsNumberOfListedTargets(t *testing.T) {
	m := newModel(t, 4<<20)
	for i := range 2 * figures.MaxTargets {
		m.add(fmt.Sprint("target-", i), 5000, 1)
	}
	require.True(t, m.Cancel(0) && m.Cancel(figures.MaxTargets+1))
	f := wholeForecast(m.Store, time.UnixMilli(0), noLimit)
	require.Len(t, f.Targets, figures.MaxTargets-1)
	require.True(t, f.TargetsEstimated)
	require.Equal(t, 2*figures.MaxTargets-2, f.Minute.Counts[5])
}

func TestHourlyRecordCountsFreeMemoryWhenTheyReachZero(t *testing.T) {
	var h hourCounts
	for _, n := range []int{1, -1} {
		for hour := range int64(1000) {
			h.add(hour*msPerHour, n)
		}
		require.Len(t, h.counts(), 500+500*n)
		require.LessOrEqual(t, h.bytes(), int64(500+500*n+4)*hourBytes)
		require.GreaterOrEqual(t, h.bytes(), int64(500+500*n)*hourBytes)
	}
}

// BenchmarkForecast reports the median time for which each step of a forecast blocks a partition's loop.
func BenchmarkForecast(b *testing.B) {
	for _, n := range []int{1_000_000, 10_000_000} {
		for _, span := range []time.Duration{time.Minute, time.Hour, 30 * 24 * time.Hour} {
			b.Run(fmt.Sprintf("%dM/%v", n/1_000_000, span), func(b *testing.B) {
				s := large(b, int64(n)*27, n, scatteredOver(span.Milliseconds())) // 256 MiB for 10 M
				for _, name := range []string{"none cancelled", "some cancelled"} {
					b.Run(name, func(b *testing.B) {
						var turns [3][]time.Duration
						for b.Loop() {
							began := time.Now()
							f, fill := s.Forecast(time.UnixMilli(forecastStart), 1<<14)
							for i, r := range [...]*figures.Range{nil, &f.Minute, &f.Hour} {
								if r != nil {
									fill(r)
								}
								turns[i], began = append(turns[i], time.Since(began)), time.Now()
							}
						}
						for i, unit := range [...]string{"us/day", "us/minute", "us/hour"} {
							slices.Sort(turns[i])
							b.ReportMetric(float64(turns[i][b.N/2].Microseconds()), unit)
						}
					})
					for i := 0; i < n; i += 10 {
						s.Cancel(int64(i))
					}
				}
			})
		}
	}
}

// BenchmarkForecastOfManyPartitions measures the CPU time for 10 M records, with a budget of 256 MiB.
func BenchmarkForecastOfManyPartitions(b *testing.B) {
	const partitions, n = 200, 50_000
	for _, span := range []time.Duration{time.Hour, 12 * time.Hour, 30 * 24 * time.Hour} {
		b.Run(span.String(), func(b *testing.B) {
			var stores []*Store
			for due := scatteredOver(span.Milliseconds()); len(stores) < partitions; {
				stores = append(stores, large(b, 256<<20/partitions, n, due))
			}
			for b.Loop() {
				for _, s := range stores {
					wholeForecast(s, time.UnixMilli(forecastStart), 1<<18/partitions)
				}
			}
		})
	}
}
