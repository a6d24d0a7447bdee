package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// Inherited describes a replay's dead letters that were in Kafka before the journal, and that nobody has dealt with since.
// Its times are zero if there is none, or if an older release created the journal.
type Inherited struct {
	Oldest    time.Time // when the first was dead-lettered
	Birth     time.Time // when the journal was created
	Successor bool      // Kafka then had the checkpoints of another journal
}

// checkInherited fails if a lost store may have replayed some of the dead letters so long ago that Kafka has no checkpoint for
// checkSameStore to find.
func (j *replayJob) checkInherited(ctx context.Context) error {
	accepted := j.req.Again || j.again || j.snapshot().Sent > 0
	if accepted {
		return nil
	}
	var found Inherited
	err := j.retryStore(ctx, func(ctx context.Context) (err error) {
		found, err = j.journal.Inherited(ctx, j.id)
		return err
	})
	if err != nil || found.Oldest.IsZero() {
		return err
	}
	keptFor, err := j.keptFor(ctx)
	// The journal knows that there was no replay shortly before its birth, unless it is a successor.
	known := found.Birth
	if found.Successor {
		known = j.opts.Now().UTC()
	}
	known = known.Add(-cmp.Or(keptFor, defaultKeptFor))
	if err != nil || !found.Oldest.Before(known) {
		return err
	}
	cause := fmt.Sprintf("the incident store was created at %s, and cannot tell whether dead letters from before %s were replayed earlier: "+
		"unless it is the first store and nobody has replayed them, they may be sent twice", found.Birth.Format(time.RFC3339), known.Format(time.RFC3339))
	return errors.Join(&RepeatError{Replay: j.id, Cause: cause}, j.recordReconciled(ctx, cause, nil))
}
