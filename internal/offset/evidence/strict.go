package evidence

import (
	"cmp"

	"delay-scheduler/internal/offset"
)

// strictFrom returns the offset from which ambiguous delays are refused, if the partition's own commit does not say. A record that
// an earlier run may have accepted must not be refused: it would count as overdue, and an operator may drop those.
func (s *situation) strictFrom(action Action) int64 {
	if s.commit == Own || s.commit == Restored {
		return s.LogEnd
	}
	if s.last == nil && len(s.Others) == 0 {
		isFirstStart := s.commit.Missing() && action == Send
		if isFirstStart {
			return 0
		}
		return s.LogEnd
	}
	var from int64
	if s.last != nil {
		from = s.strictFromOf(s.last.Offset, cmp.Or(s.last.Commit, s.last.Metadata))
	}
	for _, o := range s.Others {
		from = max(from, s.strictFromOf(o.Offset, o.Metadata))
	}
	return from
}

func (s *situation) strictFromOf(committed int64, metadata string) int64 {
	set, err := offset.Decode(metadata, s.TopicID, committed)
	if err != nil {
		return s.LogEnd
	}
	return min(set.Readings(false, s.LogEnd).StrictFrom(), s.LogEnd)
}
