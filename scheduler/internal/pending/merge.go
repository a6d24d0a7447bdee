package pending

import (
	"math"

	"delay-scheduler/delay"
)

// neverPending is an offset that no record has. A delay-name that is mapped to it matches no pending record.
const neverPending = math.MaxInt64 - 1

// leaveOut skips a pending record during the extra read of a partition whose only purpose is to shrink the commit. A normal read
// follows and applies any cancel to the record, so its delay-name is forgotten for now. The name is kept only if the log has copies
// of records, because a cancel of that name may decide whether a copy is accepted.
func (s *Store) leaveOut(rec *delay.Record, l *Lane) {
	s.due.lanes.removeIfEmpty(l)
	if e := delay.EffectKeepingNulls(rec, s.offsets.Readings().NullsFrom()); e.Kind == delay.Replaces && !s.offsets.HasCopies() {
		s.names.swap(s.NameOf(rec, e), neverPending, s.offsets.IsPending)
	}
}
