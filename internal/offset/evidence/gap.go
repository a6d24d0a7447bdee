package evidence

import "fmt"

// Gap describes the offsets below a partition's first read that no commit calls complete. A gap between a commit and the
// log's start is not included: the reader finds that one.
type Gap struct {
	// Lost counts the offsets that Kafka deleted above the last known commit.
	Lost int64
	// Unaccounted, if not empty, tells the operator of offsets that may have had pending records.
	Unaccounted string
}

// FindGap compares where reading starts with the last known commit of any scheduler group. It needs no record.
func FindGap(f Facts) Gap {
	s := newSituation(f)
	switch {
	case s.commit.Missing():
		return s.deleted()
	case s.commit.moved():
		return s.skipped()
	}
	return Gap{}
}

// completeBelow returns the highest offset that a scheduler is known to have committed.
func (s *situation) completeBelow() (below int64, known bool) {
	below = s.elsewhere().Below
	if s.last != nil {
		below = max(below, s.last.Offset)
	}
	return below, s.last != nil || len(s.others) > 0
}

func (s *situation) deleted() Gap {
	from, known := s.completeBelow()
	if s.commit == Unstarted { // The deleted records may have been another program's.
		from = max(from, s.Committed)
		known = false
	}
	switch {
	case s.LogStart <= from:
		return Gap{}
	case known:
		return Gap{Lost: s.LogStart - from}
	}
	return Gap{Unaccounted: fmt.Sprintf("the log's start was deleted, and no commit says whether the records at offsets %d to %d were sent: "+
		"if a scheduler was to deliver them, compare with the targets and have the producers send the missing ones again", from, s.LogStart-1)}
}

func (s *situation) skipped() Gap {
	from, known := s.completeBelow()
	if !known || s.Committed > s.LogEnd { // The warning about the offset covers the first case, and a hold the second.
		return Gap{}
	}
	gap := Gap{Lost: max(min(s.Committed, s.LogStart)-from, 0)}
	from = max(from, s.LogStart)
	if from < s.Committed {
		gap.Unaccounted = fmt.Sprintf("the offset was moved forward past offsets %d to %d, and pending records among them will not be sent: "+
			"look at them with scheduler explain, and have the producers send them again", from, s.Committed-1)
	}
	return gap
}
