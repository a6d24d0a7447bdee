package store

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testpostgres"
	"delay-scheduler/service/deadletter"
)

// eachBenchmark runs a benchmark on SQLite and on PostgreSQL.
func eachBenchmark(b *testing.B, bench func(b *testing.B, d testDB)) {
	b.Run("sqlite", func(b *testing.B) {
		bench(b, testDB{filepath.Join(b.TempDir(), "x.db"), &clock{start}})
	})
	b.Run("postgres", func(b *testing.B) {
		bench(b, testDB{testpostgres.Need(b), &clock{start}})
	})
}

// outage generates a page of incidents as after an outage that ended now: most in a few error groups, the rest
// spread over many.
func outage(r *rand.Rand, log deadletter.Log, from int64, n int, now time.Time, lasts time.Duration) deadletter.Page {
	p := deadletter.Page{Log: log, From: from, Next: max(from, 0) + int64(n)}
	for at := max(from, 0); at < p.Next; at++ {
		kind := int(r.ExpFloat64()*8) % 40
		order := r.IntN(10_000_000)
		i := deadletter.Incident{
			Cluster: log.Cluster, TopicID: log.TopicID,
			Position:     delay.Position{Topic: log.Topic, Partition: log.Partition, Offset: at},
			State:        deadletter.Open,
			Died:         now.Add(time.Duration(at-p.Next) * lasts / time.Duration(n)),
			Key:          fmt.Appendf(nil, "order-%08d", order),
			Size:         900,
			Reason:       delay.ReasonMaxRetryExceeded,
			Class:        fmt.Sprintf("com.example.payments.Provider%dException", kind),
			Message:      fmt.Sprintf("charge of order %08d refused after %d ms: provider %d answered 503", order, r.IntN(9000), kind),
			Attempts:     5,
			Born:         delay.Position{Topic: "orders", Partition: log.Partition, Offset: at * 7},
			Previous:     delay.Position{Topic: "orders-retry", Partition: log.Partition, Offset: at * 3},
			FirstFailure: now.Add(-time.Hour),
		}
		i.Group, _ = deadletter.GroupOf(&i)
		p.Incidents = append(p.Incidents, i)
	}
	return p
}

// filler adds pages of incidents to four partitions.
type filler struct {
	*rand.Rand
	from int64
}

func (f *filler) pages(size int, now time.Time, lasts time.Duration) (pages []deadletter.Page) {
	for partition := range int32(4) {
		pages = append(pages, outage(f.Rand, logOf("orders-dlq", partition), f.from, size, now, lasts))
	}
	f.from = pages[0].Next
	return pages
}

// BenchmarkAdd adds incidents to an empty store. The figure to watch is incidents/s.
func BenchmarkAdd(b *testing.B) {
	for _, size := range []int{500, 2000} {
		b.Run(fmt.Sprint(4*size), func(b *testing.B) {
			eachBenchmark(b, func(b *testing.B, d testDB) {
				s := d.open(b)
				f := filler{rand.New(rand.NewPCG(1, 2)), -1}
				n := 0
				for b.Loop() {
					b.StopTimer()
					d.pass(time.Duration(size) * time.Millisecond)
					pages := f.pages(size, d.Time, time.Duration(size)*time.Millisecond)
					b.StartTimer()
					_, err := s.Add(b.Context(), pages)
					require.NoError(b, err)
					n += 4 * size
				}
				b.ReportMetric(float64(n)/b.Elapsed().Seconds(), "incidents/s")
			})
		})
	}
}

// BenchmarkReplay makes the store calls of a replay, in transactions of 4000 records.
func BenchmarkReplay(b *testing.B) {
	eachBenchmark(b, func(b *testing.B, d testDB) {
		s := d.open(b)
		f := filler{rand.New(rand.NewPCG(1, 2)), -1}
		const pages, size = 50, 2000
		for range pages {
			_, err := s.Add(b.Context(), f.pages(size, d.Time, time.Hour))
			require.NoError(b, err)
		}
		replays := 0
		for b.Loop() {
			replays++
			id := fmt.Sprint("r", replays)
			began := time.Now()
			r, err := s.Begin(b.Context(), id, deadletter.Request{Again: true}, 3)
			require.NoError(b, err)
			b.ReportMetric(float64(r.Selected)/time.Since(began).Seconds(), "taken/s")
			began = time.Now()
			for partition := range int32(4) {
				log := logOf("orders-dlq", partition)
				for from := int64(0); from < pages*size; from += 4000 {
					_, err := s.Items(b.Context(), id, log, from, 4000)
					require.NoError(b, err)
					require.NoError(b, s.Sent(b.Context(), id, log, from+4000))
				}
			}
			b.ReportMetric(float64(r.Selected)/time.Since(began).Seconds(), "sent/s")
			r, err = s.End(b.Context(), id, 0, deadletter.ReplayDone, "")
			require.NoError(b, err)
			require.Zero(b, r.Left)
		}
	})
}
