package offset

import (
	"fmt"
	"slices"
)

// fact is a record in the log, independent of any rules.
type fact struct {
	exists  bool
	byRules bool   // due and lane come from the rules
	due     int64  // under version 0 of the rules
	target  int    // under version 0 of the rules
	key     int32  // the hash of the record's key; negative: it has none
	listed  uint64 // the record is refused if the rules' version modulo 4 equals this value
}

// timing is a record's due time and lane under one version of the rules.
type timing struct {
	due       int64
	lane      uint64
	fromRules bool
}

var laneNames = func() (lanes [8]uint64) {
	for i := range lanes {
		lanes[i] = LaneOf(fmt.Sprint("target", i))
	}
	return lanes
}()

func (f fact) under(rules uint64) timing {
	if f.listed == rules%4 {
		return timing{due: Refused, lane: laneNames[7], fromRules: true}
	}
	if f.byRules {
		return timing{
			due:  f.due + int64(rules*7919%5000) - 2500,
			lane: laneNames[(f.target+int(rules))%7], fromRules: true,
		}
	}
	return timing{due: f.due, lane: laneNames[f.target]}
}

// goesTo reports whether a partitioner sends the record to a partition.
func (f fact) goesTo(partitioner uint32, p Part) bool {
	return f.key >= 0 && f.key/int32(1+4*partitioner)%p.Of == p.Index
}

func (f fact) placement() Placement { return Placement{MayTake: f.goesTo} }

// flight is a pending record in the simulated partition.
type flight struct {
	offset int64
	timing
}

func (f flight) key() Key { return Key{f.due, f.offset} }

// commit is the offset and metadata that the consumer group stores.
type commit struct {
	Encoded
	known map[int64]bool // the offsets that the owner knew to be done
}

// read reads up to n records.
func (w *world) read(n int) error {
	for range n {
		offset := w.t.Next()
		f := w.fact(offset)
		if !f.exists {
			w.t.Advance(offset + 1)
			continue
		}
		v := f.under(w.rules)
		w.stats.Reads++
		if w.t.ReadPlaced(offset, v.due, v.lane, f.placement(), v.fromRules) {
			w.stats.Skipped++
			if !w.completed[offset] {
				return fmt.Errorf("LOST: offset %d is said to be done", offset)
			}
			w.done[offset] = true
			continue
		}
		if w.before[offset] || w.remembered[offset] {
			return fmt.Errorf("offset %d is sent again, the sets say that it is done", offset)
		}
		w.hold(flight{offset, v})
	}
	return nil
}

// hold queues a record in the simulated index. A refused record may be sent at once instead.
func (w *world) hold(f flight) {
	if f.due == Refused && w.r.IntN(2) == 0 {
		w.send(f)
		return
	}
	i, _ := slices.BinarySearchFunc(w.index, f, func(a, b flight) int { return a.key().Compare(b.key()) })
	w.index = slices.Insert(w.index, i, f)
}

func (w *world) send(f flight) {
	w.t.Due(f.offset, f.due)
	w.sent = append(w.sent, f)
}

func (w *world) fire() {
	for n := w.r.IntN(500); n > 0 && len(w.index) > 0 && w.index[0].due <= w.now; n-- {
		w.send(w.index[0])
		w.index = w.index[1:]
	}
}

// split chooses the sent records that their targets accept.
func (w *world) split() (accepted, rest []flight) {
	for _, f := range w.sent {
		if w.parked[w.log[f.offset-w.start].target] || w.r.Float64() > w.ackOdds {
			rest = append(rest, f)
		} else {
			accepted = append(accepted, f)
		}
	}
	return accepted, rest
}

func (w *world) acknowledge() {
	var batch []flight
	batch, w.sent = w.split()
	for _, f := range batch {
		w.complete(f)
	}
	if w.r.IntN(20) == 0 {
		w.parked = map[int]bool{w.r.IntN(7): true}
	}
}

func (w *world) complete(f flight) {
	w.stats.Completions++
	w.completed[f.offset] = true
	w.done[f.offset] = true
	w.t.Complete(f.offset, f.due)
}

