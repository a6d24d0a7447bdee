package offset

import "fmt"

// layout records the size and the encodings of one offset range in a decoded commit, for Inspect.
type layout struct {
	bytes         int
	pending, done [blockKinds]int // the number of encoded blocks of each kind, in the lists of pending and of done offsets
}

// Info is decoded commit metadata, for display.
type Info struct {
	Version        int
	TopicID        TopicID
	Offset         int64
	Nonce          uint64
	Fingerprint    uint64
	Segments       []SegmentInfo
	Hold           *Hold // nil if no record is held
	Floor          int64 // the offset after the last control record; see Set.Floor
	Skippable      int64 // offsets above Offset that a rebuild need not read
	Reached        int64 // how far the commit's writer had read; see Set.Reached
	Judged         int64 // the offset after the last copy with a verdict, or 0
	RejectedCopies int64 // the number of rejected copies above Offset
	Characters     int
	Bytes          int // the metadata's size before base64 encoding
	// Progress is nil unless the commit has exact progress. If it is set, Segments and Skippable matter only to older releases.
	Progress *ProgressInfo
}

// ProgressInfo describes exact progress.
type ProgressInfo struct {
	Position int64   // each offset below it is known to be pending or completed
	Records  int     // the number of records in the progress topic; 0 if the commit needs none
	Last     Address // the address of the last progress record
	Horizon  *Key    // the latest record that has fallen due; nil: none
	// RollbackHolds is true if a release without exact progress would hold the overdue records.
	RollbackHolds bool
}

// SegmentInfo describes one range of offsets. A record in it is done if it is at or before the horizon, unless
// it is listed as an exception.
type SegmentInfo struct {
	From, To int64 // To is exclusive
	// Horizon is nil if only the listed exceptions are done.
	Horizon *Key
	// Lanes are the targets that lag behind, with their own horizons.
	Lanes []LaneInfo
	// Pending and Done count the records that are listed as pending or done, whatever the horizon says.
	Pending, Done int64
	// Kinds tells how the exceptions are stored, as the number of blocks in each encoding, such as "runs 1, bitset 2".
	Kinds string
	Stale bool // the range was committed under other rules, and copied into this commit during a rebuild
	Whole bool // every record in the range is done
	Bytes int
}

// LaneInfo is the horizon of one target's lane. Lane is the result of LaneOf.
type LaneInfo struct {
	Lane    uint64
	Horizon Key
}

// Inspect decodes commit metadata for display, without checking its topic and offset. It returns the errors of
// Decode, except ErrOtherTopic and ErrOtherOffset.
func Inspect(metadata string) (Info, error) {
	s, layouts, err := parse(metadata)
	if err != nil {
		return Info{}, err
	}
	info := Info{
		Version: Version(metadata), TopicID: s.TopicID, Offset: s.Offset, Nonce: s.Nonce, Fingerprint: s.Fingerprint, Hold: s.Hold, Floor: s.Floor,
		Judged: s.Judged(), RejectedCopies: length(clip(s.copies.rejected, s.Offset, maxOffset)),
		Skippable: length(s.skips), Reached: s.Reached(), Characters: len(metadata), Bytes: encoding.DecodedLen(len(metadata) - len(prefix)),
	}
	if x := s.exact; x != nil {
		info.Progress = &ProgressInfo{Position: x.end, Records: x.chain.records, Last: x.last.Address, RollbackHolds: x.rollbackHold != nil || s.listing.partial}
		if x.lastDue != noKey {
			info.Progress.Horizon = new(x.lastDue)
		}
	}
	for i := range s.segments {
		info.Segments = append(info.Segments, s.segments[i].info(layouts[i]))
	}
	return info, nil
}

func (s *segment) info(lay layout) SegmentInfo {
	info := SegmentInfo{
		From: s.from, To: s.to,
		Pending: count(s.pending, s.to), Done: count(s.done, s.to),
		Stale: s.stale, Whole: s.whole, Bytes: lay.bytes,
	}
	if s.horizon != noKey {
		h := s.horizon
		info.Horizon = &h
	}
	for _, l := range s.horizons() {
		info.Lanes = append(info.Lanes, LaneInfo{Lane: l.id, Horizon: l.done})
	}
	for k := range blockKinds {
		if n := lay.pending[k] + lay.done[k]; n > 0 {
			if info.Kinds != "" {
				info.Kinds += ", "
			}
			info.Kinds += fmt.Sprintf("%s %d", k, n)
		}
	}
	return info
}
