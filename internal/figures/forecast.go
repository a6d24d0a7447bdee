// Package figures has the types for the statistics that one process keeps in memory: the forecast of pending
// records, and recent activity. The packages scheduler and forward fill them in.
package figures

import "time"

// Forecast counts the pending records of one process by due time. It leaves out cancelled records and records that wait for an
// operator's decision. Callers share one Forecast and must not change it.
//
// For each Range, Pending = Due + the sum of Counts + Later, unless these counts are estimates.
type Forecast struct {
	At time.Time // UTC, truncated to the second

	Partitions int // source partitions of this process
	// Incomplete counts the partitions that are still reloading their pending records, or have stopped reading at the memory limit.
	// Their unread records are not counted anywhere.
	Incomplete int

	Pending int // all pending records; never an estimate
	// Due counts the pending records that are already due, including those in flight and those of paused targets. It is
	// an estimate if the field Day.Estimated is true.
	Due int

	// Part of each first step has passed, so a Range needs one more step to reach the end of its period.
	Minute Range // 61 steps of a second
	Hour   Range // 61 steps of a minute
	Day    Range // 25 steps of an hour
	Month  Range // 31 steps of a day

	// Targets is sorted by name. It lists at most MaxTargets, those with the largest backlogs.
	Targets []Backlog
	// TargetsEstimated is true if a count in Targets is an estimate, or if targets are missing.
	TargetsEstimated bool
}

// MaxTargets bounds the length of Forecast.Targets, because producers can name any number of targets.
const MaxTargets = 1000

// Range counts the records that are not due yet, in equal steps of due time. The steps are aligned to UTC. The first
// step contains Forecast.At, and counts only the records due after that time.
type Range struct {
	Start  time.Time // the start of the first step
	Step   time.Duration
	Counts []int
	Later  int // records due after the last step; an estimate if Estimated is set here or in Forecast.Day
	// Estimated is true if the counts come from a sample, because reading every record would take too long.
	Estimated bool
}

// Bounds returns the due times of step i: from <= due < to.
func (r Range) Bounds(i int) (from, to time.Time) {
	from = r.Start.Add(time.Duration(i) * r.Step)
	return from, from.Add(r.Step)
}

// Total is the sum of Counts.
func (r Range) Total() (n int) {
	for _, count := range r.Counts {
		n += count
	}
	return n
}

// Backlog counts the pending records of one target. A record with an invalid header counts towards its dead-letter topic.
type Backlog struct {
	Target  string
	Pending int
	Waiting int // the pending records that are due and not in flight
}

// NewForecast returns a forecast without records.
func NewForecast(now time.Time) *Forecast {
	now = now.UTC()
	steps := func(n int, step time.Duration) Range {
		return Range{Start: now.Truncate(step), Step: step, Counts: make([]int, n+1)}
	}
	return &Forecast{
		At:     now.Truncate(time.Second),
		Minute: steps(60, time.Second), Hour: steps(60, time.Minute), Day: steps(24, time.Hour), Month: steps(30, 24*time.Hour),
	}
}

// Ranges returns Minute, Hour, Day and Month.
func (f *Forecast) Ranges() [4]*Range { return [...]*Range{&f.Minute, &f.Hour, &f.Day, &f.Month} }
