package evidence

import "delay-scheduler/internal/offset"

// other is another scheduler group's decoded commit.
type other struct {
	offset.Info

	group string
	set   *offset.Set
	// sameLog is false if our commit has a later leader epoch. The log may then have been truncated, and offsets reused.
	sameLog bool
}

// sentNothing reports whether the group has stopped without reading a record. Its offset would not show that, because one pending
// record keeps it at 0.
func (c OtherCommit) sentNothing(id offset.TopicID) bool {
	set, err := offset.Decode(c.Metadata, id, c.Offset)
	if err != nil || !c.Stopped {
		return false
	}
	return set.Completions().Reached() == 0 && set.Hold == nil
}

func decodeOthers(f Facts) (others []other) {
	for _, c := range f.Others {
		set, err := offset.Decode(c.Metadata, f.TopicID, c.Offset)
		if err != nil {
			continue
		}
		info, _ := offset.Inspect(c.Metadata) // It was decoded above.
		sameLog := f.Epoch.Number() <= c.Epoch.Number()
		others = append(others, other{Info: info, group: c.Group, set: set, sameLog: sameLog})
	}
	return others
}

// horizon returns the latest due time, in epoch ms, of the records that a commit counts as done above its offset. It is 0
// if the commit does not say.
func horizon(info offset.Info) (due int64) {
	if p := info.Progress; p != nil && p.Horizon != nil {
		due = max(due, p.Horizon.Due)
	}
	for _, segment := range info.Segments {
		if segment.Horizon != nil {
			due = max(due, segment.Horizon.Due)
		}
		for _, lane := range segment.Lanes {
			due = max(due, lane.Horizon.Due)
		}
	}
	return due
}

// horizonFrom is like horizon, but ignores the segments that end below an offset.
func (o other) horizonFrom(from int64) int64 {
	info := o.Info
	info.Segments = nil
	for _, segment := range o.Segments {
		if segment.To > from {
			info.Segments = append(info.Segments, segment)
		}
	}
	return horizon(info)
}

// lead says whether another group has completed records that our commit counts as pending and does not hold.
type lead uint8

const (
	noLead        lead = iota
	leadInRecords      // the commits leave it open, and the records' due times decide
	mayLead            // the commits show it, or nothing can rule it out
)

func (o other) leadOver(own offset.Info, ownSet *offset.Set) lead {
	if o.Reached <= own.Offset || o.coveredBy(own.Hold) {
		return noLead
	}
	if o.Offset > own.Offset || o.Reached > own.Reached {
		return mayLead
	}
	// It may have sent only a part of a backlog.
	order := o.set.Compare(ownSet)
	unordered := order == offset.Diverged && own.Progress == nil
	switch {
	case unordered && DescribesByDueTime(own) && DescribesByDueTime(o.Info):
		return leadInRecords
	case unordered, order == offset.Ahead, o.horizonFrom(own.Offset) > horizon(own):
		return mayLead
	case o.sameLog && o.mayHaveCompletedOurs(own) && o.set.ConflictsWith(ownSet):
		return mayLead
	}
	return noLead
}

// mayHaveCompletedOurs is false if o has sent nothing and refuses other records than we do. It has then only dead-lettered records
// that we still have to send.
func (o other) mayHaveCompletedOurs(own offset.Info) bool {
	sameRefusals := o.Fingerprint>>32 == own.Fingerprint>>32
	return sameRefusals || horizon(o.Info) > 0
}

// DescribesByDueTime reports whether a commit alone can say of any record whether it is complete.
func DescribesByDueTime(info offset.Info) bool {
	holdsLog := info.Hold != nil && info.Hold.Due == offset.Everything
	return info.Progress == nil && !holdsLog
}

// coveredBy reports whether our hold was made with all that o has completed in view. It was not if o has the same hold, because o
// has then taken over from us.
func (o other) coveredBy(h *offset.Hold) bool {
	if h == nil {
		return false
	}
	inherited := o.Hold != nil && o.Hold.Below == h.Below && o.Hold.Due == h.Due
	return !inherited && h.Below >= o.Reached && h.Due >= horizon(o.Info)
}

// sentUntil returns the latest due time of a record that o may have sent and that the commit own counts as pending.
func (o other) sentUntil(own offset.Info, now int64) int64 {
	sameDueTimes := uint32(o.Fingerprint) == uint32(own.Fingerprint)
	if due := horizon(o.Info); due > 0 && sameDueTimes && o.Offset <= own.Offset {
		return due
	}
	return now
}

func (s *situation) ownSet() *offset.Set {
	set, _ := offset.Decode(s.Metadata, s.TopicID, s.Committed) // Classify has decoded it.
	return set
}

// ahead returns the other groups that may have continued since our own commit.
func (s *situation) ahead() (ahead []other) {
	if s.commit != Own {
		return nil
	}
	ownSet := s.ownSet()
	for _, o := range s.others {
		if o.leadOver(s.own, ownSet) != noLead {
			ahead = append(ahead, o)
		}
	}
	return ahead
}

// leadingGroup returns a group whose progress ours lacks, or "".
func (s *situation) leadingGroup() string {
	candidates := s.others
	if s.commit == Own {
		candidates = s.ahead()
	}
	if len(candidates) == 0 {
		return ""
	}
	return candidates[0].group
}

// Elsewhere says which records other scheduler groups have completed, whatever their due times.
type Elsewhere struct {
	Below int64 // every record below this offset
	// RefusedBelow: the records below this offset that are dead-lettered as soon as they are read.
	RefusedBelow int64
}

func (s *situation) elsewhere() (e Elsewhere) {
	for _, o := range s.others {
		e.Below = max(e.Below, o.Offset)
		e.RefusedBelow = max(e.RefusedBelow, o.Reached)
	}
	return e
}
