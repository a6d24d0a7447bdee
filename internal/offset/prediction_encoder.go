package offset

import (
	"slices"
	"sort"
)

// predictionEncoder turns the prediction into commit metadata. This file chooses an encoding within the size limit of commit
// metadata, and prediction_describe.go builds the completed sets to choose from.
type predictionEncoder struct {
	*encoder

	prediction *prediction
	committed  storedCommit
	listAll    bool // EncodeWhole also lists every run of completed offsets
	laneLimit  int  // how many lanes may have their own due-time cutoff in a commit
	crowded    bool // the last encoding needed a separate due-time cutoff for more than laneLimit lanes
}

// Encode describes the completed records above the watermark in at most limit characters, the broker's limit for commit
// metadata. If they do not fit, it leaves out either the highest offsets or the latest due times, whichever loses fewer records.
// Metadata is empty if not even the header fits.
func (t *Tracker) Encode(limit int) Encoded { return t.predictionEncoder.encode(limit) }

func (enc *predictionEncoder) encode(limit int) Encoded {
	enc.laneLimit = enc.format.lanes(limit)
	s := enc.format.restrict(enc.set(enc.prediction.done))
	if metadata, fits := enc.encodeWithNewSkips(*s, limit); fits {
		return Encoded{Offset: enc.low, Metadata: metadata, Crowded: enc.crowded}
	}
	metadata, cut := s.encode(limit)
	e := Encoded{Offset: enc.low, Metadata: metadata, Dropped: enc.doneFrom(cut)}
	crowded := enc.crowded
	if e.Dropped > 0 && cut < enc.next {
		e = enc.encodeEarlier(limit, e)
	}
	e.Crowded = crowded
	return e
}

// encodeWithNewSkips encodes a commit that also lists new ranges of completed offsets for the next owner to skip. It reports
// whether the commit fits in half of limit. Skipping only saves time, so the other half is kept for listing records that complete
// out of due order, which prevents duplicates.
func (enc *predictionEncoder) encodeWithNewSkips(s Set, limit int) (metadata string, fits bool) {
	restored := s.skips
	s.skips = enc.chooseSkips(restored, limit)
	if slices.Equal(s.skips, restored) {
		return "", false
	}
	metadata, cut := s.encode(limit)
	return metadata, cut >= s.described() && len(metadata) < limit/2
}

func (enc *predictionEncoder) doneFrom(cut int64) int64 {
	n := length(clip(enc.skips.ahead, max(cut, enc.next), maxOffset))
	if from := max(cut, enc.low); from < enc.next {
		n = enc.next - from - enc.pending.countFrom(from)
	}
	for i := range enc.restored.unread {
		s := &enc.restored.unread[i]
		if from := max(cut, s.from, enc.next); from < s.to {
			n += s.to - from - (count(s.pending, s.to) - count(s.pending, from))
		}
	}
	return n
}

// encodeEarlier makes an oversized commit fit by leaving out the completed records with the latest due times. That omits few
// records when one partition of a target hangs. The argument other is the alternative commit, which leaves out the highest
// offsets. The result is whichever of the two omits fewer records, or other if they are equal.
func (enc *predictionEncoder) encodeEarlier(limit int, other Encoded) Encoded {
	n := enc.prediction.history.len()
	if n == 0 {
		return other
	}
	best := other
	fits := func(i int) bool {
		d := enc.prediction.history.at(n - 1 - i)
		metadata, cut := enc.format.restrict(enc.set(d.lastDue)).encode(limit)
		if enc.doneFrom(cut) > 0 {
			return false
		}
		if dropped := enc.prediction.completedAfter(d); dropped < best.Dropped {
			best = Encoded{Offset: enc.low, Metadata: metadata, Dropped: dropped}
		}
		return true
	}
	// An earlier due-time cutoff encodes shorter but omits more completed records, so search for the latest cutoff that fits.
	if fits(n - 1) {
		sort.Search(n-1, fits)
	}
	return best
}

// encodeWhole returns a commit that includes every completed record, and reports whether it fits.
func (enc *predictionEncoder) encodeWhole(limit int) (Encoded, bool) {
	enc.laneLimit = enc.format.lanes(limit)
	s := enc.set(enc.prediction.done)
	if !enc.format.canExpress(s.segments) {
		return Encoded{}, false
	}
	s = enc.format.restrict(s)
	metadata, fits := enc.encodeListed(*s, limit)
	if !fits {
		metadata, fits = enc.encodeWithNewSkips(*s, limit)
	}
	if !fits {
		metadata, fits = enc.encodeUncut(s, limit)
	}
	e := Encoded{Offset: enc.low, Metadata: metadata, Crowded: enc.crowded}
	if fits && len(metadata) <= limit/2 {
		return e, true
	}
	other, otherFits := enc.encodeBesideRestored(limit)
	if !otherFits {
		return e, fits
	}
	if !fits || len(other) < len(metadata) {
		e.Metadata = other
	}
	return e, true
}

func (enc *predictionEncoder) encodeBesideRestored(limit int) (metadata string, fits bool) {
	s := enc.besideRestored()
	if s == nil || !enc.format.canExpress(s.segments) {
		return "", false
	}
	return enc.encodeUncut(enc.format.restrict(s), limit)
}

// encodeAllReadDone is for a commit without room for another segment. If a transaction completes all that was read, the first unread
// segment can list that range in a few bytes.
func (enc *predictionEncoder) encodeAllReadDone(limit int) (Encoded, bool) {
	completesAll := enc.prediction.assuming && enc.prediction.assumedPending == enc.pending.len()
	if !completesAll || !enc.restored.active() {
		return Encoded{}, false
	}
	s := enc.header()
	s.segments = slices.Clone(enc.restored.unread)
	first := &s.segments[0]
	if first.whole || !enc.format.canExpress(s.segments) {
		return Encoded{}, false
	}
	first.pending = clip(first.pending, first.from, first.to)
	if enc.next < first.from {
		first.pending = union([]span{{enc.next, first.from}}, first.pending)
	}
	first.done = union([]span{{enc.low, enc.next}}, clip(first.done, first.from, first.to))
	first.from = enc.low
	metadata, fits := enc.encodeUncut(enc.format.restrict(s), limit)
	return Encoded{Offset: enc.low, Metadata: metadata}, fits
}

func (enc *predictionEncoder) encodeUncut(s *Set, limit int) (metadata string, fits bool) {
	// Offsets above the highest completion are all pending, so the commit need not describe them.
	s.segments = segmentsBelow(s.segments, enc.prediction.completedEnd)
	metadata, cut := s.encode(limit)
	return metadata, metadata != "" && cut >= s.described()
}
