package scheduler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/offset"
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

// progressWriter writes to the progress topic in the background, one write at a time. Times are on the boot clock.
type progressWriter struct {
	*commitParts

	s       *Scheduler
	results chan<- func() // passes a finished write to the loop; capacity 1

	running, checking bool
	err               error // error of the last write
	failures          int   // consecutive failed writes
	retryAt, checkAt  time.Duration
	awaitedUntil      time.Duration // how long a rebalance or shutdown waits for the check that the progress records still exist
}

// checkNow schedules an immediate check that the partition's records in the progress topic still exist. Call it before giving up
// the partition, because only the current owner can rewrite lost ones from memory.
func (w *progressWriter) checkNow(awaitedUntil time.Duration) {
	w.checkAt, w.awaitedUntil = 0, awaitedUntil
}

// advance starts the next write if there is one, and returns when to call it again.
func (w *progressWriter) advance(j *offset.Journal, now int64, boot time.Duration) time.Duration {
	switch {
	case w.running:
		return never
	case boot < w.retryAt:
		return w.retryAt
	}
	next := j.NextWrite(w.committer.limit, now, w.maxAge())
	if next == nil && boot >= w.checkAt {
		next, w.checkAt = j.Check(), boot+checkEvery
		if w.checking = next != nil; next == nil {
			w.awaitedUntil = 0
		}
	}
	switch {
	case next != nil:
		w.start(j, next)
	case w.committer.postponed: // A commit was waiting for this writer. Resume it; it starts any write that it needs.
		w.committer.resume()
	default:
		w.err, w.failures = nil, 0
	}
	return never
}

// writeNow moves completed offsets to the progress topic, so that the next commit fits in limit. It does nothing while a write
// is running, or during the backoff after a failed one.
func (w *progressWriter) writeNow(j *offset.Journal, limit int, now int64, boot time.Duration) {
	if !w.running && boot >= w.retryAt {
		if w.start(j, j.WriteNow(limit, now)); !w.running {
			w.start(j, j.NextWrite(limit, now, w.maxAge()))
		}
	}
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
	w.running = true
	s, claim, results := w.s, w.claim, w.results
	s.wg.Go(func() {
		ctx, cancel := context.WithTimeout(s.ctx, progressTimeout)
		defer cancel()
		err := write.Run(ctx, s.progressLog(), claim.Topic, claim.Partition)
		results <- func() { w.finish(j.Finish(write), err) }
	})
}

func (w *progressWriter) finish(changed bool, err error) {
	if w.checking && w.checkAt > 0 { // If checkAt is 0, another check was requested meanwhile, and a rebalance must wait for that one too.
		w.awaitedUntil = 0
	}
	if w.checking && err != nil {
		w.checkAt = 0
	}
	w.running, w.checking = false, false
	if w.committer.resume(); changed {
		w.committer.markDirty()
	}
	if w.err = err; err == nil {
		w.failures = 0
		return
	}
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
