package pendingstore

import (
	"math"
	"slices"
	"time"

	"delay-scheduler/bucket"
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
		if s.Lane(at.lane).limited() {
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
	for _, l := range s.due.active {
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
	}
	if due, ok := s.index.PausedDue(); ok && due > popped {
		limit = min(limit, untilPop(due))
	} else if at := s.pauses.nextPop; ok && at > s.due.boot {
		limit = min(limit, at-s.due.boot)
	}
	for _, l := range s.due.active {
		if l.state() == admission.Paced {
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
	for _, l := range s.due.lanes.byID {
		if l == nil || l.DLQ || l.soonest > s.now+announceAhead.Milliseconds() {
			continue
		}
		if l.soonest > s.now {
			expect(l.Target)
		}
		l.soonest = math.MaxInt64
	}
}
