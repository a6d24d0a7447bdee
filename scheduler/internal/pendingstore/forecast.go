package pendingstore

import (
	"math"
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/internal/figures"
)

type forecaster struct{ *Store }

// Forecast counts the pending records by due time and by target. A count that would have to visit more than about limit records is
// estimated from a sample. Cancelled records are subtracted, and their total is always exact.
//
// f.Minute and f.Hour are left empty, so that the caller can send due records between the steps. Pass each to fill to complete it.
func (s *Store) Forecast(now time.Time, limit int) (f *figures.Forecast, fill func(*figures.Range)) {
	return forecaster{s}.forecast(now, limit)
}

func (s forecaster) forecast(now time.Time, limit int) (f *figures.Forecast, fill func(*figures.Range)) {
	f = figures.NewForecast(now)
	f.Pending = s.offsets.Pending() - s.offsets.Kept()
	hours := s.countHours(f, limit)
	c := s.findCancelled(hours, limit)
	overdue := hours.counts[overdueCell]
	subtract(hours.counts, c.byHour, c.indexed)

	future := 0
	for i, n := range hours.counts[overdueCell+1:] {
		future += n
		addAt(&f.Day, hours.start+int64(i)*msPerHour, n)
		addAt(&f.Month, hours.start+int64(i)*msPerHour, n)
	}
	f.Due = max(f.Pending-future, 0)
	for _, r := range [...]*figures.Range{&f.Day, &f.Month} {
		r.Later = future - r.Total()
		r.Estimated = !hours.exact || !c.indexExact
	}
	overdueBy, exact := s.findOverdue(hours.now, len(c.dueBy), checkLimit(overdue, limit))
	f.Targets = s.backlogs(c, overdueBy, hours.counts[overdueCell])
	f.TargetsEstimated = !exact || !c.indexExact || !c.dueExact || len(s.due.lanes.byID) > figures.MaxTargets

	others := s.index.Len() - future // index entries that are overdue or cancelled
	return f, func(r *figures.Range) {
		s.countSteps(r, f.At, limit)
		r.Later = max(s.index.Len()-others-r.Total(), 0)
	}
}

func addAt(r *figures.Range, due int64, n int) {
	if i := (due - r.Start.UnixMilli()) / r.Step.Milliseconds(); i < int64(len(r.Counts)) {
		r.Counts[i] += n
	}
}

// hourCells counts the entries of the index: first the overdue ones, then those of each hour
// of the month, and last all later ones.
type hourCells struct {
	now, start int64 // epoch ms; start is the beginning of the current hour
	counts     []int
	exact      bool
}

const overdueCell = 0

func (h hourCells) cell(due int64) int {
	if due < h.now {
		return overdueCell
	}
	return int(min(1+(due-h.start)/msPerHour, int64(len(h.counts)-1)))
}

func (s forecaster) countHours(f *figures.Forecast, limit int) hourCells {
	h := hourCells{now: f.At.UnixMilli(), start: f.Day.Start.UnixMilli(), counts: make([]int, 24*len(f.Month.Counts)+2)}
	for hour, n := range s.hours.counts() {
		due := hour * msPerHour
		if due == h.start {
			due = h.now
		}
		h.counts[h.cell(due)] += n
	}
	// After an outage, some of the current hour's records are already overdue. Count them as such.
	overdue := 0
	h.exact = s.index.Sample(bucket.Sampler{
		From: h.start, To: h.now, Limit: limit,
		Group:  func(_, _ int64, n int) bool { overdue += n; return true },
		Record: func(_ bucket.Entry, weight int) { overdue += weight },
	})
	current := h.cell(h.now)
	overdue = min(overdue, h.counts[current])
	h.counts[current] -= overdue
	h.counts[overdueCell] += overdue
	return h
}

// countSteps fills in how many records are due in each time step of the range. It is for steps shorter than an hour.
func (s forecaster) countSteps(r *figures.Range, now time.Time, limit int) {
	start := r.Start.UnixMilli()
	width := r.Step.Milliseconds()
	step := func(due int64) int64 { return (due - start) / width }
	from := now.UnixMilli()
	to := start + width*int64(len(r.Counts))
	exact := s.index.Sample(bucket.Sampler{
		From: from, To: to, Limit: limit,
		Group: func(least, greatest int64, n int) bool {
			i := step(least)
			if i != step(greatest) {
				return false
			}
			r.Counts[i] += n
			return true
		},
		Record: func(e bucket.Entry, weight int) { r.Counts[step(e.Due)] += weight },
	})
	if cancelled := s.cancelledEntries(); cancelled > 0 {
		found := make([]int, len(r.Counts))
		exact = s.sampleCancelled(from, to, checkLimit(r.Total(), limit), func(e bucket.Entry, weight int) { found[step(e.Due)] += weight }) && exact
		subtract(r.Counts, found, min(sum(found), cancelled))
	}
	r.Estimated = !exact
}

func (s forecaster) findOverdue(now int64, lanes, limit int) (byLane []int, exact bool) {
	byLane = make([]int, lanes)
	return byLane, s.index.Sample(bucket.Sampler{From: math.MinInt64, To: now, Limit: limit, Record: func(e bucket.Entry, weight int) {
		if !s.cancelled(e.Offset) {
			byLane[listed(e.Lane)] += weight
		}
	}})
}

// backlogs returns each lane's counts of pending and waiting records. A target with several lanes appears more than once.
func (s forecaster) backlogs(c cancellations, overdueBy []int, overdue int) []figures.Backlog {
	lanes := s.due.lanes.byID[:len(c.dueBy)-1]
	indexed := make([]int, len(c.dueBy))
	waiting := make([]int, len(c.dueBy))
	for _, k := range s.awaitingDLQ.keys {
		indexed[listed(k.lane)]--
		waiting[listed(k.lane)]++
	}
	inFlight := 0
	for i, l := range lanes {
		if l != nil {
			indexed[i] += l.pending - l.due
			waiting[i] += l.Waiting()
			inFlight += l.inFlight
		}
	}
	others := len(lanes)
	indexed[others] = s.index.Len() - sum(indexed[:others])
	waiting[others] = s.entries - s.index.Len() - inFlight - sum(waiting[:others])
	subtract(indexed, c.indexedBy, c.indexed)
	subtract(waiting, c.dueBy, c.due)
	future := slices.Clone(indexed)
	subtract(future, overdueBy, overdue)

	var all []figures.Backlog
	for i, l := range lanes {
		if n := indexed[i] + waiting[i]; l != nil && n+l.inFlight > 0 {
			all = append(all, figures.Backlog{Target: l.Target, Pending: n + l.inFlight, Waiting: n - future[i]})
		}
	}
	return all
}

// subtract spreads the amount total over counts, and subtracts it. It first takes up to found[i] from each counts[i]; found is a
// sample's estimate of how total is distributed. It takes the rest in proportion to the counts. It modifies found.
func subtract(counts, found []int, total int) {
	for i := range found {
		found[i] = min(found[i], counts[i])
	}
	total -= subtractInProportion(counts, found, total)
	subtractInProportion(counts, counts, total)
}

// subtractInProportion reduces counts by up to total, in proportion to weights and by at most each weight. It
// returns the amount subtracted.
func subtractInProportion(counts, weights []int, total int) int {
	all := sum(weights)
	total = min(total, all)
	if total <= 0 {
		return 0
	}
	seen := 0
	taken := 0
	for i, w := range weights {
		seen += w
		share := seen*total/all - taken
		counts[i] -= share
		taken += share
	}
	return total
}

func sum(counts []int) (n int) {
	for _, count := range counts {
		n += count
	}
	return n
}
