package scheduler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/offset"
)

const (
	progressTimeout = 5 * time.Second // timeout of one write
	progressBackoff = 500 * time.Millisecond
	// checkEvery is how often a partition checks that its records in the progress topic still exist. It is shorter than the interval
	// between an idle partition's commits, so each of those commits triggers a check.
	checkEvery            = repeatEvery * 3 / 4
	rebalanceCheckTimeout = time.Second // the longest that a rebalance waits for the check that the progress records still exist
	// A partition's snapshot of completed offsets in the progress topic is rewritten before Kafka can delete it: after
	// maxProgressAge, or after the topic's retention divided by retentionDivisor if that is sooner.
	maxProgressAge   = 24 * time.Hour
	retentionDivisor = 4
)

// writerState is what a progressWriter is doing. Its finish leads back to writerIdle.
type writerState uint8

const (
	writerIdle writerState = iota
	writing
	checkingRecords // it checks that the records to which the commit refers still exist
)

// progressWriter writes to the progress topic in the background, one write at a time. Times are on the boot clock.
type progressWriter struct {
	*commitParts

	s       *Scheduler
	results chan<- func() // passes a finished write to the loop; capacity 1

	state            writerState
	err              error // error of the last write
	failures         int   // consecutive failed writes
	retryAt, checkAt time.Duration
	awaitedUntil     time.Duration // how long a rebalance or shutdown waits for the check that the progress records still exist
}

// checkNow schedules an immediate check that the partition's records in the progress topic still exist. Call it before giving up
// the partition, because only the current owner can rewrite lost ones from memory.
func (w *progressWriter) checkNow(awaitedUntil time.Duration) {
	w.checkAt = 0
	w.awaitedUntil = awaitedUntil
}

func (w *progressWriter) busy() bool { return w.state != writerIdle }

// idle reports whether there is no running or failed write.
func (w *progressWriter) idle() bool { return !w.busy() && w.err == nil }

// advance starts the next write if there is one, and returns when to call it again.
func (w *progressWriter) advance(j *offset.Journal, now int64, boot time.Duration) time.Duration {
	switch {
	case w.busy():
		return never
	case boot < w.retryAt:
		return w.retryAt
	}
	w.start(j, j.NextWrite(w.committer.limit, now, w.maxAge()))
	if !w.busy() && boot >= w.checkAt {
		w.startCheck(j, boot)
	}
	switch {
	case w.busy():
	case w.committer.postponed: // A commit was waiting for this writer. Resume it; it starts any write that it needs.
		w.committer.resume()
	default:
		w.err = nil
		w.failures = 0
	}
	return never
}

func (w *progressWriter) startCheck(j *offset.Journal, boot time.Duration) {
	w.checkAt = boot + checkEvery
	check := j.Check()
	if check == nil {
		w.awaitedUntil = 0
		return
	}
	w.start(j, check)
	w.state = checkingRecords
}

// writeNow moves completed offsets to the progress topic, so that the next commit fits in limit. It does nothing while a write
// is running, or during the backoff after a failed one.
func (w *progressWriter) writeNow(j *offset.Journal, limit int, now int64, boot time.Duration) {
	if w.busy() || boot < w.retryAt {
		return
	}
	write := j.WriteNow(limit, now)
	if write == nil {
		write = j.NextWrite(limit, now, w.maxAge())
	}
	w.start(j, write)
}

func (w *progressWriter) maxAge() time.Duration {
	if of := w.s.opts.ProgressRetention; of != nil {
		if retention := of(); retention > 0 {
			return min(retention/retentionDivisor, maxProgressAge)
		}
	}
	return maxProgressAge
}

func (w *progressWriter) start(j *offset.Journal, write *offset.Write) {
	if write == nil {
		return
	}
	w.state = writing
	w.s.wg.Go(func() { // The goroutine uses only fields that never change.
		ctx, cancel := wait.WithTimeout(w.s.ctx, progressTimeout)
		defer cancel()
		err := write.Run(ctx, w.s.progressLog(), w.claim.Topic, w.claim.Partition)
		w.results <- func() { w.finish(j.Finish(write), err) }
	})
}

func (w *progressWriter) finish(changed bool, err error) {
	if w.state == checkingRecords {
		w.finishCheck(err)
	}
	w.state = writerIdle
	w.committer.resume()
	if changed {
		w.committer.markDirty()
	}
	w.err = err
	if err != nil {
		w.failed(err)
		return
	}
	w.failures = 0
}

func (w *progressWriter) finishCheck(err error) {
	askedAgain := w.checkAt == 0 // A rebalance must then wait for the next check too.
	if !askedAgain {
		w.awaitedUntil = 0
	}
	if err != nil {
		w.checkAt = 0
	}
}

func (w *progressWriter) failed(err error) {
	w.failures++
	w.retryAt = w.clock.Boot() + progressBackoff
	switch {
	case w.failures > 1:
	case errors.Is(err, offset.ErrProgressGone):
		w.retryAt = 0
		w.log.Error("progress records of the last commit are gone: writing a new snapshot", zap.Error(err))
	default:
		w.log.Warn("the progress topic cannot be written; retrying", zap.Error(err))
	}
}

func (w *progressWriter) describe(st *PartitionStatus) {
	if w.failures < maxCommitFailures {
		return
	}
	effect := "a restart may repeat the records that were sent since the last commit"
	if w.transactions != nil {
		effect = "records wait when the commit is full"
	}
	st.progress = fmt.Sprintf("the progress topic is unavailable, so %s: %v", effect, w.err)
}

type noProgressLog struct{}

var errNoProgressLog = fmt.Errorf("%w: the scheduler has no Parts.Progress", offset.ErrProgressGone)

func (noProgressLog) ReadProgress(context.Context, offset.Address) ([]byte, error) {
	return nil, errNoProgressLog
}

func (noProgressLog) AppendProgress(context.Context, string, int32, []byte, []byte) (offset.Address, error) {
	return offset.Address{}, errNoProgressLog
}

func (s *Scheduler) progressLog() offset.ProgressLog {
	if s.parts.Progress == nil {
		return noProgressLog{}
	}
	return s.parts.Progress
}
