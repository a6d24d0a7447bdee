package status

import (
	"maps"
	"slices"
	"sync"
	"time"

	"delay-scheduler/internal/figures"
)

const (
	historyFor  = time.Hour
	historyStep = 10 * time.Second
	// These limits bound the chart history to about 8 MiB, which holds an hour of data for 68 members.
	maxSamples     = 24 << 10
	maxStepSamples = 256
)

// history holds the data for the charts: each process's last reported totals in every time step (historyStep). It is safe for
// concurrent use.
type history struct {
	mu      sync.Mutex
	steps   map[int64]map[string]sample // by the step's number since the epoch, and by process
	samples int
}

type sample struct {
	total      figures.Period // since the process started
	pending    int64
	generation int32
}

func newHistory() *history { return &history{steps: map[int64]map[string]sample{}} }

func stepOf(t time.Time) int64 { return t.UnixMilli() / historyStep.Milliseconds() }

func (h *history) add(process string, at time.Time, s sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := stepOf(at)
	if h.steps[n] == nil {
		h.steps[n] = map[string]sample{}
	}
	step := h.steps[n]
	switch old, known := step[process]; {
	case known && s.total.Length >= old.total.Length:
		step[process] = s
	case !known && len(step) < maxStepSamples:
		step[process] = s
		h.samples++
	}
	for h.samples > maxSamples || len(h.steps) > int(historyFor/historyStep)+1 {
		oldest := slices.Min(slices.Collect(maps.Keys(h.steps)))
		h.samples -= len(h.steps[oldest])
		delete(h.steps, oldest)
	}
}

// forget removes all samples of the given processes.
func (h *history) forget(processes map[string]bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, step := range h.steps {
		h.samples -= len(step)
		maps.DeleteFunc(step, func(process string, _ sample) bool { return processes[process] })
		h.samples += len(step)
	}
}

// points returns one chart point for each finished time step in the hour before now. It covers the process named by only, or all
// processes if only is empty.
//
// A process's first sample gives no point, because a point is the difference between two totals. So a single forged status
// report never shows in the charts, even if it is too old for its sender to be checked against the group's members.
func (h *history) points(only string, now time.Time) (points []Point) {
	h.mu.Lock()
	defer h.mu.Unlock()
	previous := map[string]figures.Period{}
	var periods []figures.Period
	for _, n := range slices.Sorted(maps.Keys(h.steps)) {
		if n >= stepOf(now) || n < stepOf(now.Add(-historyFor)) {
			continue
		}
		pending := map[int32]int64{}
		generation := int32(-1 << 31)
		periods = periods[:0]
		for process, s := range h.steps[n] {
			if only != "" && process != only {
				continue
			}
			if before, ok := previous[process]; ok {
				periods = append(periods, since(&s.total, &before))
				pending[s.generation] += s.pending
				generation = max(generation, s.generation)
			}
			previous[process] = s.total
		}
		if len(periods) > 0 {
			// Count only the pending records of the latest group generation. Reports from before a rebalance may cover the same
			// partitions.
			points = append(points, Point{sumPeriods(periods, time.UnixMilli((n+1)*historyStep.Milliseconds()).UTC()), int(pending[generation])})
		}
	}
	return points
}

// since returns the difference between two running totals of one process.
func since(to, from *figures.Period) figures.Period {
	p := figures.Period{Length: max(to.Length-from.Length, 0), Forwarded: max(to.Forwarded-from.Forwarded, 0), DeadLettered: max(to.DeadLettered-from.DeadLettered, 0)}
	for i := range p.Within {
		p.Within[i] = max(to.Within[i]-from.Within[i], 0)
	}
	return p
}

// sumPeriods adds up the counts of several processes. Their periods differ in length, so the result's Length is chosen such that
// its records per second equal the sum of the processes' records per second.
func sumPeriods(all []figures.Period, end time.Time) figures.Period {
	sum := figures.Period{End: end}
	rate := 0.0
	for i := range all {
		p := &all[i]
		sum.Length = max(sum.Length, p.Length)
		sum.Forwarded += p.Forwarded
		sum.DeadLettered += p.DeadLettered
		rate += p.ForwardedPerSecond() + p.DeadLetteredPerSecond()
		for b, n := range p.Within {
			sum.Within[b] += n
		}
	}
	if rate > 0 && len(all) > 1 {
		sum.Length = time.Duration(float64(sum.Forwarded+sum.DeadLettered) / rate * float64(time.Second)).Round(time.Millisecond)
	}
	sum.SetPercentiles()
	return sum
}
