package pendingstore

import (
	"math"
	"math/bits"
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/internal/figures"
	"delay-scheduler/scheduler/internal/admission"
)

const (
	announceAhead    = 5 * time.Second
	maxAnnounceLanes = 1024 // with more targets, fetching their metadata in advance costs more than it saves
)

// Stats describes a store. Times are due times in epoch ms, and 0 means none.
type Stats struct {
	Bytes, IndexBytes int64
	NameBytes         int64 // the name index's part of IndexBytes
	Lanes, Far        int
	NextDue           int64 // the earliest due time in the index
	PayloadHorizon    int64 // the due time from which indexed records have no payload in memory
	Overdue           int   // due records that have left the index and are not in flight
	OldestOverdue     int64
	OldestRefetching  int64 // the earliest due time that waits for a refetch; math.MaxInt64: none
	// Limited and KeptBack count due records by target. Limited ones wait for a pause or a rate limit, and are
	// not overdue. KeptBack ones wait for a circuit breaker or a slow start.
	Limited, KeptBack map[string]int
}

func (st *Stats) addOverdue(n int, due int64) {
	st.Overdue += n
	if st.OldestOverdue == 0 || due < st.OldestOverdue {
		st.OldestOverdue = due
	}
}

func addWaiting(byTarget map[string]int, l *Lane, n int) map[string]int {
	if byTarget == nil {
		byTarget = map[string]int{}
	}
	byTarget[l.Target] += n
	return byTarget
}

// Stats returns the store's current counts and sizes.
func (s *Store) Stats() Stats {
	st := Stats{Bytes: s.mem.account.Used(), IndexBytes: s.mem.index, NameBytes: s.names.bytes(), Lanes: len(s.due.lanes.byName), Far: s.index.Far()}
	if horizon := s.index.PayloadHorizon(); horizon != bucket.Endless {
		st.PayloadHorizon = horizon.Due
	}
	st.OldestRefetching = math.MaxInt64
	for at, tied := range s.due.refetching.ties {
		if l := s.Lane(at.lane); l.limited() || l.tenant != nil {
			continue
		}
		if !slices.ContainsFunc(tied, s.isPending) { // A refetch may wait long for memory before it discards them.
			continue
		}
		st.OldestRefetching = min(st.OldestRefetching, tied[0].Due)
		st.addOverdue(len(tied), st.OldestRefetching)
	}
	if due, ok := s.index.NextDue(); ok {
		st.NextDue = due
		if due <= s.now {
			st.addOverdue(0, due)
		}
	}
	s.pauses.describe(&st, s.now)
	for _, g := range s.due.tenants {
		g.describe(&st)
	}
	for _, l := range s.due.active {
		if l.tenant != nil || l.Waiting() == 0 {
			continue
		}
		if l.limited() {
			st.Limited = addWaiting(st.Limited, l, l.Waiting())
			continue
		}
		if l.state() != admission.Unlimited {
			st.KeptBack = addWaiting(st.KeptBack, l, l.Waiting())
		}
		if due, ok := l.oldestQueued(); ok {
			st.addOverdue(l.queued(), due)
		}
	}
	for _, k := range s.awaitingDLQ.keys {
		st.addOverdue(1, k.due)
	}
	return st
}

// oldestQueued returns the due time of the lane's oldest queued record.
func (l *Lane) oldestQueued() (due int64, ok bool) {
	switch {
	case l.usesLogOrder():
	case l.Ready() > 0:
		return l.ready.peek(1)[0].Due, true
	case l.evicted.keys.Len() > 0:
		return l.evicted.keys.first().Due, true
	}
	due = math.MaxInt64
	if l.evicted.keys.Len() > 0 {
		due = l.evicted.keys.oldestDue()
	}
	for _, entries := range l.entries() {
		for i := range entries {
			due = min(due, entries[i].Due)
		}
	}
	return due, l.queued() > 0
}

// Idle returns the time until the store has something new to send, or limit if that is shorter.
func (s *Store) Idle(wall time.Time, limit time.Duration) time.Duration {
	popped := s.roundDown(s.now)
	untilPop := func(due int64) time.Duration {
		return time.UnixMilli(s.roundDown(due-1) + max(s.cfg.Precision, 1)).Sub(wall)
	}
	if due, ok := s.index.NextDue(); ok && due > popped {
		limit = min(limit, untilPop(due))
	} else if ok { // A backlog stays in the index, and hides when the other lanes' records are due.
		for _, l := range s.due.lanes.byID {
			if l != nil && l.indexedFrom > popped && l.mayHaveIndexed(s.now+limit.Milliseconds()) {
				limit = min(limit, untilPop(l.indexedFrom))
			}
		}
	}
	if due, ok := s.index.PausedDue(); ok && due > popped {
		limit = min(limit, untilPop(due))
	} else if at := s.pauses.nextPop; ok && at > s.due.boot {
		limit = min(limit, at-s.due.boot)
	}
	for _, g := range s.due.tenants {
		limit = g.idle(limit)
	}
	awaitsPauses := s.cfg.Tenants != nil && !s.cfg.Tenants.Limits.KnowsPauses()
	for _, l := range s.due.active {
		if l.tenant != nil {
			continue
		}
		if l.state() == admission.Paced || awaitsPauses {
			limit = min(limit, admission.Tick)
		}
		if at := l.Limit.Again(); at > s.due.boot {
			limit = min(limit, at-s.due.boot)
		}
	}
	return limit
}

