package status

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/figures"
)

const (
	// A report waits this long for a new forecast before it takes the previous one; less if a page waits for it.
	forecastWait, watchedWait = 500 * time.Millisecond, 50 * time.Millisecond

	forecastTimeout = 10 * time.Second
	// While records come and go, counting takes at most one part in forecastShare of the time, unless somebody watches.
	forecastShare      = 500
	leastForecastGap   = time.Second
	longestForecastGap = 15 * time.Second
	// idleForecastGap applies while nothing changes and nothing is due soon.
	idleForecastGap = time.Minute
)

// forecaster decides when pending records are counted. A count wakes every partition's loop, so it is rarer than a report.
type forecaster struct {
	count func(context.Context) (*figures.Forecast, error)
	seed  maphash.Seed
	wake  chan struct{}

	mu       sync.Mutex // guards the fields below
	last     counted
	wanted   fingerprint
	counting chan struct{} // closed when the running count ends; nil if none runs
}

// fingerprint has a hash of which partitions a process owns, and one of their state.
type fingerprint struct{ owned, state uint64 }

type counted struct {
	fingerprint
	forecast *figures.Forecast // nil if the count failed
	at       time.Time
	took     time.Duration
}

func newForecaster(count func(context.Context) (*figures.Forecast, error)) *forecaster {
	return &forecaster{count: count, seed: maphash.MakeSeed(), wake: make(chan struct{}, 1)}
}

// get returns a forecast of exactly these partitions, or nil if there is none yet.
func (f *forecaster) get(ctx context.Context, partitions []Partition, watched bool) *figures.Forecast {
	var now fingerprint
	pending, rebuilding := 0, 0
	for i := range partitions {
		p := &partitions[i]
		owned := maphash.Comparable(f.seed, partitionKey{p.Topic, p.Partition})
		now.owned += owned
		now.state += maphash.Comparable(f.seed, [...]int64{int64(owned), int64(p.Pending), int64(p.Overdue), int64(p.Limited), p.LogEnd, p.RebuildRecords})
		if pending += p.Pending; p.Rebuilding {
			rebuilding++
		}
	}
	if pending == 0 {
		empty := figures.NewForecast(time.Now())
		empty.Partitions, empty.Incomplete = len(partitions), rebuilding
		return empty
	}
	f.mu.Lock()
	if f.counting == nil && f.last.outdated(now, watched) {
		f.wanted, f.counting = now, make(chan struct{})
		wait.Signal(f.wake)
	}
	counting := f.counting
	f.mu.Unlock()
	if limit := forecastWait; counting != nil {
		if watched {
			limit = watchedWait
		}
		select {
		case <-counting:
		case <-time.After(limit):
		case <-ctx.Done():
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.last.owned != now.owned || time.Since(f.last.at) > idleForecastGap+forecastTimeout {
		return nil
	}
	return f.last.forecast
}

func (c *counted) outdated(now fingerprint, watched bool) bool {
	age := time.Since(c.at)
	switch {
	case c.owned != now.owned:
		return true
	case watched:
		return age >= leastForecastGap
	case c.state == now.state && c.forecast != nil && slices.Max(c.forecast.Hour.Counts[:3]) == 0:
		return age >= idleForecastGap // Until then, no record enters the forecast's first minute.
	}
	return age >= min(max(c.took*forecastShare, leastForecastGap), longestForecastGap)
}

func (f *forecaster) run(ctx context.Context) {
	for {
		select {
		case <-f.wake:
		case <-ctx.Done():
			return
		}
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, forecastTimeout)
		forecast, _ := f.count(limited) // It fails only for a stuck partition, which is a degraded reason.
		cancel()
		f.mu.Lock()
		f.last = counted{f.wanted, forecast, time.Now(), time.Since(began)}
		if forecast != nil && forecast.At.Before(began.Truncate(time.Second)) {
			f.last.state = 0 // The scheduler has returned an earlier count, which may predate the last change.
		}
		close(f.counting)
		f.counting = nil
		f.mu.Unlock()
		wait.Sleep(ctx, leastForecastGap) // The scheduler would return the same count, even after a rebalance.
	}
}
