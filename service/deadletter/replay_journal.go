package deadletter

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
)

// Item is a dead letter that a replay has selected for sending.
type Item struct {
	Position delay.Position
}

// Skip is a selected dead letter that the replay does not send. The incident's state is unchanged, and Why becomes
// the incident's note.
type Skip struct {
	Position delay.Position
	Why      string
	Stale    Staleness // counted in Replay.StaleCounts
}

// Share counts the dead letters that a replay still has to send from one partition.
type Share struct {
	Log     Log
	Waiting int64 // selected dead letters that are neither sent nor skipped yet
}

// Journal records which dead letters each replay has selected, sent and skipped. The package documentation
// explains the order of its writes.
//
// A selected dead letter that the journal lists as neither sent nor skipped was certainly not sent if its replay is
// stopped without Replay.MayRepeat. If the replay is running, only its checkpoints and its targets can tell.
// Operators can resolve or discard it unless the replay is running, so a replay must send in no other state.
type Journal interface {
	// Begin creates a replay and stores which incidents it will send, leaving out those already replayed limit times.
	// Stopped replays will skip the incidents that the new replay selects.
	//
	// If a replay of the same topics is running, Begin returns ErrRunning with that replay's id. A crashed replay counts as
	// running until it is resumed and ended.
	Begin(ctx context.Context, id string, r Request, limit int32) (Replay, error)
	// Resume restarts a stopped replay, or a running one that has had no heartbeat for 30 s. Every method
	// except Replays and Replay counts as a heartbeat. Resume returns ErrRunning if the replay is alive, or if
	// another replay of its topics is running.
	Resume(ctx context.Context, id string) (Replay, error)
	Shares(ctx context.Context, id string) ([]Share, error)
	// Items returns up to limit dead letters that a replay has yet to send from a partition, in order, starting at offset from.
	Items(ctx context.Context, id string, log Log, from int64, limit int) ([]Item, error)
	// Skip records that a replay will not send some dead letters. It ignores those that are already sent or skipped.
	Skip(ctx context.Context, id string, log Log, skips []Skip) error
	// Sent records that a replay has sent all its dead letters below an offset, except the skipped ones. It is idempotent.
	Sent(ctx context.Context, id string, log Log, below int64) error
	// Written records that a replay has sent some dead letters of an incomplete batch: those of the records, and those merged into
	// them. It ignores those that are already sent or skipped.
	Written(ctx context.Context, id string, log Log, records, merged []int64) error
	// Alive records a heartbeat.
	Alive(ctx context.Context, id string) error
	// End records a replay's final state. resumes is the Replay.Resumes that the caller got from Begin or Resume: End returns
	// ErrReplaced if another process has resumed or ended the replay since.
	End(ctx context.Context, id string, resumes int64, s ReplayState, why string) (Replay, error)
	// Replays lists replays, newest first.
	Replays(ctx context.Context, limit int) ([]Replay, error)
	Replay(ctx context.Context, id string) (Replay, error)

	// Merging records how many dead letters the batch that starts at offset from will merge. They count in Replay.Merged once
	// Sent passes that offset, also after a crash. resumes is as for End.
	Merging(ctx context.Context, id string, resumes int64, log Log, from, count int64) error
	// Wrote stores the offsets in the target topics at which a replay wrote the dead letters of a partition. By those, the store
	// recognises a record that fails again, even if the consumer copies no headers. It is idempotent.
	Wrote(ctx context.Context, id string, log Log, runs []Run) error
	// Edited stores the edits that Request.Precheck made in a partition, in offset order, before they are sent. It is idempotent.
	// Replay.Edits lists them, and Request.Sealed.
	Edited(ctx context.Context, id string, log Log, records []EditedRecord) error

	// Recovery describes a replay that the caller has just resumed.
	Recovery(ctx context.Context, id string) (Recovery, error)
	// Reconciled records that the journal has all that the checkpoints say. It sets Replay.MayRepeat, and the partitions
	// from which Begin must not select this replay's unsent dead letters without Request.Again. resumes is as for End.
	Reconciled(ctx context.Context, id string, resumes int64, mayRepeat string, inDoubt []Log) error
	// SkipClosed makes a replay skip its unsent incidents that are no longer open, unless Request.Again is set. This
	// repairs stored rows in which an incident is resolved or discarded, but still waits in its replay.
	SkipClosed(ctx context.Context, id string) error
	// Inherited describes those of a replay's dead letters that are older than the journal.
	Inherited(ctx context.Context, id string) (Inherited, error)
	// CheckProgress applies the rule of Request.Checkpoints to a replay that has begun.
	CheckProgress(ctx context.Context, id string, checkpoints map[string][]Checkpoint) error
}

