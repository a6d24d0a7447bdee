package scheduler

import "slices"

// racedCopy is a copy that had raced a delivery, a cancel or another copy, and whose verdict was then lost. Its record can be sent
// again, or in spite of a cancel or reschedule. Every other guarantee stays.
type racedCopy struct{ offset, lostAt int64 }

// revives reports whether a delivery can be that of a raced copy, or of a later copy of it.
func (r *producedRecord) revives(s sent) bool {
	return slices.ContainsFunc(r.raced, func(c racedCopy) bool { return s.offset >= c.offset && s.at.UnixMilli() >= c.lostAt })
}

// repeatsAsRacedCopy reports whether two deliveries are of different versions of the record, one of them revived.
func (r *producedRecord) repeatsAsRacedCopy(first, second sent) bool {
	return first.offset != second.offset && (r.revives(first) || r.revives(second))
}

// dueOfRevived is like verifier.dueOf, but accepts any due time that was asked for before the sent version was written.
func (r *producedRecord) dueOfRevived(s sent) (due int64, fault string) {
	for _, c := range r.changes {
		expired := c.due > r.expires && s.target == "dlq"
		if c.offset <= s.offset && (c.due == s.due || expired) {
			return c.due, ""
		}
	}
	if s.due != r.due && !r.refused {
		return 0, "nobody asked for its due time"
	}
	return r.due, ""
}
