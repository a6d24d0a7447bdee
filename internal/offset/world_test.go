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
	key     int32  // the hash of the record's key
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

// hash returns the record's key hash under a partitioner.
func (f fact) hash(partitioner uint32) int32 {
	if f.key == NoKey {
		return NoKey
	}
	return f.key / int32(1+4*partitioner)
}

func (f fact) placement(now uint32) Placement {
	return Placement{Partitioner: now, MayTake: func(partitioner uint32, p Part) bool { return p.takes(f.hash(partitioner)) }}
}

// flight is a pending record in the simulated partition.
type flight struct {
	offset int64
	timing
	in uint64 // the lane that the tracker has it in
}

func (f flight) key() Key { return Key{f.due, f.offset} }

// commit is the offset and metadata that the consumer group stores.
type commit struct {
	Encoded
	rules uint64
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
		in, done := w.t.ReadPlaced(offset, v.due, v.lane, f.placement(w.partitioner), v.fromRules)
		if in != v.lane {
			w.stats.Within++
		}
		if done {
			w.stats.Skipped++
			if !w.completed[offset] {
				return fmt.Errorf("LOST: offset %d is said to be done", offset)
			}
			w.done[offset] = true
			continue
		}
		if w.before[offset] {
			return fmt.Errorf("offset %d is sent again, the sets say that it is done", offset)
		}
		w.hold(flight{offset, v, in})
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
	w.t.Due(f.offset, f.due, f.in)
	if part, ok := w.partFor(f); ok {
		w.move(&f, part)
	}
	w.sent = append(w.sent, f)
}

// partFor returns the isolated partition that a record must wait for: one that is failing, or that still has
// waiting records.
func (w *world) partFor(f flight) (Part, bool) {
	key := w.log[f.offset-w.start].hash(w.partitioner)
	if f.due == Refused || f.in != f.lane {
		return Part{}, false
	}
	if part, ok := w.apart[f.lane]; ok && part.takes(key) {
		return part, true
	}
	for _, other := range w.sent {
		if p := w.t.prediction.open.parts[other.in]; p != nil && p.lane == f.lane && p.part.takes(key) {
			return p.part, true
		}
	}
	return Part{}, false
}

func (w *world) move(f *flight, part Part) {
	w.stats.Moved++
	to := w.t.PartBy(f.lane, part, w.partitioner)
	w.t.Move(f.offset, f.due, f.in, to)
	f.in = to
}

// divide makes one partition of a target fail, or lets all partitions recover.
func (w *world) divide() {
	lane := laneNames[w.r.IntN(7)]
	if w.r.IntN(2) == 0 {
		delete(w.apart, lane)
		return
	}
	of := int32(2 + w.r.IntN(3))
	w.apart[lane] = Part{Index: w.r.Int32N(of), Of: of}
	for i := range w.sent {
		if part, ok := w.partFor(w.sent[i]); ok {
			w.move(&w.sent[i], part)
		}
	}
}

// waits reports whether a record's target partition is failing.
func (w *world) waits(f flight) bool {
	part, ok := w.apart[f.lane]
	return ok && f.due != Refused && part.takes(w.log[f.offset-w.start].hash(w.partitioner))
}

func (w *world) fire() {
	for n := w.r.IntN(500); n > 0 && len(w.index) > 0 && w.index[0].due <= w.now; n-- {
		w.send(w.index[0])
		w.index = w.index[1:]
	}
}

func (w *world) acknowledge() {
	kept := w.sent[:0]
	for _, f := range w.sent {
		if w.parked[w.log[f.offset-w.start].target] || w.waits(f) || w.r.Float64() > w.ackOdds {
			kept = append(kept, f)
			continue
		}
		w.complete(f)
	}
	w.sent = kept
	if w.r.IntN(20) == 0 {
		w.parked = map[int]bool{w.r.IntN(7): true}
	}
}

func (w *world) complete(f flight) {
	w.stats.Completions++
	w.completed[f.offset] = true
	w.done[f.offset] = true
	w.t.Complete(f.offset, f.due, f.in)
	w.overtake(f)
}

func (w *world) overtake(f flight) {
	for id, p := range w.t.prediction.open.parts {
		if f.due != Refused && p.lane == f.lane && id != f.in && p.partitioner == w.partitioner && p.part.takes(w.log[f.offset-w.start].hash(w.partitioner)) {
			w.t.Overtaken(f.offset, f.due, id)
		}
	}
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
		w.t.Complete(offset, w.now+w.r.Int64N(1000), uint64(w.r.IntN(3)))
		w.t.Due(offset, w.now+w.r.Int64N(1000), uint64(w.r.IntN(3)))
	}
	if len(w.sent) > 0 {
		f := w.sent[w.r.IntN(len(w.sent))]
		w.t.Due(f.offset, f.due, f.in)
	}
	if !w.t.started {
		return
	}
	w.t.Restore(&Set{TopicID: w.t.encoder.id, segments: []segment{{from: 0, to: 1 << 50, whole: true}}})
}

func (w *world) holds(offset int64) bool {
	same := func(f flight) bool { return f.offset == offset }
	return slices.ContainsFunc(w.index, same) || slices.ContainsFunc(w.sent, same)
}
