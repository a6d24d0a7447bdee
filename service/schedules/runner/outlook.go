package runner

import (
	"context"
	"fmt"
	"time"

	"delay-scheduler/internal/figures"
)

// UseTestClock tells the runner that the broker stamps records with the runner's own clock. Call it before Run.
func (r *Runner) UseTestClock() {
	r.clock.ask = func(context.Context, string, int32) (time.Time, error) { return r.clock.local(), nil }
}

// SkipTo announces that a test clock is about to move to t. The skipped time is then no downtime, so every run in it is written.
func (r *Runner) SkipTo(t time.Time) { r.clock.skippedTo.Store(t.UnixMilli()) }

// Outlooks makes every partition write its due runs, and returns when each has its next one. A partition that is not done when
// ctx ends is reported as failing.
func (r *Runner) Outlooks(ctx context.Context) (all []figures.Outlook) {
	for _, m := range r.members() {
		o, ok := visit(ctx, m, (*partition).outlook)
		if !ok {
			o = m.unanswered(ctx)
		}
		all = append(all, o)
	}
	return all
}

// CountRuns returns how many unwritten runs are scheduled up to until. It stops counting once the result exceeds limit, and
// leaves out partitions that have not answered when ctx ends.
func (r *Runner) CountRuns(ctx context.Context, until time.Time, limit int) (total int) {
	for _, m := range r.members() {
		left := limit - total
		n, _ := visit(ctx, m, func(p *partition) int { return p.table.countRuns(until.UnixMilli(), left) })
		total += n
	}
	return total
}

// member is a partition with the stop channel of its current assignment.
type member struct {
	partition *partition
	stop      <-chan struct{}
}

func (r *Runner) members() (all []member) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.partitions {
		if !p.status.get().deleted {
			all = append(all, member{p, p.stop})
		}
	}
	return all
}

// visit starts a round, and then calls f on the partition's goroutine. ok is false if ctx or the assignment ends first.
func visit[T any](ctx context.Context, m member, f func(*partition) T) (result T, ok bool) {
	if m.partition.status.get().stopped {
		return result, false
	}
	answer := make(chan T, 1)
	visitor := func() { answer <- f(m.partition) }
	for visits := m.partition.visits; ; visits = nil {
		select {
		case visits <- visitor:
		case result = <-answer:
			return result, true
		case <-m.stop:
			return result, false
		case <-ctx.Done():
			return result, false
		}
	}
}

func (m member) unanswered(ctx context.Context) figures.Outlook {
	p := m.partition
	switch s := p.status.get(); {
	case s.stopped:
		return p.waiting(figures.WaitFailing, s.settings)
	case ctx.Err() == nil:
		return p.waiting(figures.WaitBusy, "the partition is being reassigned")
	case s.err != nil:
		return p.waiting(figures.WaitFailing, s.err.Error())
	}
	return p.waiting(figures.WaitFailing, "its schedules cannot be read to the end, or its runs cannot be written")
}

func (p *partition) waiting(reason figures.WaitReason, detail string) figures.Outlook {
	wait := figures.Wait{Subject: fmt.Sprintf("%s/%d", p.topic, p.id), Reason: reason, Detail: detail}
	return figures.Outlook{Topic: p.topic, Partition: p.id, Next: figures.NothingDue, Waits: []figures.Wait{wait}}
}

func (p *partition) outlook() figures.Outlook {
	if err := p.status.get().err; err != nil {
		return p.waiting(figures.WaitBusy, err.Error())
	}
	return figures.Outlook{Topic: p.topic, Partition: p.id, Position: p.position, Next: p.table.next()}
}

// countRuns returns the number of unwritten runs that are scheduled up to until, or limit+1 if there are more than limit.
func (t *table) countRuns(until int64, limit int) (n int) {
	n = min(len(t.firstRuns), limit+1)
	var segments []segment
	for _, e := range t.queue {
		segments = t.segments(segments[:0], e)
		for i := range segments {
			for at := segments[i].first(t.progress.Time); at <= until && n <= limit; at = segments[i].first(at) {
				n++
			}
		}
	}
	return n
}
