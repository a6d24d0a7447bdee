package deadletter

import (
	"context"
	"time"

	"delay-scheduler/internal/kafkaio"
)

const (
	// maxTurns is how many partitions may have a turn at once. So few keep the store busy.
	maxTurns = 4
	// turnBatches ends a turn, so that a busy partition starves no other. Each turn costs about two fetches that are not used.
	turnBatches = 8
	// turnFetchWait ends a turn that waits for a broker, so that a slow or hung broker delays no other.
	turnFetchWait = 250 * time.Millisecond
)

// ingestTurn lets a partition wait for the store with an open stream, which holds two fetches in memory. Reading needs no
// turn while the store keeps up. The partition's goroutine owns it.
type ingestTurn struct {
	taken   chan struct{} // has an element for each partition with a turn; senders wait in order
	batches int           // left in this turn; 0: the partition has no turn
}

// tryBegin reports whether the partition has a turn, after taking one if it is free.
func (t *ingestTurn) tryBegin() bool {
	if t.batches == 0 {
		select {
		case t.taken <- struct{}{}:
			t.batches = turnBatches
		default:
		}
	}
	return t.batches > 0
}

// begin waits for a turn. The partition must have none.
func (t *ingestTurn) begin(ctx context.Context) error {
	select {
	case t.taken <- struct{}{}:
		t.batches = turnBatches
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// fetchTimeout returns a channel that fires when the turn has waited too long for a batch, or nil without a turn.
func (t *ingestTurn) fetchTimeout() <-chan time.Time {
	if t.batches == 0 {
		return nil
	}
	return time.After(turnFetchWait)
}

// count notes that a batch was ingested. The turn ends with its last batch, or at the end of the log.
func (t *ingestTurn) count(b *kafkaio.Batch) {
	if t.batches > 1 && b.Next < b.LogEnd {
		t.batches--
		return
	}
	t.end()
}

func (t *ingestTurn) end() {
	if t.batches > 0 {
		t.batches = 0
		<-t.taken
	}
}