// forward completes some of the oldest pending records before they are due.
func (w *world) forward() {
	for n := w.r.IntN(10); n > 0 && len(w.index) > 0; n-- {
		least := 0
		for i, f := range w.index {
			if f.offset < w.index[least].offset {
				least = i
			}
		}
		f := w.index[least]
		w.index = slices.Delete(w.index, least, least+1)
		w.stats.Early++
		w.complete(f)
	}
}

// mistakes calls the tracker in ways that a correct caller never would.
func (w *world) mistakes() {
	offset := w.start + w.r.Int64N(int64(len(w.log))+10)
	w.t.Advance(min(offset, w.t.Next()))
	if offset < w.t.Next() {
		w.t.Read(offset, w.now, 1, false)
	}
	if offset >= w.t.Next() || !w.holds(offset) {
		w.t.Complete(offset, w.now+w.r.Int64N(1000))
		w.t.Due(offset, w.now+w.r.Int64N(1000))
	}
	if len(w.sent) > 0 {
		f := w.sent[w.r.IntN(len(w.sent))]
		w.t.Due(f.offset, f.due)
	}
	if !w.t.started {
		return
	}
	w.t.Restore(&Set{TopicID: w.t.id, segments: []segment{{from: 0, to: 1 << 50, whole: true}}})
}

func (w *world) holds(offset int64) bool {
	same := func(f flight) bool { return f.offset == offset }
	return slices.ContainsFunc(w.index, same) || slices.ContainsFunc(w.sent, same)
}

// describeByDueTime returns one of the many sets by due time that are true of what the owner has read. It chooses random cutoffs,
// and lists the records for which they are wrong.
func (w *world) describeByDueTime() *Set {
	s := &Set{TopicID: w.id(), Offset: w.t.Low(), Fingerprint: w.rules}
	seg := segment{from: w.t.Low(), to: w.t.Next(), horizon: w.t.lastDue}
	lagging := func() Key { return earlier(seg.horizon, Key{Due: w.now - w.r.Int64N(2000)}) }
	for _, id := range slices.Sorted(slices.Values(laneNames[:w.r.IntN(4)])) {
		seg.lanes = append(seg.lanes, laneHorizon{id, lagging()})
	}
	for range w.r.IntN(3) {
		of := 2 + w.r.Int32N(3)
		seg.parts = append(seg.parts, partHorizon{partOf{laneNames[w.r.IntN(7)], Part{w.r.Int32N(of), of}, w.r.Uint32N(3)}, lagging()})
	}
	if w.r.IntN(3) == 0 {
		s.skips = slices.DeleteFunc(slices.Collect(w.t.pending.gaps(seg.from, seg.to)), func(gap span) bool { return gap.to-gap.from < 10 })
	}
	cutoffs := seg
	for o := seg.from; o < seg.to; o++ {
		f := w.fact(o)
		if !f.exists || contains(s.skips, o) {
			continue
		}
		switch predicted := cutoffs.says(o, f.under(w.rules), f, false); {
		case predicted && w.t.IsPending(o):
			seg.pending = appendOffset(seg.pending, o)
		case !predicted && !w.t.IsPending(o):
			seg.done = appendOffset(seg.done, o)
		}
	}
	if seg.from < seg.to {
		s.segments = []segment{seg}
	}
	return s
}

// says is the model of segment.isDone. changed is true if the record's due time may differ from what the writer computed.
func (s *segment) says(offset int64, v timing, f fact, changed bool) bool {
	switch {
	case offset < s.from || offset >= s.to:
		return false
	case s.whole || contains(s.done, offset):
		return true
	case changed || contains(s.pending, offset):
		return false
	}
	cutoff := s.horizon
	if v.due != Refused && v.lane != refusedLane {
		for _, l := range s.lanes {
			if l.id == v.lane {
				cutoff = l.done
			}
		}
	}
	for _, p := range s.parts {
		if v.due != Refused && p.lane == v.lane && f.goesTo(p.partitioner, p.part) {
			cutoff = earlier(cutoff, p.done)
		}
	}
	return Key{v.due, offset}.Compare(cutoff) <= 0
}
