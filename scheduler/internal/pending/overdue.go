package pending

import (
	"slices"

	"delay-scheduler/bucket"
)

// A lane's overdue backlog is its records that were due before the partition was assigned. If their due times are scattered,
// refetching them in due order reads the whole log for each memory-full. So a backlog that does not fit is sent in log order.
// It leaves the index at once, and waits in the lane's evictedQueue. The records keep their due times.

// laneOverdue is a lane's overdue backlog.
type laneOverdue struct {
	before  int64 // Config.AssignedAt; 0 if the lane keeps due order
	records int
	listed  bool // the lane is in overdueLanes
}

func (o *laneOverdue) includes(due int64) bool { return o.before != 0 && due < o.before }

// overdueLanes are the lanes with an overdue backlog that is sent in log order, or may be later.
type overdueLanes []*Lane

// mayUseLogOrder is false where log order saves nothing, or where due order matters: dead letters are in log order already, the
// cache reads by due time, a circuit breaker releases the oldest retries first, and the oldest records expire first.
func (s *Store) mayUseLogOrder(l *Lane) bool {
	needsDueOrder := l.Excuser != nil || s.cfg.LimitsLateness
	savesReads := !l.DLQ && !l.Isolated() && s.cfg.Cache == nil
	return savesReads && !needsDueOrder
}

// countOverdue counts a new record, if it belongs to its lane's overdue backlog.
func (s *Store) countOverdue(l *Lane, due int64, expires bool) {
	if !l.overdue.includes(due) {
		return
	}
	if expires && !l.usesLogOrder() {
		l.keepDueOrder()
		return
	}
	s.scatter.add(due)
	l.overdue.records++
	if !l.overdue.listed {
		l.overdue.listed = true
		s.overdue = append(s.overdue, l)
	}
}

func (all overdueLanes) anyInLogOrder() bool { return slices.ContainsFunc(all, (*Lane).usesLogOrder) }

func (l *Lane) keepDueOrder() { l.overdue = laneOverdue{} }

func (l *Lane) usesLogOrder() bool { return l.order != sendOrder{} }

// sendsInLogOrder reports whether the lane's next evicted records are in log order. It must have some.
func (l *Lane) sendsInLogOrder() bool { return l.order.inLogOrder(l.evicted.keys.first().Due) }

// ChooseOrder switches lanes to log order if their overdue backlogs do not fit in memory. Call it once per loop iteration.
// It switches none before it is known which targets are paused.
func (s *Store) ChooseOrder(pausesKnown bool) {
	var undecided int64
	s.overdue = slices.DeleteFunc(s.overdue, func(l *Lane) bool {
		if !l.usesLogOrder() && l.Paused != nil && l.Paused() { // An operator who pauses a target expects its order to stay.
			l.keepDueOrder()
		}
		if !l.usesLogOrder() {
			undecided += int64(l.overdue.records) * l.recordCost()
		}
		l.overdue.listed = l.overdue.records > 0
		return !l.overdue.listed
	})
	fits := undecided <= s.mem.account.Used()+s.mem.account.Free()
	mayReorder := pausesKnown && !s.offsets.Ordered()
	// If due order is about log order, several lanes read least in the index, from which one pass serves them all.
	savesReads := len(s.overdue) == 1 || s.scatter.scattered()
	if fits || !mayReorder || !savesReads {
		return
	}
	if !s.lacksOverduePayloads() {
		return
	}
	for _, l := range s.overdue {
		if !l.usesLogOrder() {
			s.useLogOrder(l)
		}
	}
}

func (s *Store) lacksOverduePayloads() bool {
	if due, ok := s.index.FarDue(); ok && due < s.cfg.AssignedAt {
		return true
	}
	return slices.ContainsFunc(s.overdue, func(l *Lane) bool { return l.missing > 0 || l.evicted.keys.Len() > 0 })
}

func (s *Store) useLogOrder(l *Lane) {
	l.order = sendOrder{logOrderBefore: l.overdue.before}
	s.due.dropPrefetched(l)
	l.evicted.keys.reorder(l.order)
	slices.SortFunc(l.ready.front, l.order.compare)
	if l.order.inLogOrder(l.returnedUpTo.Due) { // A record that was returned with an earlier due time may have any offset.
		l.returnedUpTo.Offset = s.offsets.Next()
	}
}

// RefetchesInLogOrder reports whether a single lane has evicted records, and sends them in log order. Its passes then read little else.
func (s *Store) RefetchesInLogOrder() bool {
	l := s.due.onlyEvicted()
	return l != nil && l.sendsInLogOrder()
}

// onlyEvicted returns the lane with evicted records, or nil if there is not exactly one.
func (b *backlog) onlyEvicted() (only *Lane) {
	for _, l := range b.active {
		switch {
		case l.evicted.keys.Len() == 0:
		case only != nil:
			return nil
		default:
			only = l
		}
	}
	return only
}

// indexHasLogOrder reports whether the index may have records that their lanes send in log order.
func (s *Store) indexHasLogOrder() bool {
	if !s.overdue.anyInLogOrder() {
		return false
	}
	due, ok := s.index.NextDue()
	return ok && due < s.cfg.AssignedAt
}

// sortPopped puts records from the index into the order of their lanes, which is the cheapest for those to queue.
func (s *Store) sortPopped(popped []bucket.Entry) {
	if !s.overdue.anyInLogOrder() {
		return
	}
	rank := func(e bucket.Entry) bucket.Key { return s.Lane(e.Lane).order.rank(e.Key()) }
	slices.SortFunc(popped, func(a, b bucket.Entry) int { return compareKeys(rank(a), rank(b)) })
}
