package offset

import (
	"cmp"
	"math"
	"slices"
)

// minGain is the fewest pending offsets for which a commit gives a lagging lane its own due-time cutoff instead of listing them.
// A cutoff takes about as many bytes as eight offsets that are far apart.
const minGain = 8

// laneGain is a lane whose sending lags behind the other lanes. A commit can avoid listing its pending records by giving the
// lane its own horizon, the due time up to which its records count as done.
type laneGain struct {
	lane *lane
	gain int // how many fewer offsets a commit must list if the lane gets its own due-time cutoff
}

// Exceptions counts the records that Encode would now have to list by offset, because they were not completed in due order. The
// call's cost grows with the number of lanes.
func (t *Tracker) Exceptions() int {
	_, n := t.predictionEncoder.lagging(t.prediction.done)
	return n + t.prediction.early.len()
}

// Smallest returns the completed set in the form that needs the least commit metadata. Unlike Snapshot, use it only if the
// partition will be read again from the watermark, not from a lower offset.
func (t *Tracker) Smallest() *Set { return t.predictionEncoder.shrink(t.Snapshot()) }

func (enc *predictionEncoder) snapshot() *Set {
	s := enc.set(enc.prediction.done)
	s.completedEnd = enc.prediction.completedEnd
	start := enc.start
	if h := enc.hold(); h != nil && h.Due == Everything {
		start = min(start, h.Below) // After the operator's decision about the held records, the log is read again from there.
	}
	if start < enc.low {
		s.segments = append(s.segments, segment{from: start, to: enc.low, horizon: noKey, whole: true})
	}
	return s
}

func (enc *predictionEncoder) memory() *Set {
	s := enc.set(enc.prediction.done)
	if enc.start < enc.low {
		s.segments = append(s.segments, segment{from: enc.start, to: enc.low, horizon: enc.prediction.done, lanes: enc.rules.markRereads(nil, enc.start)})
	}
	return s
}

// shrink replaces the segments of the snapshot s by those of besideRestored, if they encode shorter.
func (enc *predictionEncoder) shrink(s *Set) *Set {
	size := func(s Set) int {
		if metadata, fits := enc.encodeUncut(&s, maxMetadata); fits {
			return len(metadata)
		}
		return math.MaxInt
	}
	if other := enc.besideRestored(); other != nil && size(*other) < size(*enc.set(enc.prediction.done)) {
		s.segments = other.segments
	}
	return s
}

// set returns a Set of the completed records above the watermark. It leaves out those that come after horizon in due order.
func (enc *predictionEncoder) set(horizon Key) *Set {
	s := enc.header()
	cur := enc.current(horizon)
	if cur.worthStoring() {
		s.segments = append(s.segments, cur)
	}
	s.segments = append(s.segments, enc.restored.unread...)
	return s
}

// current returns a segment (an offset range of a commit) that says which of the records read so far are done. Completed records
// that come after horizon in due order are left out.
func (enc *predictionEncoder) current(horizon Key) segment {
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
		// The lane's records count as done up to a cutoff in due order. Move that cutoff to just before the lane's first pending
		// record, which changes no record's state and encodes shorter.
		h := laneHorizon{id: g.lane.id, done: later(g.lane.done, g.lane.keys.min().before())}
		if isolated {
			// A failing partition of this target may have pending records after the commit's general cutoff (seg.horizon), and
			// the commit does not list those. They would count as done if the target's own cutoff were later, so cap it.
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
		_, hasOwnHorizon := slices.BinarySearchFunc(gains, id, func(g laneGain, id uint64) int {
			return cmp.Compare(g.lane.id, id)
		})
		if !hasOwnHorizon {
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
	enc.readings.ambiguous.listIn(&seg)
	return seg
}

// lagging returns the lanes that are far behind horizon, the commit's general due-time cutoff. Each of these lanes gets an
// earlier cutoff of its own. The second result counts the records that are pending although they lie before their lane's cutoff.
// The commit must list those by offset.
func (enc *predictionEncoder) lagging(horizon Key) ([]laneGain, int) {
	var gains []laneGain
	exceptions := 0
	for _, l := range enc.prediction.open.lanes {
		below := l.keys.len() - l.keys.countAfter(horizon)
		exceptions += below
		if below < minGain || !l.mayHaveHorizon(enc.format) {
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

// mayHaveHorizon reports whether a commit in the format f can store a due-time cutoff for the lane.
func (l *lane) mayHaveHorizon(f Format) bool {
	if l.id == refusedLane {
		return false
	}
	needsDS2 := l.part != nil && l.part.needsDS2()
	return f != DS1 || !needsDS2
}

// largestGains chooses which lagging lanes get their own due-time cutoff in a commit. It takes as many as the metadata format
// allows, and prefers those that save listing the most offsets.
func (enc *predictionEncoder) largestGains(gains []laneGain) []laneGain {
	slices.SortFunc(gains, func(a, b laneGain) int {
		return cmp.Or(cmp.Compare(b.gain, a.gain), cmp.Compare(a.lane.id, b.lane.id))
	})
	lanes := enc.laneLimit - 1 - enc.rules.marks(enc.low) // Keep one entry free for the lane of held records.
	parts := maxParts
	return slices.DeleteFunc(gains, func(g laneGain) bool {
		left := &lanes
		if g.lane.part != nil {
			left = &parts
		}
		*left--
		return *left < 0
	})
}

// besideRestored returns the completed set in a form that can be shorter while the partition is being read again after a
// restart. It returns nil if the commit that was restored at the restart cannot be reused.
//
// This form repeats the restored commit unchanged, and describes separately what this tracker has completed. The usual form
// (enc.set) merges the two. It then has each lagging lane twice, and lists every pending record that is due between the
// restored cutoff and the new one. If nothing was completed since the last commit, that one is repeated instead.
func (enc *predictionEncoder) besideRestored() *Set {
	original := enc.restored.reusable(enc.low)
	if len(original) == 0 {
		return nil
	}
	if s := enc.asCommitted(); s != nil {
		return s
	}
	s := enc.set(enc.prediction.own.done)
	s.segments = segmentsBelow(s.segments[:len(s.segments)-len(enc.restored.unread)], enc.prediction.own.end)
	for _, seg := range original {
		seg.trim(enc.low)
		s.segments = append(s.segments, seg)
	}
	return s
}