// MaxRun is the most records in a Run, a range of consecutive offsets that a replay wrote.
const MaxRun = 1024

// Run is a range of consecutive offsets that a replay wrote to a target partition.
type Run struct {
	First   delay.Position
	Sources []int64 // for each written record, the offset of its dead letter
	At      time.Time
	Repeats int // how many further dead letters were merged into these records
}

// recorder writes a replay's progress to the journal. It works in the background, because the store is slower than
// Kafka. Progress that a crash keeps from reaching the journal is recovered from the replay's offset commits in Kafka.
type recorder struct {
	*replayJob
	wake  chan struct{} // has capacity 1; signalled when there is progress to write
	ended chan struct{} // closed when the sender is done

	mu      sync.Mutex // guards pending
	pending map[Log]sentRange
}

// sentRange is a replay's progress in one partition that is committed to Kafka but not yet in the journal.
type sentRange struct {
	below int64
	runs  []Run
}

func newRecorder(j *replayJob) *recorder {
	return &recorder{replayJob: j, wake: make(chan struct{}, 1), ended: make(chan struct{}), pending: map[Log]sentRange{}}
}

// sent queues a journal update that marks the replay's dead letters below the given offset as sent.
func (r *recorder) sent(log Log, below int64, runs []Run) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending[log] = sentRange{below, append(r.pending[log].runs, runs...)}
	wait.Signal(r.wake)
}

func (r *recorder) end() { close(r.ended) }

func (r *recorder) take() map[Log]sentRange {
	r.mu.Lock()
	defer r.mu.Unlock()
	taken := maps.Clone(r.pending)
	clear(r.pending)
	return taken
}

func (r *recorder) record(ctx context.Context, log Log, u sentRange) error {
	if len(u.runs) > 0 {
		if err := r.journal.Wrote(ctx, r.id, log, u.runs); err != nil {
			return err
		}
	}
	return r.journal.Sent(ctx, r.id, log, u.below)
}

// run writes queued progress to the journal until end is called. After ctx ends, it continues for at most
// ReplayerOptions.Patience.
func (r *recorder) run(ctx context.Context) error {
	ctx, cancel := withGrace(ctx, r.opts.Patience)
	defer cancel()
	for {
		done := false
		select {
		case <-r.wake:
		case <-r.ended:
			done = true
		}
		began := time.Now()
		for log, u := range r.take() {
			err := r.retryStore(ctx, func(ctx context.Context) error { return r.record(ctx, log, u) })
			if err != nil {
				r.unrecorded.Store(true)
				return fmt.Errorf("record replay progress: %w", err)
			}
		}
		if done {
			return nil
		}
		if r.req.Rate == 0 {
			r.pause(recordPauseFactor * time.Since(began))
		}
	}
}

// recordPauseFactor is the pause between two writes of a replay's progress to the store, as a multiple of the last write's
// duration. It leaves the CPU to the sending of records, which goes on meanwhile. With Request.Rate there is no pause.
const recordPauseFactor = 9

// pause waits for d, or until the replay has no more records to send.
func (r *recorder) pause(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-r.ended:
	}
}
