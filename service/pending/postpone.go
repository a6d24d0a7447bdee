package pending

import (
	"cmp"
	"fmt"
	"sync"

	"delay-scheduler/internal/offset"
)

// A new due time is checked against this configuration's max_delay, but the scheduler applies its own. A commit has only a hash of
// all the rules that refuse records, which also differs for a file with fewer sources. So a difference gives a warning: a refusal
// would let that file's timers fire at their old time.

const maxDelayWarning = "the scheduler has other rules than this configuration, and dead-letters a record at once if its new time is beyond its own max_delay"

// extendedMark returns the bits that offset.Tracker.MarkExtended flips in a commit's fingerprint. They are no change of settings.
var extendedMark = sync.OnceValue(func() uint64 {
	tracker := offset.New(offset.Options{})
	tracker.MarkExtended()
	return tracker.Snapshot().Fingerprint
})

// hasOtherRefusals reports whether the scheduler that wrote a commit may refuse other records than this configuration.
// commit may be nil.
func (p *Partition) hasOtherRefusals(commit *offset.Set) bool {
	if commit == nil {
		return false
	}
	difference := (commit.Fingerprint ^ p.source.Fingerprint) >> 32
	return difference != 0 && difference != extendedMark()>>32
}

// postpones reports whether the change makes a record due later. due is in epoch ms.
func (c *Change) postpones(due int64) bool { return c.Action == Reschedule && c.Due.UnixMilli() > due }

func maxDelayNote(unchecked, matched int64) string {
	return fmt.Sprintf("%d of the %d matches may be dead-lettered: %s. If you have raised max_delay, roll it out first", unchecked, matched, maxDelayWarning)
}

// recordNewDue reports the result of a record's copy, with a warning if the scheduler may refuse the new time.
func (c *changer) recordNewDue(r Result) {
	postponed := !r.NewDue.IsZero() && c.postpones(r.Due.UnixMilli())
	if postponed && c.p.hasOtherRefusals(cmp.Or(c.owner.answer, c.p.set)) {
		r.Detail = join("; ", r.Detail, maxDelayWarning)
	}
	c.record(r, true)
}
