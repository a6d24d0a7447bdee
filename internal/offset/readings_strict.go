package offset

import "slices"

// With integers: auto, a delay whose byte order is ambiguous is refused. Release 1.0.0 and integers: big-endian accept it. Each
// must find the other's decisions in the commit:
//
//   - What they have accepted stays pending, because refusals begin only at an offset that commits store. They store none, so
//     after their commit that offset is the log's end.
//   - What was refused here stays complete, because commits say that it was completed before its due time.

// maxAmbiguousRuns limits the ranges of refused records that a predicted commit lists. They must not crowd out the exceptions,
// which prevent duplicates at every restart. A record beyond the limit is sent as well if its next reader accepts it.
const maxAmbiguousRuns = 64

// strictness says from which offset ambiguous delays are refused. The zero value does not say.
type strictness struct {
	known bool
	from  int64
}

// StrictFrom returns the offset from which an ambiguous delay is refused. A copy counts with its first offset.
func (r Readings) StrictFrom() int64 { return r.strict.from }

// WithStrictFrom returns r with the offset from which an ambiguous delay is refused, unless r has one.
func (r Readings) WithStrictFrom(offset int64) Readings {
	if !r.strict.known {
		r.strict = strictness{known: true, from: offset}
	}
	return r
}

// BeginStrict sets the offset from which an ambiguous delay is refused, unless the restored commit or an earlier call has. It is
// never below what that commit's writer had read. BeginStrict reports whether there is something new to commit.
func (t *Tracker) BeginStrict(offset int64) (begun bool) {
	r := &t.readings
	begun = !r.strict.known
	r.Readings = r.WithStrictFrom(max(offset, r.reached))
	return begun
}

// EndStrict makes commits say that their writer accepts every ambiguous delay.
func (t *Tracker) EndStrict() { t.readings.strict = strictness{} }

// MarkAmbiguous notes that a record is refused for its ambiguous delay. Call it before passing the record to Read.
func (t *Tracker) MarkAmbiguous(offset int64) {
	t.exact.markUnpredicted(offset)
	if t.prediction.enabled {
		t.readings.ambiguous.add(offset, t.low)
	}
}

// ambiguousRecords holds the records that a predicting tracker has refused for an ambiguous delay.
type ambiguousRecords struct {
	runs []span // ascending; at most maxAmbiguousRuns
	end  int64  // the offset after the last record, even if runs lacks it
}

func (a *ambiguousRecords) add(offset, low int64) {
	if offset < a.end {
		return
	}
	a.end = offset + 1
	a.runs = slices.DeleteFunc(a.runs, func(run span) bool { return run.to <= low })
	switch n := len(a.runs); {
	case n > 0 && a.runs[n-1].to == offset:
		a.runs[n-1].to++
	case n < maxAmbiguousRuns:
		a.runs = append(a.runs, span{offset, offset + 1})
	}
}

// listIn adds to seg.done the records that seg counts as complete only because they are refused.
func (a *ambiguousRecords) listIn(seg *segment) {
	if a.end <= seg.from || seg.horizon == noKey {
		return
	}
	to := seg.to
	if seg.horizon.Due == Refused {
		to = min(to, seg.horizon.Offset+1)
	}
	seg.done = union(seg.done, subtract(clip(a.runs, seg.from, to), seg.pending))
}
