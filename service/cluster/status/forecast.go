package status

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/figures"
)

const (
	// forecastWait is how long a report waits for a new count of the pending records before it uses the previous count.
	// watchedWait applies instead if a reader, such as a console page, is waiting for the report.
	forecastWait, watchedWait = 500 * time.Millisecond, 50 * time.Millisecond

	forecastTimeout = 10 * time.Second
	// These constants limit the cost of counting pending records while they change and no reader is waiting. The pause between
	// counts is forecastShare times the last count's duration, clamped to [leastForecastGap, longestForecastGap].
	forecastShare      = 500
	leastForecastGap   = time.Second
	longestForecastGap = 15 * time.Second
	// idleForecastGap is the pause between two counts while the pending records do not change and none is due soon.
	idleForecastGap = time.Minute
)

// forecaster caches the forecast, which counts the pending records by due time, and decides when to count again. Counting wakes
// every partition's loop, so it is not done for every status report.
type forecaster struct {
	count func(context.Context) (*figures.Forecast, error)
	seed  maphash.Seed
	wake  chan struct{}

	mu       sync.Mutex // guards the fields below
	last     counted
	wanted   fingerprint
	counting chan struct{} // closed when the running count ends; nil if none runs
}

// fingerprint shows whether a forecast is out of date. owned hashes the set of partitions that the process owns, and state hashes
// their record counts and end offsets.
type fingerprint struct {
	owned, state uint64
	ahead        time.Duration // the test clock's offset
}

type counted struct {
	fingerprint
	forecast *figures.Forecast // nil if the count failed
	at       time.Time
	took     time.Duration
}

func newForecaster(count func(context.Context) (*figures.Forecast, error)) *forecaster {
	return &forecaster{count: count, seed: maphash.MakeSeed(), wake: make(chan struct{}, 1)}
}

// get returns the pending records of the given partitions, counted by due time. It starts a new count if needed, and waits
// briefly for it. It returns nil if there is no recent count for exactly this set of partitions.
func (f *forecaster) get(ctx context.Context, partitions []Partition, watched bool) *figures.Forecast {
	now := fingerprint{ahead: wall.Offset()}
	pending := 0
	rebuilding := 0
	for i := range partitions {
		p := &partitions[i]
		owned := maphash.Comparable(f.seed, partitionKey{p.Topic, p.Partition})
		now.owned += owned
		now.state += maphash.Comparable(f.seed, [...]int64{int64(owned), int64(p.Pending), int64(p.Overdue), int64(p.Limited), p.LogEnd, p.RebuildRecords})
		pending += p.Pending
		if p.Rebuilding {
			rebuilding++
		}
	}
	if pending == 0 {
		empty := figures.NewForecast(wall.Now())
		empty.Partitions = len(partitions)
		empty.Incomplete = rebuilding
		return empty
	}
	f.mu.Lock()
	if f.counting == nil && f.last.outdated(now, watched) {
		f.wanted = now
		f.counting = make(chan struct{})
		wait.Signal(f.wake)
	}
	counting := f.counting
	f.mu.Unlock()
	if counting != nil {
		limit := forecastWait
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
	case c.owned != now.owned, c.ahead != now.ahead:
		return true
	case watched:
		return age >= leastForecastGap
	case c.state == now.state && c.forecast != nil && slices.Max(c.forecast.Hour.Counts[:3]) == 0:
		return age >= idleForecastGap // Nothing has changed and nothing is due soon, so the last count stays accurate.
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
		forecast, _ := f.count(limited) // Ignore the error: counting fails only for a stuck partition, which the health check reports.
		cancel()
		f.mu.Lock()
		f.last = counted{f.wanted, forecast, time.Now(), time.Since(began)}
		if forecast != nil && forecast.At.Before(began.Add(f.wanted.ahead).Truncate(time.Second)) {
			f.last.state = 0 // The count came from the scheduler's cache and may miss the last change, so mark it as outdated.
		}
		close(f.counting)
		f.counting = nil
		f.mu.Unlock()
		wait.Sleep(ctx, leastForecastGap) // Counting again sooner would only return the scheduler's cached count, even after a rebalance.
	}
}
