package pending

import (
	"math"
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/internal/figures"
)

// Checking whether a record is cancelled costs about as much as counting checkCost records.
const checkCost = 4

// Forecast counts the pending records. It reads about limit records for each count, and estimates
// a count that would need more.
//
// The hours and the lanes count entries, and a cancel leaves its entry in place. So the entries of
// cancelled records are searched for and subtracted. Their total is always known.
func (s *Store) Forecast(now time.Time, limit int) *figures.Forecast {
	f := figures.NewForecast(now)
	f.Pending = s.offsets.Pending() - s.offsets.Kept()
	hours := s.countHours(f, limit)
	c := s.findCancelled(hours, max(limit/checkCost, 1))
	subtract(hours.counts, c.byHour, c.indexed)

	future := 0
	for i, n := range hours.counts[overdueCell+1:] {
		future += n
		addAt(&f.Day, hours.start+int64(i)*msPerHour, n)
		addAt(&f.Month, hours.start+int64(i)*msPerHour, n)
	}
	f.Due = max(f.Pending-future, 0)
	f.Day.Estimated = !hours.exact || !c.indexExact
	f.Month.Estimated = f.Day.Estimated
	s.countSteps(&f.Minute, f.At, c.indexed, limit)
	s.countSteps(&f.Hour, f.At, c.indexed, limit)
	for _, r := range f.Ranges() {
		r.Later = max(future-r.Total(), 0)
	}
	f.Targets = s.backlogs(c)
	f.TargetsEstimated = !c.indexExact || !c.dueExact || len(s.due.lanes.byID) > figures.MaxTargets
	return f
}

func addAt(r *figures.Range, due int64, n int) {
	if i := (due - r.Start.UnixMilli()) / r.Step.Milliseconds(); i < int64(len(r.Counts)) {
		r.Counts[i] += n
	}
}

