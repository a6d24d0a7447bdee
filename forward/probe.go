package forward

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
)

const probeTimeout = 10 * time.Second

// prober stops (parks) a failing lane and probes its target with metadata requests and backoff. It then either lets it send again,
// or gives up so that the records are dead-lettered. Hold Forwarder.mu to call its methods, except for run and its helpers,
// which lock it themselves.
type prober struct {
	clock
	mu        *sync.Mutex // Forwarder.mu
	opts      *Options
	producer  *producerState
	lanes     *laneTable
	admission *admission
	parks     *prometheus.CounterVec

	log   laneLog
	spawn func(work func(context.Context)) // starts a goroutine that Forwarder.Close stops
}

// parkFor stops sending after the record s has failed with a produce error. If the failing partition can get its own lane, only
// that partition is stopped. Otherwise the whole target is.
func (pr *prober) parkFor(s *delivery, err *kafkaio.Error, at time.Duration) {
	l := s.lane
	if l.parent == nil && s.refusal == nil {
		if own := pr.lanes.isolate(l, err, at); own != nil {
			l = own
		}
	}
	l.probeFailed = false
	pr.park(l, err, at)
}

// park stops sending on a lane because its target is failing, and starts probing it.
func (pr *prober) park(l *sharedLane, err *kafkaio.Error, at time.Duration) {
	first := l.state != parked
	l.err = err
	l.noteError(err, at)
	if first {
		l.state = parked
		l.since = at
		l.epoch.Add(1)
		l.trials = 0
		l.waiting.expire(at + grantTimeout)
		if l.parent != nil {
			l.before = l.parent.resetSubmitting()
			l.parent.isolations++
			pr.lanes.publishIsolated(l.parent)
		}
		pr.parks.WithLabelValues(className(err.Class)).Inc()
		pr.log.write(at, "target unavailable: its records stay pending", l, err)
	}
	pr.noteRefusal(l, err, at)
	if first {
		pr.scheduleProbe(l, at)
		pr.start(l)
	}
}

// scheduleProbe sets the time of a failing lane's next probe. The backoff is random, to spread out lanes that failed together. A
// missing or forbidden target gets an extra probe when Options.GiveUpAfter expires. Its records are dead-lettered only once it has
// failed again after that time.
func (pr *prober) scheduleProbe(l *sharedLane, at time.Duration) {
	backoff := wait.Backoff(pr.opts.ProbeMin, pr.opts.ProbeMax, l.failed)
	l.failed++
	l.nextProbe = at + pr.opts.ProbeMin + rand.N(backoff-pr.opts.ProbeMin+1)
	if r := &l.refused; r.ongoing() && r.reason == nil {
		if end := r.firstAt + pr.opts.GiveUpAfter; end > at {
			l.nextProbe = min(l.nextProbe, end)
		}
	}
}

func (pr *prober) start(l *sharedLane) {
	if l.quit != nil || pr.producer.closed {
		return
	}
	quit := make(chan struct{})
	l.quit = quit
	pr.spawn(func(ctx context.Context) { pr.run(ctx, l, quit) })
}

// run probes a lane's target until the cluster reports it writable.
func (pr *prober) run(ctx context.Context, l *sharedLane, quit <-chan struct{}) {
	for {
		// Arm no timer for a zero wait: under the race detector, two expired timers in one synctest
		// bubble can crash the runtime (seen with Go 1.26).
		if wait := pr.untilProbe(l); wait > 0 {
			select {
			case <-time.After(wait):
				continue
			case <-l.hurry:
				continue
			case <-quit:
			case <-ctx.Done():
			}
			return
		}
		p := pr.beginProbe(l, quit)
		if p == nil {
			return
		}
		err := resolve(ctx, p, l)
		if ctx.Err() != nil {
			return
		}
		if pr.endProbe(l, err) {
			return
		}
	}
}

func resolve(ctx context.Context, p kafkaio.Producer, l *sharedLane) *kafkaio.Error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if l.parent != nil {
		return p.ResolvePart(ctx, l.target, l.partition.Index)
	}
	return p.Resolve(ctx, l.target)
}

func (pr *prober) untilProbe(l *sharedLane) time.Duration {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	if !l.submitted() || pr.producer.current == nil {
		return time.Millisecond
	}
	return max(l.nextProbe-pr.boot(), 0)
}

// beginProbe marks a probe as running and returns the producer to ask. It returns nil if the lane was dropped.
func (pr *prober) beginProbe(l *sharedLane, quit <-chan struct{}) kafkaio.Producer {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	select {
	case <-quit:
		return nil
	default:
	}
	l.probing = true
	return pr.producer.current
}

// endProbe applies the result of a probe, and reports whether probing is finished.
func (pr *prober) endProbe(l *sharedLane, err *kafkaio.Error) bool {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	at := pr.boot()
	l.probing = false
	l.probedAt = at
	if err == nil {
		pr.probeSucceeded(l, at)
		return true
	}
	l.probeFailed = true
	l.noteError(err, at)
	if err.Class == kafkaio.Fatal {
		pr.producer.fail(err)
	}
	if l.state == resolving {
		// The target's first metadata lookup failed. Report that probing is not finished, because park relies on this goroutine to
		// continue it and starts no other.
		pr.park(l, err, at)
		return false
	}
	l.err = err
	pr.noteRefusal(l, err, at)
	pr.scheduleProbe(l, at)
	return false
}