// Announce calls expect for each target whose first record is due soon, so that its metadata can be fetched in advance.
func (s *Store) Announce(expect func(target string)) {
	if len(s.due.lanes.byID) > maxAnnounceLanes {
		return
	}
	s.findSoonest()
	for _, l := range s.due.lanes.byID {
		if l == nil || l.DLQ || l.soonest > s.now+announceAhead.Milliseconds() {
			continue
		}
		if l.soonest > s.now {
			expect(l.Target)
		}
		l.soonest = math.MaxInt64
		l.announcedAt = s.now
	}
}

// findSoonest samples the next due records, once a second, for lanes that were last announced for an earlier record long ago.
func (s *Store) findSoonest() {
	const again, sampled = time.Minute, 64
	if s.due.boot < s.announceAt {
		return
	}
	s.announceAt = s.due.boot + time.Second
	from := s.now - s.now%1000 + 1000
	s.index.Sample(bucket.Sampler{From: from, To: from + announceAhead.Milliseconds(), Limit: sampled, Record: func(e bucket.Entry, _ int) {
		if l := s.Lane(e.Lane); l.announcedAt != 0 && s.now-l.announcedAt > again.Milliseconds() {
			l.soonest = min(l.soonest, e.Due)
		}
	}})
}

// Outlook returns the targets that have due records, and the next time at which a record may be sent, in epoch ms. overdue is
// true if due records are still in the index, which hides the next time.
func (s *Store) Outlook() (waits []figures.Wait, next int64, overdue bool) {
	pausedDue, anyPaused := s.index.PausedDue()
	pausedOverdue := anyPaused && pausedDue <= s.now
	for _, l := range s.due.lanes.byID {
		if l != nil && l.tenant == nil && (l.due > 0 || l.paused && pausedOverdue) {
			waits = append(waits, figures.Wait{Subject: l.Target, Reason: l.waitReason()})
		}
	}
	for _, g := range s.due.tenants {
		if g.waiting+g.inFlight > 0 {
			waits = append(waits, figures.Wait{Subject: g.home.Target, Reason: g.waitReason()})
		}
	}
	if len(s.awaitingDLQ.keys) > 0 {
		waits = append(waits, figures.Wait{Subject: s.cfg.DLQ, Reason: figures.WaitBusy})
	}
	next = figures.NothingDue
	if anyPaused && !pausedOverdue {
		next = s.roundUp(pausedDue)
	}
	if due, ok := s.index.NextDue(); ok {
		overdue = due <= s.roundDown(s.now)
		if !overdue {
			next = min(next, s.roundUp(due))
		}
	}
	return waits, next, overdue
}

func (s *Store) roundUp(ms int64) int64 { return s.roundDown(ms-1) + max(s.cfg.Precision, 1) }

func (l *Lane) waitReason() figures.WaitReason {
	switch {
	case l.inFlight > 0:
		return figures.WaitBusy
	case l.Paused != nil && l.Paused():
		return figures.WaitPaused
	case l.paused: // The target was just resumed.
		return figures.WaitBusy
	case l.Limit.Withholding():
		return figures.WaitRateLimit
	case l.admissionState() != admission.Unlimited:
		return figures.WaitBreaker
	}
	return figures.WaitBusy
}

const (
	ageBits      = 6 // the ages in one ageClass differ by at most 1/32
	ageClassSize = 64
)

// oldestDue finds the earliest due time in a queue that is not sorted by it. The result stays that of a record that has left the
// queue while others of about the same age are in it. The zero value is empty.
type oldestDue map[int64]ageClass

type ageClass struct {
	records int
	due     int64
}

// classOf rounds an age in ms down to its first ageBits.
func classOf(age int64) int64 {
	shift := max(bits.Len64(uint64(age))-ageBits, 0)
	return age >> shift << shift
}

func (o *oldestDue) add(due, age int64) {
	if *o == nil {
		*o = oldestDue{}
	}
	class := classOf(age)
	c := (*o)[class]
	if c.records == 0 || due < c.due {
		c.due = due
	}
	c.records++
	(*o)[class] = c
}

func (o *oldestDue) remove(age int64) {
	class := classOf(age)
	c := (*o)[class]
	c.records--
	if c.records > 0 {
		(*o)[class] = c
		return
	}
	delete(*o, class)
	if len(*o) == 0 {
		*o = nil
	}
}

