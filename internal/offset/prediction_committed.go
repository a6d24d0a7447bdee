package offset

import "slices"

// During a rebuild, reading alone makes the completed set longer to describe, until it may no longer fit. But the last commit stays
// true until another record completes, so its segments can be used again.

// storedCommit is a commit of EncodeWhole that Kafka has stored.
type storedCommit struct {
	metadata    string
	completions int64 // how many of the tracker's own completions it describes
}

// OwnCompletions counts the records that Complete has completed.
func (t *Tracker) OwnCompletions() int64 { return t.prediction.own.count }

// Committed tells the tracker that metadata from its EncodeWhole was stored. completions is the value of OwnCompletions at that
// call, plus the number of records that were assumed.
func (t *Tracker) Committed(metadata string, completions int64) {
	t.predictionEncoder.committed = storedCommit{metadata, completions}
}

// forgetOutdatedCommit keeps a later transaction from making the counts agree by chance.
func (enc *predictionEncoder) forgetOutdatedCommit() {
	if enc.committed.completions != enc.prediction.own.count {
		enc.committed = storedCommit{}
	}
}

// asCommitted returns the completed set with the segments of the last commit, or nil if they are outdated.
func (enc *predictionEncoder) asCommitted() *Set {
	if enc.prediction.assuming || enc.committed.completions != enc.prediction.own.count {
		return nil
	}
	last, _, err := parse(enc.committed.metadata)
	if err != nil || slices.ContainsFunc(last.segments, underOtherRules) {
		return nil
	}
	s := enc.header()
	s.segments = slices.DeleteFunc(last.segments, func(seg segment) bool { return seg.to <= enc.low || seg.listsAll() })
	for i := range s.segments {
		s.segments[i].trim(enc.low)
	}
	return s
}
