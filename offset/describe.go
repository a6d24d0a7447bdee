package offset

import (
	"cmp"
	"math"
	"slices"
)

// minGain is the fewest exceptions that a separate horizon for a lane must save to be worth writing into a
// commit. A horizon takes about as many bytes as eight exceptions that are far apart.
const minGain = 8

// laneGain is a lane that lags behind the horizon shared by all lanes, and so may get its own.
type laneGain struct {
	lane *lane
	gain int // how many fewer records a commit must list if the lane gets its own horizon
}

// Exceptions counts the records that Encode would have to list one by one now. Its time grows with the number of lanes.
func (t *Tracker) Exceptions() int {
	_, n := t.encoder.lagging(t.prediction.done)
	return n + t.prediction.early.len()
}

// Snapshot returns every completion since the tracker's start, without the size limit of commit metadata.
// Unlike a decoded set it also covers offsets below the watermark, because the partition may be read again from there.
func (t *Tracker) Snapshot() *Set { return t.encoder.snapshot() }

// Memory returns the completed set to keep in memory when a partition is revoked before its completions are
// committed. The set also covers offsets below the tracker's watermark, because the group's committed offset may
// be lower. It describes those by due time, so that new records that reuse the offsets after a truncation do not
// count as done. Records that were completed before their due time may be missing from the set.
func (t *Tracker) Memory() *Set { return t.encoder.memory() }

// Smallest is like Snapshot, but picks the form that encodes shortest. Use it only for a rebuild from the watermark.
func (t *Tracker) Smallest() *Set { return t.encoder.smallest() }

func (enc *encoder) snapshot() *Set {
	if enc.exact != nil {
		return enc.exactSnapshot()
	}
	s := enc.set(enc.prediction.done)
	s.completedEnd = enc.prediction.completedEnd
	start := enc.start
	if h := enc.hold(); h != nil && h.Due == Everything {
		start = min(start, h.Below) // After the operator's decision, the log is read again from the held offsets on.
	}
	if start < enc.low {
		s.segments = append(s.segments, segment{from: start, to: enc.low, horizon: noKey, whole: true})
	}
	return s
}

func (enc *encoder) memory() *Set {
	if enc.exact != nil {
		return enc.exactMemory()
	}
	s := enc.set(enc.prediction.done)
	if enc.start < enc.low {
		s.segments = append(s.segments, segment{from: enc.start, to: enc.low, horizon: enc.prediction.done, lanes: enc.rules.markRereads(nil, enc.start)})
	}
	return s
}

func (enc *encoder) smallest() *Set {
	size := func(s Set) int {
		if metadata, fits := enc.encodeUncut(&s, maxMetadata); fits {
			return len(metadata)
		}
		return math.MaxInt
	}
	s := enc.snapshot()
	if other := enc.besideRestored(); other != nil && size(*other) < size(*enc.set(enc.prediction.done)) {
		s.segments = other.segments
	}
	return s
}

// header returns a new Set that has everything except the description of which offsets are completed.
func (enc *encoder) header() *Set {
	s := &Set{TopicID: enc.id, Offset: enc.low, Fingerprint: enc.rules.written(enc.low, enc.restoring()), Nonce: enc.nonce, Hold: enc.hold()}
	s.Floor, s.receipts = enc.cancels.floor, enc.cancels.receipts
	if enc.readings.Known() {
		s.readings, s.listing = enc.readings.Readings, enc.listing()
	}
	s.skips, s.skipsDone = clip(enc.skips.restored, enc.low, maxOffset), later(enc.prediction.done, enc.skips.done)
	s.copies, s.judgedAll = enc.copies.verdictsAt(enc.low), enc.copies.judgedAll(&enc.window)
	return s
}

// set returns a Set of the completed records above the watermark, leaving out those after the given horizon.
func (enc *encoder) set(horizon Key) *Set {
	s := enc.header()
	cur := enc.current(horizon)
	if cur.from < cur.to && (cur.horizon != noKey || len(cur.done) > 0) {
		s.segments = append(s.segments, cur)
	}
	s.segments = append(s.segments, enc.restored.unread...)
	return s
}

