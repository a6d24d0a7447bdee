package offset

import (
	"slices"
	"strings"
)

// Format is the newest format of commit metadata that Encode may write. Encode uses the oldest, DS1, whenever that suffices.
type Format uint8

// The formats of commit metadata.
const (
	// DS1 is the oldest format. It stores nothing about cancels by offset: neither their results nor how far a restart
	// must read to see them (Set.Floor).
	DS1 Format = iota
	// DS2 adds cancels by offset (their results and Set.Floor) and partitioner ids. It also allows format ds3, which stores which
	// copies of pending records were accepted.
	DS2
	// DS2AllLanes is like DS2, but a commit may hold a separate due-time cutoff for any number of lagging lanes.
	// Only the size of the metadata limits their number.
	DS2AllLanes
)

// charactersPerLane is how many characters of commit metadata are budgeted for each lagging lane. Half are for the lane's
// due-time cutoff, and half for the offsets of its records that are still pending.
const charactersPerLane = 42

// Version returns the format version of commit metadata, or 0 if its prefix is unknown.
func Version(metadata string) int {
	switch {
	case strings.HasPrefix(metadata, prefix):
		return 1
	case strings.HasPrefix(metadata, prefix2):
		return 2
	case strings.HasPrefix(metadata, prefix3):
		return 3
	}
	return 0
}

func (f Format) lanes(limit int) int {
	if f == DS2AllLanes {
		return max(maxLanes, limit/charactersPerLane)
	}
	return maxLanes
}

// canExpress reports whether the format can store the segments without leaving out completed records.
func (f Format) canExpress(segments []segment) bool { return f != DS1 || !anyNeedsDS2(segments) }

// restrict removes from a newly built set the features that the format cannot express.
func (f Format) restrict(s *Set) *Set {
	if f == DS1 || !s.judgedAll {
		s.dropVerdicts()
	}
	if f != DS1 {
		return s
	}
	s.Floor = 0
	s.receipts = nil
	for i := range s.segments {
		// Format ds1 limits how many lanes can have their own due-time cutoff. Above that limit, give all lanes the earliest
		// cutoff, so that no pending record counts as done.
		if seg := &s.segments[i]; seg.hasManyLanes() {
			for _, l := range seg.horizons() {
				seg.horizon = earlier(seg.horizon, l.done)
			}
			seg.lanes = seg.lanes[:len(seg.lanes)-len(seg.horizons())]
		}
		s.segments[i].dropPartitioners()
	}
	return s
}

// dropPartitioners converts s to metadata format ds1, which cannot name a partitioner. If any target partition in s.parts needs
// one, it removes all per-partition due-time cutoffs. The other cutoffs then move back to the earliest removed one, so that no
// pending record counts as done.
func (s *segment) dropPartitioners() {
	if !s.namesPartitioners() {
		return
	}
	s.lanes = slices.Clone(s.lanes) // The slice is shared with a restored set, so copy it before writing.
	for _, p := range s.parts {
		s.horizon = earlier(s.horizon, p.done)
		for i := range s.lanes {
			s.lanes[i].done = earlier(s.lanes[i].done, p.done)
		}
	}
	s.parts = nil
}

func (s *segment) hasManyLanes() bool { return len(s.lanes) > maxLanes }

func (s *Set) needsDS2() bool {
	return s.judgedAll || s.Floor > s.Offset || len(s.receipts) > 0 || anyNeedsDS2(s.segments)
}

func anyNeedsDS2(segments []segment) bool {
	return slices.ContainsFunc(segments, func(seg segment) bool { return seg.hasManyLanes() || seg.namesPartitioners() })
}
