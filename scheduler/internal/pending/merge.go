package pending

import (
	"math"

	"delay-scheduler/delay"
)

// neverPending is an offset that no record has. A delay-name that is mapped to it matches no pending record.
const neverPending = math.MaxInt64 - 1

// leaveOut skips a pending record in a preliminary rebuild, whose only purpose is to shrink the completed set. A normal rebuild
// follows and applies cancels to the record, so its delay-name is forgotten for now. The name is kept only if the log has carried
// copies, because a cancel of that name may decide whether a copy is accepted.
func (s *Store) leaveOut(rec *delay.Record, l *Lane) {
	s.due.lanes.removeIfEmpty(l)
	if e := delay.EffectKeepingNulls(rec, s.offsets.Readings().NullsFrom()); e.Kind == delay.Replaces && !s.offsets.HasCopies() {
		s.names.swap(s.NameOf(rec, e), neverPending, s.offsets.IsPending)
	}
}
