package pendingstore

import (
	"math"

	"delay-scheduler/delay"
)

// neverPending is an offset that no record has. A delay-name that is mapped to it matches no pending record.
const neverPending = math.MaxInt64 - 1

// leaveOut skips a pending record while the partition is read only to shorten its commit (see offset.Tracker.ForMerging). The
// record's delay-name is forgotten, because cancels are applied by the normal read that follows. If the log has copies of records,
// the name is kept, because a cancel by that name may decide whether a copy is accepted.
func (s *Store) leaveOut(rec *delay.Record, l *Lane) {
	s.due.lanes.removeIfEmpty(l)
	if e := delay.EffectKeepingNulls(rec, s.offsets.Readings().NullsFrom()); e.Kind == delay.Replaces && !s.offsets.HasCopies() {
		s.names.swap(s.NameOf(rec, e), neverPending, s.offsets.IsPending)
	}
}