// probeSucceeded lets a new lane send freely. A lane that had failed is now recovering, and may send only a few test records,
// because a topic that is visible in metadata may still reject writes.
func (pr *prober) probeSucceeded(l *sharedLane, at time.Duration) {
	l.quit = nil
	l.refused.probeOKAt = at
	l.since = at
	if l.state == resolving {
		l.state = healthy
	} else {
		l.state = recovering
		l.trials = 0
	}
	pr.admission.serve(l, at)
}

// writeSucceeded resets a lane's backoff, and lets a recovering lane send freely again. It ignores the ack of a
// record that was sent before the lane's latest failure, which has an older epoch.
func (pr *prober) writeSucceeded(l *sharedLane, epoch uint32, at time.Duration) {
	if epoch != l.epoch.Load() {
		return
	}
	if l.refused.ongoing() {
		l.refused = noRefusals()
	}
	l.failed = 0
	l.written = true
	if l.state == recovering {
		l.state = healthy
		l.since = at
		l.err = nil
		l.trials = 0
		if l.parent != nil {
			pr.lanes.publishIsolated(l.parent)
		}
		pr.log.write(at, "target recovered", l, nil)
		pr.admission.serve(l, at)
	}
}

// trialAnswered handles the ack of a record that tested a recovering target under exactly-once. Test records are never committed,
// so the error class Aborted means success here.
//
// The lane is healthy only when all test records have an ack, so that no later record overtakes one of them. If any has another
// error, the test is repeated, because the rest may have been aborted without reaching the target.
func (pr *prober) trialAnswered(s *delivery, err *kafkaio.Error, at time.Duration) {
	l := s.lane
	l.txnTrialFailed = l.txnTrialFailed || err.Class != kafkaio.Aborted
	l.txnTrials--
	if l.txnTrials > 0 {
		return
	}
	if !l.txnTrialFailed {
		// Keep the backoff until a commit succeeds: a target may accept every test record and fail every transaction.
		failed := l.failed
		pr.writeSucceeded(l, s.epoch, at)
		l.failed = failed
	}
	l.txnTrialFailed = false
}

type laneLog struct {
	log      *zap.Logger
	limit    tokenBucket
	unlogged int // log lines that the rate limit has suppressed since the last one written
}

// write logs a lane's state change. It is rate-limited, because record headers can name any number of targets.
func (g *laneLog) write(at time.Duration, what string, l *sharedLane, err *kafkaio.Error) {
	if !g.limit.take(at) {
		g.unlogged++
		return
	}
	fields := []zap.Field{zap.String("target", l.name)}
	if g.unlogged > 0 {
		fields = append(fields, zap.Int("unlogged", g.unlogged))
		g.unlogged = 0
	}
	if err == nil {
		g.log.Info(what, fields...)
		return
	}
	fields = append(fields, zap.String("class", className(err.Class)), zap.Error(err.Err))
	g.log.Warn(what, fields...)
}

// stalledAfter is how long a record may go without a produce response before its target is reported as degraded. A timeout is
// needed because the producer keeps retrying an unresponsive broker and reports no error.
const stalledAfter = 10 * time.Second

// unanswered counts a lane's records in flight by the second in which they were sent, oldest first. It shows
// when a broker has stopped responding.
type unanswered []sentIn

type sentIn struct {
	second int32 // boot time in seconds
	n      int
}

func secondOf(at time.Duration) int32 { return int32(at / time.Second) }

func (u *unanswered) add(second int32, n int) {
	i := u.find(second)
	if i == len(*u) || (*u)[i].second != second {
		*u = slices.Insert(*u, i, sentIn{second: second})
	}
	(*u)[i].n += n
}

func (u *unanswered) remove(second int32, n int) {
	i := u.find(second)
	(*u)[i].n -= n
	if (*u)[i].n == 0 {
		*u = slices.Delete(*u, i, i+1)
	}
}

// find returns the index of a send time, or where to insert it. It searches from the end, since most
// records are acknowledged within a second.
func (u *unanswered) find(second int32) int {
	i := len(*u)
	for i > 0 && (*u)[i-1].second >= second {
		i--
	}
	return i
}

// stalled returns a message about the lane's records that have had no produce response for stalledAfter, or "" if there are
// none. throttled is true if a broker quota is the cause. Called with mu held.
func (f *Forwarder) stalled(l *sharedLane, at time.Duration) (detail string, throttled bool) {
	u := l.unanswered
	n := 0
	for _, h := range u {
		if secondOf(at)-h.second < secondOf(stalledAfter) {
			break
		}
		n += h.n
	}
	if n == 0 {
		return "", false
	}
	lasts := time.Duration(secondOf(at)-u[0].second) * time.Second
	if p := f.producer.current; p != nil && p.Throttled(l.target) {
		return fmt.Sprintf("throttled by a broker quota for %v; stalled records: %d", lasts, n), true
	}
	return fmt.Sprintf("no produce response for %v; stalled records: %d", lasts, n), false
}