// hourCells counts the entries of the index: first the overdue ones, then those of each hour
// of the month, and last all later ones.
type hourCells struct {
	now, start int64 // epoch ms; start is that of the current hour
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

func (s *Store) countHours(f *figures.Forecast, limit int) hourCells {
	h := hourCells{now: f.At.UnixMilli(), start: f.Day.Start.UnixMilli(), counts: make([]int, 24*len(f.Month.Counts)+2)}
	for hour, n := range s.hours.counts() {
		due := hour * msPerHour
		if due == h.start {
			due = h.now
		}
		h.counts[h.cell(due)] += n
	}
	// After an outage the index still has records from earlier in this hour.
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

// countSteps fills a range whose steps are shorter than an hour. The index has so many entries
// of cancelled records.
func (s *Store) countSteps(r *figures.Range, now time.Time, cancelled, limit int) {
	start, width := r.Start.UnixMilli(), r.Step.Milliseconds()
	step := func(due int64) int64 { return (due - start) / width }
	from, to := now.UnixMilli(), start+width*int64(len(r.Counts))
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
	if cancelled > 0 {
		found := make([]int, len(r.Counts))
		exact = s.sampleCancelled(from, to, max(limit/checkCost, 1), func(e bucket.Entry, weight int) { found[step(e.Due)] += weight }) && exact
		subtract(r.Counts, found, min(sum(found), cancelled))
	}
	r.Estimated = !exact
}

func (s *Store) sampleCancelled(from, to int64, limit int, found func(e bucket.Entry, weight int)) (exact bool) {
	return s.index.Sample(bucket.Sampler{From: from, To: to, Limit: limit, Record: func(e bucket.Entry, weight int) {
		if !s.offsets.IsPending(e.Offset) {
			found(e, weight)
		}
	}})
}

// cancellations says where the entries of cancelled records are. Slices by lane have one more
// element, for the lanes that a forecast does not list.
type cancellations struct {
	indexed, due         int   // totals
	byHour               []int // those found in the index
	indexedBy, dueBy     []int // those found, by lane
	indexExact, dueExact bool
}

func listed(lane uint32) int { return int(min(lane, figures.MaxTargets)) }

func (s *Store) findCancelled(hours hourCells, limit int) cancellations {
	lanes := min(len(s.due.lanes.byID), figures.MaxTargets) + 1
	c := cancellations{
		byHour: make([]int, len(hours.counts)), indexedBy: make([]int, lanes), dueBy: make([]int, lanes),
		indexExact: true, dueExact: true,
	}
	total := s.entries - (s.offsets.Pending() - s.offsets.Kept())
	if total <= 0 {
		return c
	}
	unread := s.entries - s.index.Len() // In the end, also those in flight.
	for lane, offset := range s.waiting {
		if unread--; !s.offsets.IsPending(offset) {
			c.dueBy[listed(lane)]++
			c.due++
		}
		if s.entries-s.index.Len()-unread > limit {
			c.dueExact = false
			break
		}
	}
	if c.due == total {
		c.dueExact = true
		return c
	}
	c.indexExact = s.sampleCancelled(math.MinInt64, math.MaxInt64, limit, func(e bucket.Entry, weight int) {
		c.byHour[hours.cell(e.Due)] += weight
		c.indexedBy[listed(e.Lane)] += weight
		c.indexed += weight
	})
	if !c.indexExact {
		c.indexed = min(max(c.indexed, total-c.due-unread), total-c.due)
	}
	if !c.dueExact {
		c.due = total - c.indexed
	}
	return c
}

// waiting yields the entries that have left the index and are not in flight.
func (s *Store) waiting(yield func(lane uint32, offset int64) bool) {
	all := func(entries []bucket.Entry) bool {
		return !slices.ContainsFunc(entries, func(e bucket.Entry) bool { return !yield(e.Lane, e.Offset) })
	}
	for _, l := range s.due.active {
		if !all(l.ready.front) || !all(l.ready.rest[l.ready.head:]) || !all(l.evicted.refetched) || !all(l.evicted.tail) {
			return
		}
		for k := range l.evicted.keys.all {
			if !yield(l.id, k.Offset) {
				return
			}
		}
	}
	for _, tied := range s.due.refetching.ties {
		if !all(tied) {
			return
		}
	}
	for _, k := range s.awaitingDLQ.keys {
		if !yield(k.lane, k.offset) {
			return
		}
	}
	all(s.due.unplaced)
}

// backlogs returns an element for each lane, so a target may have several.
func (s *Store) backlogs(c cancellations) []figures.Backlog {
	lanes := s.due.lanes.byID[:len(c.dueBy)-1]
	indexed, waiting := make([]int, len(c.dueBy)), make([]int, len(c.dueBy))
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

	var all []figures.Backlog
	for i, l := range lanes {
		if l != nil && indexed[i]+waiting[i]+l.inFlight > 0 {
			all = append(all, figures.Backlog{Target: l.Target, Pending: indexed[i] + waiting[i] + l.inFlight, Waiting: waiting[i]})
		}
	}
	return all
}

// subtract takes a total off counts, where a sample has found it. What the sample has missed is
// taken off all counts in proportion. It changes found.
func subtract(counts, found []int, total int) {
	for i := range found {
		found[i] = min(found[i], counts[i])
	}
	total -= subtractInProportion(counts, found, total)
	subtractInProportion(counts, counts, total)
}

// subtractInProportion takes up to a total off counts, at most its weight off each, and returns how much.
func subtractInProportion(counts, weights []int, total int) int {
	all := sum(weights)
	if total = min(total, all); total <= 0 {
		return 0
	}
	seen, taken := 0, 0
	for i, w := range weights {
		seen += w
		share := seen*total/all - taken
		counts[i], taken = counts[i]-share, taken+share
	}
	return total
}

func sum(counts []int) (n int) {
	for _, count := range counts {
		n += count
	}
	return n
}