// due returns math.MaxInt64 if there are no records.
func (o *oldestDue) due() int64 {
	oldest := int64(math.MaxInt64)
	for _, c := range *o {
		oldest = min(oldest, c.due)
	}
	return oldest
}

func (o *oldestDue) bytes() int64 { return int64(len(*o)) * ageClassSize }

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
	for _, g := range s.due.tenants {
		waiting[listed(g.home.id)] += g.closed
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

// These are the costs of checking whether a record is cancelled, relative to the cost of counting a record. The check costs more in
// a sample of a large index, because of CPU cache misses.
const (
	checkCost        = 4
	sampledCheckCost = 16
)

// checkLimit returns the most records that a forecast may check for being cancelled, if there are n to check. The checks must
// take no longer than merely counting would take for the number of records given as limit.
func checkLimit(n, limit int) int {
	if n*checkCost <= limit {
		return limit
	}
	return max(limit/sampledCheckCost, 1)
}

func (s forecaster) sampleCancelled(from, to int64, limit int, found func(e bucket.Entry, weight int)) (exact bool) {
	return s.index.Sample(bucket.Sampler{From: from, To: to, Limit: limit, Record: func(e bucket.Entry, weight int) {
		if !s.offsets.IsPending(e.Offset) {
			found(e, weight)
		}
	}})
}

// cancellations counts the cancelled records that are still in memory, so that a forecast can subtract them. In the counts by lane,
// the last element sums up the lanes that the forecast does not list.
type cancellations struct {
	indexed, due         int   // cancelled entries in the index, and in the queues of due records
	byHour               []int // cancelled entries found in the index, by the hour in which they are due
	indexedBy, dueBy     []int // cancelled entries found in the index and in the queues, by lane
	indexExact, dueExact bool
}

func listed(lane uint32) int { return int(min(lane, figures.MaxTargets)) }

func (s forecaster) findCancelled(hours hourCells, limit int) cancellations {
	lanes := min(len(s.due.lanes.byID), figures.MaxTargets) + 1
	c := cancellations{
		byHour: make([]int, len(hours.counts)), indexedBy: make([]int, lanes), dueBy: make([]int, lanes),
		indexExact: true, dueExact: true,
	}
	total := s.cancelledEntries()
	if total <= 0 {
		return c
	}
	read := 0
	for lane, offset := range s.waiting {
		c.dueExact = read*checkCost < limit
		if !c.dueExact {
			break
		}
		read++
		if !s.offsets.IsPending(offset) {
			c.dueBy[listed(lane)]++
			c.due++
		}
	}
	if c.due == total {
		c.dueExact = true
		return c
	}
	c.indexExact = s.sampleCancelled(math.MinInt64, math.MaxInt64, checkLimit(s.index.Len(), limit), func(e bucket.Entry, weight int) {
		c.byHour[hours.cell(e.Due)] += weight
		c.indexedBy[listed(e.Lane)] += weight
		c.indexed += weight
	})
	if !c.indexExact {
		unread := s.entries - s.index.Len() - read
		c.indexed = min(max(c.indexed, total-c.due-unread), total-c.due)
	}
	if !c.dueExact {
		c.due = total - c.indexed
	}
	return c
}

// waiting yields the lane and offset of each due record that waits in a queue: it has left the index, but is not in flight.
func (s forecaster) waiting(yield func(lane uint32, offset int64) bool) {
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
	for home, k := range s.due.closedKeys {
		if !yield(home.id, k.Offset) {
			return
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

const (
	msPerHour = 3_600_000
	hourBytes = 40 // the size of a map element just after the map has grown
)

// hourCounts counts the entries of the index by the hour in which they are due. Counting them
// on request would mean reading the whole index. The zero value is empty.
type hourCounts struct {
	byHour map[int64]int // by hours since the epoch; hours without records have no entry
	peak   int           // the most entries that byHour has had

	// unsaved is a count not yet added to byHour[hour]. It saves a map update for consecutive records due in the same hour.
	hour    int64
	unsaved int
}

// add adds n to the count for a due time's hour. Times before 1970 round up an hour, which is harmless: they are overdue.
func (h *hourCounts) add(due int64, n int) {
	if hour := due / msPerHour; hour != h.hour {
		h.save()
		h.hour = hour
	}
	h.unsaved += n
}

func (h *hourCounts) save() {
	switch {
	case h.unsaved == 0:
		return
	case h.unsaved > 0:
		if h.byHour == nil {
			h.byHour = map[int64]int{}
		}
		h.byHour[h.hour] += h.unsaved
		h.peak = max(h.peak, len(h.byHour))
	case h.byHour[h.hour]+h.unsaved > 0:
		h.byHour[h.hour] += h.unsaved
	default:
		delete(h.byHour, h.hour)
		h.byHour = shrunk(h.byHour, &h.peak)
	}
	h.unsaved = 0
}

func (h *hourCounts) counts() map[int64]int {
	h.save()
	return h.byHour
}

func (h *hourCounts) bytes() int64 { return int64(h.peak) * hourBytes }
