package pending

import (
	"math"

	"delay-scheduler/delay"
)

// neverPending is an offset that no record has. A delay-name that is mapped to it matches no pending record.
const neverPending = math.MaxInt64 - 1

// leaveOut skips a pending record during an extra read of the partition that only shrinks the commit. It forgets the record's
// delay-name, because the normal read that follows applies the cancels. If the log has copies of records the name is kept, because
// a cancel of it may decide whether a copy is accepted.
func (s *Store) leaveOut(rec *delay.Record, l *Lane) {
	s.due.lanes.removeIfEmpty(l)
	if e := delay.EffectKeepingNulls(rec, s.offsets.Readings().NullsFrom()); e.Kind == delay.Replaces && !s.offsets.HasCopies() {
		s.names.swap(s.NameOf(rec, e), neverPending, s.offsets.IsPending)
	}
}
