package forward

import (
	"slices"
	"sync"
	"time"

	dto "github.com/prometheus/client_model/go"

	"delay-scheduler/internal/figures"
)

const (
	readingEvery = 10 * time.Second
	readingsKept = 8 // enough snapshots to cover recentFor
	recentFor    = time.Minute
)

// reading is a snapshot of the forwarder's metrics. Forwarder.Activity computes rates from the difference of two snapshots.
type reading struct {
	at           time.Duration // when the snapshot was taken, in boot time
	deadLettered int64
	forwarded    int64
	within       [len(latenessBuckets)]int64 // for each histogram bucket, how many forwarded records were at most that late
}

// history holds the latest snapshots of the metrics, oldest first, for Activity. It is never empty.
type history struct {
	mu       sync.Mutex
	start    time.Duration // when the first snapshot was taken
	readings []reading
}

func (m *metrics) read(at time.Duration) reading {
	r := reading{at: at}
	var metric dto.Metric
	for _, c := range m.byReason {
		_ = c.Write(&metric) // Write never fails for a counter or a histogram.
		r.deadLettered += int64(metric.GetCounter().GetValue())
	}
	_ = m.lateness.Write(&metric)
	r.forwarded = int64(metric.GetHistogram().GetSampleCount())
	for i, b := range metric.GetHistogram().GetBucket() {
		r.within[i] = int64(b.GetCumulativeCount())
	}
	return r
}

func (h *history) update(m *metrics, at time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := len(h.readings)
	if n == 0 {
		h.start = at
	} else if at-h.readings[n-1].at < readingEvery {
		return
	}
	h.readings = append(slices.Delete(h.readings, 0, max(n+1-readingsKept, 0)), m.read(at))
}

// Activity returns the rates and the lateness of the last minute and since the start.
func (f *Forwarder) Activity() figures.Activity {
	f.history.mu.Lock()
	defer f.history.mu.Unlock()
	readings := f.history.readings
	now := f.metrics.read(f.boot())
	wall := f.now().UTC()
	from := readings[0]
	for _, r := range readings[1:] {
		if now.at-r.at >= recentFor {
			from = r
		}
	}
	return figures.Activity{Recent: now.since(from, wall), Total: now.since(reading{at: f.history.start}, wall)}
}

func (r reading) since(from reading, end time.Time) figures.Period {
	p := figures.Period{End: end, Length: r.at - from.at, Forwarded: r.forwarded - from.forwarded, DeadLettered: r.deadLettered - from.deadLettered}
	for i := range p.Within {
		p.Within[i] = r.within[i] - from.within[i]
	}
	p.SetPercentiles()
	return p
}
