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
	Floor          int64 // the partition's next owner must read up to this offset before it sends, or it may miss a cancel
	Skippable      int64 // the number of offsets above Offset that a new owner need not read
	Reached        int64 // an offset up to which the committing process had read the partition; see Set.Reached
	Judged         int64 // the offset after the last copy of a pending record that the scheduler accepted or rejected, or 0
	RejectedCopies int64 // the number of rejected copies above Offset
	Characters     int
	Bytes          int // the metadata's size before base64 encoding
	// Progress is nil unless the commit lists completed offsets exactly. If it is set, Segments and Skippable are only the fallback.
	Progress *ProgressInfo
}

// ProgressInfo describes a commit's exact list of completed offsets, part of which may be in the progress topic.
type ProgressInfo struct {
	Position int64   // each offset below it is known to be pending or completed
	Records  int     // the number of records in the progress topic; 0 if the commit needs none
	Last     Address // the address of the last progress record
	Horizon  *Key    // the latest record that has fallen due; nil: none
	// RollbackHolds is true if a reader that cannot load the exact offsets would keep the overdue records back
	// for an operator's decision.
	RollbackHolds bool
	// Converting is true if a predicted commit in the progress topic still describes the offsets from Position on.
	Converting bool
}

// SegmentInfo describes one range of offsets in a commit. A record in the range is done if it is at or before Horizon in due
// order, unless the commit lists its offset as pending or done.
type SegmentInfo struct {
	From, To int64 // To is exclusive
	// Horizon is a cutoff: records up to this due time and offset count as done. If it is nil, only records listed as done do.
	Horizon *Key
	// Lanes lists the targets whose deliveries lag behind the others. Each has its own cutoff, which replaces Horizon for its
	// records.
	Lanes []LaneInfo
	// Pending and Done count the records that are listed by offset as pending or done, regardless of Horizon.
	Pending, Done int64
	// Kinds tells how the listed offsets are stored, as the number of blocks in each encoding, such as "runs 1, bitset 2".
	Kinds string
	Stale bool // the range was taken over from a commit that was written under other settings
	Whole bool // every record in the range is done
	Bytes int
}

// LaneInfo gives the point in due order up to which one target's records count as done. Lane is the result of LaneOf.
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
	s = s.Completions()
	info := Info{
		Version: Version(metadata), TopicID: s.TopicID, Offset: s.Offset, Nonce: s.Nonce, Fingerprint: s.Fingerprint, Hold: s.Hold, Floor: s.Floor,
		Judged: s.Judged(), RejectedCopies: length(clip(s.copies.rejected, s.Offset, maxOffset)),
		Skippable: length(s.skips), Reached: s.Reached(), Characters: len(metadata), Bytes: encoding.DecodedLen(len(metadata) - len(prefix)),
	}
	if x := s.exact; x != nil {
		info.Progress = &ProgressInfo{Position: x.end, Records: x.chain.records, Last: x.last.Address, RollbackHolds: x.rollbackHold != nil}
		info.Progress.Converting = s.converting()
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