// current describes which of the offsets that this tracker has read are done. Completions after the horizon are left out.
func (enc *encoder) current(horizon Key) segment {
	seg := segment{from: enc.low, to: enc.next, horizon: earlier(enc.prediction.done, horizon)}
	if enc.completed() == 0 && !enc.prediction.assuming {
		seg.to = seg.from
		return seg
	}
	gains, _ := enc.lagging(seg.horizon)
	seg.lanes = enc.markerLanes(enc.low)
	isolated := enc.prediction.open.hasOpenPartition()
	offsets := enc.sorter.offsets[:0]
	for _, g := range gains {
		// Move the lane's horizon up to just before its first pending record. That means the same, and encodes shorter.
		h := laneHorizon{id: g.lane.id, done: later(g.lane.done, g.lane.keys.min().before())}
		if isolated {
			// Cap the lane's horizon at seg.horizon, which is as far as the commit lists pending records. A later horizon
			// could also apply to an isolated partition of the topic, and count its unlisted pending records as done.
			h.done = earlier(h.done, seg.horizon)
		}
		if p := g.lane.part; p != nil {
			seg.parts = append(seg.parts, partHorizon{*p, h.done})
		} else {
			seg.lanes = append(seg.lanes, h)
		}
		offsets = g.lane.keys.appendOffsets(offsets, h.done)
	}
	for id, l := range enc.prediction.open.lanes {
		if _, own := slices.BinarySearchFunc(gains, id, func(g laneGain, id uint64) int {
			return cmp.Compare(g.lane.id, id)
		}); !own {
			offsets = l.keys.appendOffsets(offsets, seg.horizon)
		}
	}
	if enc.cancels.any { // A cancelled record stays in its lane until Discard, and must not be listed as pending.
		offsets = slices.DeleteFunc(offsets, func(offset int64) bool { return !enc.pending.has(offset) })
	}
	offsets = enc.holds.appendRefusals(offsets, &enc.pending)
	seg.pending = enc.sorter.spans(offsets)
	offsets = enc.prediction.early.offsets(offsets[:0], enc.low)
	seg.done = enc.sorter.spans(offsets)
	enc.sorter.release(offsets)
	return seg
}

// markerLanes returns up to two dummy lane horizons that serve as flags in a commit. One keeps records under a hold
// pending until the operator decides. The other shows that the log has a reread record at or above the given offset.
func (enc *encoder) markerLanes(from int64) (lanes []laneHorizon) {
	if h := enc.hold(); h != nil && !h.Decided {
		lanes = []laneHorizon{{id: HeldLane, done: noKey}}
	}
	return enc.rules.markRereads(lanes, from)
}

// lagging returns the lanes that are far enough behind to get their own horizon. It also counts the remaining
// exceptions: the pending records at or before their lane's horizon, which a commit must list one by one.
func (enc *encoder) lagging(horizon Key) ([]laneGain, int) {
	var gains []laneGain
	exceptions := 0
	for _, l := range enc.prediction.open.lanes {
		below := l.keys.len() - l.keys.countAfter(horizon)
		exceptions += below
		if below < minGain || l.id == refusedLane || enc.format == DS1 && l.part != nil && l.part.needsDS2() {
			continue
		}
		if gain := below - l.keys.countTo(earlier(l.done, horizon)); gain >= minGain {
			gains = append(gains, laneGain{l, gain})
		}
	}
	lagging := len(gains)
	if lagging >= maxLanes-enc.rules.marks(enc.low) {
		gains = enc.largestGains(gains)
	}
	enc.crowded = len(gains) < lagging
	for _, g := range gains {
		exceptions -= g.gain
	}
	slices.SortFunc(gains, func(a, b laneGain) int { return cmp.Compare(a.lane.id, b.lane.id) })
	return gains, exceptions
}

// largestGains chooses the lanes that get their own horizon: as many as the format allows, preferring those that
// save the most exceptions.
func (enc *encoder) largestGains(gains []laneGain) []laneGain {
	slices.SortFunc(gains, func(a, b laneGain) int {
		return cmp.Or(cmp.Compare(b.gain, a.gain), cmp.Compare(a.lane.id, b.lane.id))
	})
	lanes, parts := enc.laneLimit-1-enc.rules.marks(enc.low), maxParts // One lane horizon is reserved for held records.
	return slices.DeleteFunc(gains, func(g laneGain) bool {
		left := &lanes
		if g.lane.part != nil {
			left = &parts
		}
		*left--
		return *left < 0
	})
}

// besideRestored returns a shorter form of the completed set for commits during a rebuild, or nil if there is none.
// That form repeats the restored commit unchanged, and adds this tracker's completions separately. Combining the two,
// as enc.set does, writes each lagging lane twice and lists every pending record between the old and the new horizon.
func (enc *encoder) besideRestored() *Set {
	original := enc.restored.reusable(enc.low)
	if len(original) == 0 {
		return nil
	}
	s := enc.set(enc.prediction.own.done)
	s.segments = segmentsBelow(s.segments[:len(s.segments)-len(enc.restored.unread)], enc.prediction.own.end)
	for _, seg := range original {
		seg.trim(enc.low)
		s.segments = append(s.segments, seg)
	}
	return s
}
