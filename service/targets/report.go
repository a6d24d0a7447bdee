package targets

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/boottime"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/service/cluster/state"
)

const (
	// reportInterval is how often a member reports while it uses a rate limit. Otherwise it reports every pollInterval.
	reportInterval = 200 * time.Millisecond
	// reportGap is the shortest time between two reports.
	reportGap = 20 * time.Millisecond
	// writeTimeout limits the write of a report to the state topic. Once stored, a report may let other members use this member's
	// default shares of the rate limits. So this member cannot fall back to those shares while the write is unfinished.
	writeTimeout = 10 * time.Second
	// failingRetry is the time between reports that keep failing. It is long, because brokers log every denied request.
	failingRetry = 5 * time.Second
)

var errNotReading = errors.New("the topic is missing or cannot be read")

// reporter writes a member's reports to the state topic: its requests for shares of the rate limits, its confirmations
// of pauses, and checkpoints. Without a rate limit in its configuration, it writes only when one of the other two is due.
type reporter struct {
	*Member
	write          func(context.Context, state.Entry) (int64, error)
	now            func() time.Duration
	last           state.Report // the last report that was written
	lastCheckpoint json.RawMessage
	failing        bool
	retryAt        time.Duration
}

func (m *Member) report(ctx context.Context) {
	writer := state.Writer{Topic: m.topic}
	defer writer.Close()
	r := reporter{Member: m, write: writer.Write, now: boottime.Now}
	timer := time.NewTimer(pollInterval)
	defer timer.Stop()
	for {
		began := time.Now()
		// Wake up regularly even when idle. This process may get a new member id without notice, and must then report again that it
		// obeys the current pauses.
		interval := pollInterval
		if r.turn(ctx) {
			interval = reportInterval
		}
		if !wait.Sleep(ctx, reportGap) {
			return
		}
		select {
		case <-m.Limiter.wake:
		case <-wait.Reset(timer, interval-time.Since(began)):
		case <-ctx.Done():
			return
		}
	}
}

// turn writes a report to the state topic if one is needed. If busy is true, the caller waits only reportInterval before the next
// call, rather than pollInterval.
func (r *reporter) turn(ctx context.Context) (busy bool) {
	r.mu.Lock()
	reading := r.reading
	next := state.Report{Member: r.group.MemberID(), Applied: r.applied}
	if !bytes.Equal(r.checkpoint, r.lastCheckpoint) {
		next.Checkpoint = r.checkpoint
	}
	r.mu.Unlock()
	busy = r.Limiter.dropIdle(r.now())
	if !reading {
		r.last = state.Report{} // Report again once the state topic can be read, because it may have been recreated.
	}
	confirm := reading && next.Applied > 0 && (next.Applied != r.last.Applied || next.Member != r.last.Member)
	switch {
	case next.Member == "":
	case !reading:
		if busy {
			r.note(errNotReading)
		}
	case r.failing:
		// The last write failed. Retry with a report that requests no shares of the rate limits, because a request gives up the
		// member's default shares, which it may be using now.
		if r.now() >= r.retryAt && (confirm || len(r.config.Targets.Limits) > 0) {
			r.send(ctx, next, nil)
		}
	default:
		var pages []*state.Limits
		pages, busy = r.Limiter.claims(r.now())
		if pages != nil || confirm || next.Checkpoint != nil {
			r.send(ctx, next, pages)
		}
	}
	return busy
}

func (r *reporter) send(ctx context.Context, next state.Report, pages []*state.Limits) {
	err := r.writePages(ctx, next, pages)
	if pages != nil {
		r.Limiter.written(err != nil, r.now())
	}
	switch {
	case err == nil:
		r.last = next
		if next.Checkpoint != nil {
			r.lastCheckpoint = next.Checkpoint
		}
	case r.failing:
		r.retryAt = r.now() + failingRetry
	default:
		r.retryAt = r.now() + pollInterval
	}
	if ctx.Err() == nil {
		r.note(err)
	}
}

// writePages writes a report once for each page of claims, or once without claims. The first page goes last, because the member
// takes its shares when it reads that one back.
func (r *reporter) writePages(ctx context.Context, report state.Report, pages []*state.Limits) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if pages == nil {
		pages = []*state.Limits{nil}
	}
	for _, limits := range slices.Backward(pages) {
		page := report
		page.Limits = limits
		if _, err := r.write(ctx, state.Entry{Report: &page}); err != nil {
			return err
		}
		report.Checkpoint = nil // One page is enough.
	}
	return nil
}

func (r *reporter) note(err error) {
	switch {
	case err != nil && !r.failing:
		r.log.Warn("cannot report to the state topic: each rate limit is divided by the number of members and allows nothing for one window after a start (an hour at 1/h), and this member cannot confirm pauses (scheduler check names the fix)",
			zap.String("topic", r.topic.Name), zap.Error(err))
	case err == nil && r.failing:
		r.log.Info("reporting to the state topic again", zap.String("topic", r.topic.Name))
	}
	r.failing = err != nil
	r.mu.Lock()
	exists := r.reading || r.degraded
	r.mu.Unlock()
	r.Limiter.setFallback(r.failing, exists)
}
