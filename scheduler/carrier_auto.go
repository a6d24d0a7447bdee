package scheduler

import (
	"math"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/decide"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// autoCarry chooses what a source with Source.CarryAuto copies: records that have reached half of the retention, and either are due
// after decide.LongestUncarried or are overdue and still wait. It looks at the store at intervals, and never at the log. So a record
// that it has passed over is chosen later if it does not leave. A nil autoCarry chooses every record. Times are in ms.
type autoCarry struct {
	ages      recordAges
	retention int64

	// An overdue record still waits if it was both read and due a carryGap ago. A restart's backlog and records with old timestamps
	// get that long to leave. settled is the reading position of at least that long ago; noted, from notedAt, replaces it next.
	settled, noted, notedAt int64
}

// selection is the part of the pending records that one round may copy. A nil selection has them all.
type selection struct {
	spans []offsetSpan // only these offsets are read; ascending

	longest  int64 // a record with a longer delay is copied
	waitedBy int64 // so is one that was due by this time,
	settled  int64 // and has a lower offset than this
}

type offsetSpan struct{ from, to int64 }

// add notes a record that is pending or held. due is 0 unless the record waits for its due time.
func (a *autoCarry) add(rec *delay.Record, due int64) {
	if a != nil {
		a.ages.add(rec.Offset, rec.Timestamp, due-rec.Timestamp)
	}
}

func (a *autoCarry) setRetention(retention int64) {
	if a != nil {
		a.retention = retention
		a.ages.width = retention / spansPerRetention
	}
}

// reset forgets all records, because the partition is read again.
func (a *autoCarry) reset() {
	if a != nil {
		retention := a.retention
		*a = autoCarry{}
		a.setRetention(retention)
	}
}

// isLate reports whether the oldest pending record should have left or been copied by now.
func (a *autoCarry) isLate(offsets *offset.Tracker, now int64) bool {
	i := a.ages.find(offsets.Low())
	if a.retention == 0 || offsets.Pending() == 0 || i < 0 {
		return false
	}
	return a.spanIsLate(&a.ages.spans[i], now)
}

func (a *autoCarry) spanIsLate(s *ageSpan, now int64) bool {
	written := min(s.newest, s.oldest+a.retention/spansPerRetention)
	return now-written > decide.LongestUncarried(a.retention)
}

// hidesOldRecords reports whether the records after a halted reader may have only a quarter of the retention left. Nothing is known
// of their due times, and only copies of the records before them make room to read them.
func (a *autoCarry) hidesOldRecords(now int64) bool {
	n := len(a.ages.spans)
	return n > 0 && now-a.ages.spans[n-1].newest >= a.retention/4*3
}

// choose returns the records to copy now, and when to look again.
func (a *autoCarry) choose(store *pendingstore.Store, inFlight []int64, now int64) (_ *selection, againAt int64) {
	offsets := store.Offsets()
	gap := carryGap(a.retention)
	if now-a.notedAt >= gap || now < a.notedAt {
		a.settled = a.noted
		a.noted = offsets.Next()
		a.notedAt = now
	}
	a.ages.dropBelow(offsets.Low())
	sel := &selection{longest: decide.LongestUncarried(a.retention), waitedBy: now - gap, settled: a.settled}
	againAt = now + max(gap, a.retention/spansPerRetention)

	old := a.oldSpans(offsets, now)
	if len(old) == 0 {
		return sel, againAt
	}
	chosen := make([]bool, len(a.ages.spans))
	a.chooseLong(store, old, chosen)
	a.chooseWaiting(store, old, sel, chosen)
	a.chooseInFlight(offsets, inFlight, chosen)
	for _, i := range old {
		s := &a.ages.spans[i]
		end := a.ages.end(i, offsets.Next())
		if chosen[i] || s.from < a.settled && a.spanIsLate(s, now) {
			sel.spans = append(sel.spans, offsetSpan{s.from, end})
		}
		if end > a.settled {
			againAt = now + gap
		}
	}
	return sel, againAt
}

// oldSpans returns the indexes of the spans that have a pending record, and have reached half of the retention.
func (a *autoCarry) oldSpans(offsets *offset.Tracker, now int64) (old []int) {
	for i, s := range a.ages.spans {
		if now-s.oldest < a.retention/2 {
			continue
		}
		for range offsets.PendingIn(s.from, a.ages.end(i, offsets.Next())) {
			old = append(old, i)
			break
		}
	}
	return old
}

// chooseLong chooses the spans with a record that is due too late. Where the longest delay has ended, it searches the index for
// another. That can miss a record within a span's width of the limit, which is copied once its span is late.
func (a *autoCarry) chooseLong(store *pendingstore.Store, old []int, chosen []bool) {
	limit := decide.LongestUncarried(a.retention)
	searched := make([]bool, len(chosen))
	first := int64(math.MaxInt64)
	var last int64
	for _, i := range old {
		s := &a.ages.spans[i]
		tooWide := s.newest-s.oldest > 2*a.retention/spansPerRetention // As after the retention was lowered.
		switch {
		case s.longest <= limit:
		case tooWide, s.longestAt >= 0 && store.Offsets().IsPending(s.longestAt):
			chosen[i] = true
		default:
			searched[i] = true
			first = min(first, s.newest+limit)
			last = max(last, s.newest+min(s.longest, latestTimestamp))
			s.longest = limit
			s.longestAt = -1
		}
	}
	if first > last {
		return
	}
	store.SampleDue(first, last, math.MaxInt32, func(k bucket.Key) {
		i := a.ages.find(k.Offset)
		if i < 0 || !searched[i] {
			return
		}
		s := &a.ages.spans[i]
		if k.Due-s.oldest > s.longest && k.Due-s.newest > limit {
			s.longest = k.Due - s.oldest
			s.longestAt = k.Offset
			chosen[i] = true
		}
	})
}

// chooseWaiting chooses the spans with a record that waits for its target, the DLQ or an operator.
func (a *autoCarry) chooseWaiting(store *pendingstore.Store, old []int, sel *selection, chosen []bool) {
	offsets := store.Offsets()
	below := min(sel.settled, a.ages.end(old[len(old)-1], offsets.Next()))
	choose := func(at int64) {
		if at >= below {
			return
		}
		if i := a.ages.find(at); i >= 0 {
			chosen[i] = true
		}
	}
	store.EachWaiting(sel.waitedBy, choose)
	if offsets.Kept() == 0 {
		return
	}
	for at := range offsets.PendingIn(offsets.Low(), below) {
		if offsets.IsKept(at) {
			choose(at)
		}
	}
}

// chooseInFlight chooses the spans with a record that was in flight at the last look, and is still pending.
func (a *autoCarry) chooseInFlight(offsets *offset.Tracker, inFlight []int64, chosen []bool) {
	for i := range a.ages.spans {
		s := &a.ages.spans[i]
		chosen[i] = chosen[i] || s.inFlight >= 0 && offsets.IsPending(s.inFlight)
		s.inFlight = -1
	}
	for _, at := range inFlight {
		if i := a.ages.find(at); i >= 0 && a.ages.spans[i].inFlight < 0 {
			a.ages.spans[i].inFlight = at
		}
	}
}

// within returns the selected parts of the offsets [from, to).
func (s *selection) within(from, to int64) []offsetSpan {
	if s == nil {
		return []offsetSpan{{from, to}}
	}
	var parts []offsetSpan
	for _, sp := range s.spans {
		if part := (offsetSpan{max(sp.from, from), min(sp.to, to)}); part.from < part.to {
			parts = append(parts, part)
		}
	}
	return parts
}

// has reports whether a pending record that is not held is to be copied.
func (s *selection) has(rec *delay.Record, req *delay.Request, ref *delay.Refusal) bool {
	switch {
	case s == nil:
		return true
	case ref != nil || req.Due <= s.waitedBy:
		return rec.Offset < s.settled
	}
	return req.Due-rec.Timestamp > s.longest
}
