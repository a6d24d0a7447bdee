package deadletter

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"delay-scheduler/delay"
)

// retriesTimeout limits the search of the retry topics. A replay's other figures must be shown while the brokers are down.
const retriesTimeout = 5 * time.Second

// ErrSearchBusy is the error of a RetrySearch that could not begin in time.
var ErrSearchBusy = errors.New("this process is busy with another search or an export: try again")

// Retries counts the records of a replay that wait in a retry topic. It counts a record once, even if several consumer groups
// have it waiting, and leaves out those in Replay.DiedAgain.
type Retries struct {
	Retrying int64 `json:"retrying"` // they have failed again
	Snoozed  int64 `json:"snoozed"`  // a consumer has put them off without failing
	// AtLeast says that the counts are lower bounds, because too many replayed records wait.
	AtLeast bool `json:"at_least,omitempty"`
	// NotChecked says why the counts are not known.
	NotChecked string `json:"not_checked,omitempty"`
}

// ReplayedRecord identifies one sending of a dead letter, as the headers of the record and of its retries do.
type ReplayedRecord struct {
	From delay.Position
	At   int64 // epoch ms; 0: unknown
}

// WaitingRetries has the replayed records that are pending in the retry topics.
type WaitingRetries struct {
	// Failed is true for a record that has failed again, and false for one that is only snoozed.
	Failed  map[ReplayedRecord]bool
	Partial bool // there are more
}

// RetrySearch finds the waiting retries of the records that were replayed at or after since. It fails if it cannot see them all.
type RetrySearch func(ctx context.Context, since time.Time) (WaitingRetries, error)

// Retries implements Operations.
func (d *storeOperations) Retries(ctx context.Context, r *Replay) Retries {
	counts, err := d.countRetries(ctx, r)
	if err != nil {
		return Retries{NotChecked: err.Error()}
	}
	return counts
}

func (d *storeOperations) countRetries(ctx context.Context, r *Replay) (Retries, error) {
	if d.opts.FindRetries == nil {
		return Retries{}, errors.New("this process does not read the retry topics")
	}
	ctx, cancel := context.WithTimeout(ctx, retriesTimeout)
	defer cancel()
	waiting, err := d.opts.FindRetries(ctx, r.Began)
	var own []ReplayedRecord
	if err == nil {
		own, err = d.store.SentAndAlive(ctx, r.ID, slices.Collect(maps.Keys(waiting.Failed)))
	}
	if err != nil && ctx.Err() != nil && !errors.Is(err, ErrSearchBusy) {
		return Retries{}, fmt.Errorf("the search of the retry topics took more than %v", retriesTimeout)
	}
	if err != nil {
		return Retries{}, err
	}
	// A record that was sent twice, as after a crash, has two times.
	failed := map[delay.Position]bool{}
	for _, record := range own {
		failed[record.From] = failed[record.From] || waiting.Failed[record]
	}
	counts := Retries{AtLeast: waiting.Partial}
	for _, hasFailed := range failed {
		if hasFailed {
			counts.Retrying++
		} else {
			counts.Snoozed++
		}
	}
	return counts, nil
}
