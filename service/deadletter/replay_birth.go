package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// DatedJournal is an optional interface of a Journal that knows when it was created, and so from when on it knows all replays.
type DatedJournal interface {
	// OldestInherited looks at a replay's dead letters that were in Kafka before the journal, and that nobody has dealt with since.
	// It returns when the oldest was dead-lettered, and when the journal was created. Both are zero if there is none, or if an
	// older release created the journal.
	OldestInherited(ctx context.Context, id string) (died, birth time.Time, err error)
}

// checkInherited fails if a lost store may have replayed some of the dead letters so long ago that Kafka has no checkpoint for
// checkSameStore to find.
func (j *replayJob) checkInherited(ctx context.Context) error {
	journal, ok := j.journal.(DatedJournal)
	accepted := j.req.Again || j.again || j.snapshot().Sent > 0
	if !ok || accepted {
		return nil
	}
	var died, birth time.Time
	err := j.retryStore(ctx, func(ctx context.Context) (err error) {
		died, birth, err = journal.OldestInherited(ctx, j.id)
		return err
	})
	if err != nil || birth.Sub(died) <= leastKeptFor {
		return err
	}
	keptFor, err := j.keptFor(ctx)
	remembered := birth.Add(-cmp.Or(keptFor, defaultKeptFor))
	if err != nil || !died.Before(remembered) {
		return err
	}
	cause := fmt.Sprintf("the incident store was created at %s, and cannot tell whether dead letters from before %s were replayed earlier: "+
		"unless it is the first store and nobody has replayed them, they may be sent twice", birth.Format(time.RFC3339), remembered.Format(time.RFC3339))
	return errors.Join(&RepeatError{Replay: j.id, Cause: cause}, j.recordReconciled(ctx, cause, nil))
}
