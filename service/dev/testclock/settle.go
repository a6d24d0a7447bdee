package testclock

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"slices"
	"time"

	"delay-scheduler/devbroker"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/figures"
)

// How long a step waits before it goes on without something, in real time.
const (
	stallPatience  = 10 * time.Second // for work that makes no progress; long, because the machine may be loaded
	runnerPatience = 5 * time.Second
	shortPatience  = time.Second // for what may end soon: a rate limit, a circuit breaker, a transaction or a failure
)

const (
	quickPolls  = 8 // polls without a pause: most waits end sooner than a timer can fire
	slowestPoll = 20 * time.Millisecond
)

func patience(reason figures.WaitReason) time.Duration {
	switch reason {
	case figures.WaitPaused, figures.WaitHeld:
		return 0
	case figures.WaitBusy:
		return stallPatience
	default:
		return shortPatience
	}
}

func isLimit(reason figures.WaitReason) bool {
	return reason == figures.WaitRateLimit || reason == figures.WaitBreaker
}

type partitionID struct {
	topic     string
	partition int32
}

type waitKey struct {
	subject string
	reason  figures.WaitReason
}

// waiting is a wait that was seen at the last poll.
type waiting struct {
	detail   string
	progress int64 // changes when the subject gets on
	since    time.Time
}

// settler waits, for the length of one step, until all that is due is done or blocked.
type settler struct {
	clock  *Clock
	system *System

	next      int64             // the next due time, in epoch ms; valid after settle
	schedules []figures.Outlook // the runner's last answer
	askRunner bool              // that answer may be out of date
	commit    bool              // also wait for commits
	waits     map[waitKey]waiting
	// limitedSince has the time at which each rate limit or breaker was first met. Those let records through now and then, so
	// their patience is for the whole step.
	limitedSince map[string]time.Time
}

func newSettler(clock *Clock, system *System) *settler {
	return &settler{clock: clock, system: system, askRunner: true, limitedSince: map[string]time.Time{}}
}

// finish is the last settle of a step. It waits for commits too, from which commands and the API learn what is pending.
func (s *settler) finish(ctx context.Context) error {
	s.commit = true
	s.askRunner = true
	clear(s.limitedSince)
	return s.settle(ctx)
}

// settle waits until the logs are read to their ends and nothing is due. What is sent meanwhile may go to a source, so it
// repeats that, but no more often than a chain of records can need: other producers may never stop.
func (s *settler) settle(ctx context.Context) error {
	ends := s.system.LogEnds()
	const runAndLetter = 2 // a chain can begin with a schedule and its run
	for range s.system.MaxHops + runAndLetter {
		if err := s.await(ctx, ends); err != nil {
			return err
		}
		before := ends
		ends = s.system.LogEnds()
		if slices.Equal(ends, before) {
			break
		}
	}
	return nil
}

func (s *settler) await(ctx context.Context, ends []devbroker.LogEnd) error {
	for polls := 0; ; polls++ {
		if err := s.poll(ctx, ends); err != nil {
			return err
		}
		if !s.worthWaiting() {
			return nil
		}
		if polls < quickPolls {
			runtime.Gosched()
		} else if !wait.Sleep(ctx, min(time.Duration(polls)*time.Millisecond/quickPolls, slowestPoll)) {
			return context.Cause(ctx)
		}
	}
}

// poll wakes the runner and the partitions, and updates next and waits.
func (s *settler) poll(ctx context.Context, ends []devbroker.LogEnd) error {
	s.pollRunner(ctx, ends)
	outlooks, err := s.system.Scheduler.Outlooks(ctx, s.commit)
	if err != nil {
		return err
	}
	before := s.waits
	s.waits = map[waitKey]waiting{}
	s.next = figures.NothingDue
	positions := map[partitionID]int64{}
	outlooks = append(outlooks, s.schedules...)
	for _, o := range outlooks {
		positions[partitionID{o.Topic, o.Partition}] = o.Position
		s.next = min(s.next, o.Next)
	}
	behindTransaction := s.noteUnread(before, ends, positions)
	for _, o := range outlooks {
		for _, w := range o.Waits {
			// A named record waits until its partition is read to the end, so it waits for the transaction too.
			if w.Reason == figures.WaitBusy && behindTransaction[partitionID{o.Topic, o.Partition}] {
				w.Reason = figures.WaitTransaction
			}
			s.note(before, s.explain(w), int64(s.system.Tally.of(w.Subject)))
		}
	}
	return nil
}

// pollRunner asks the runner again only if its answer may have changed, because each question costs a commit.
func (s *settler) pollRunner(ctx context.Context, ends []devbroker.LogEnd) {
	if s.system.Runner == nil {
		return
	}
	unread := slices.ContainsFunc(ends, func(end devbroker.LogEnd) bool {
		return s.system.IsSchedule(end.Topic) && s.runnerIsBehind(end)
	})
	if !s.askRunner && !unread && s.nextRun() > s.clock.Now().UnixMilli() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, runnerPatience)
	defer cancel()
	s.schedules = s.system.Runner.Outlooks(ctx)
	s.askRunner = slices.ContainsFunc(s.schedules, func(o figures.Outlook) bool {
		return len(o.Waits) > 0 && o.Waits[0].Reason == figures.WaitBusy
	})
}

func (s *settler) runnerIsBehind(end devbroker.LogEnd) bool {
	for _, o := range s.schedules {
		if o.Topic == end.Topic && o.Partition == end.Partition {
			return len(o.Waits) == 0 && max(o.Position, end.Start) < end.End
		}
	}
	return end.Start < end.End
}

func (s *settler) nextRun() int64 {
	next := int64(figures.NothingDue)
	for _, o := range s.schedules {
		next = min(next, o.Next)
	}
	return next
}

// noteUnread notes the partitions that are not read to their ends, and returns those in which a transaction is the cause.
func (s *settler) noteUnread(before map[waitKey]waiting, ends []devbroker.LogEnd, positions map[partitionID]int64) map[partitionID]bool {
	behindTransaction := map[partitionID]bool{}
	for _, end := range ends {
		id := partitionID{end.Topic, end.Partition}
		position, assigned := positions[id]
		position = max(position, end.Start)
		if position >= end.End || assigned && s.system.IsSchedule(end.Topic) && !s.runnerIsBehind(end) {
			continue
		}
		w := figures.Wait{Subject: fmt.Sprintf("%s/%d", end.Topic, end.Partition), Reason: figures.WaitBusy, Detail: "it is not read to its end"}
		switch {
		case !assigned:
			w.Detail = "it is not assigned to the scheduler"
		case position >= end.Stable:
			behindTransaction[id] = true
			w.Reason = figures.WaitTransaction
			w.Detail = fmt.Sprintf("commit or abort the transaction at offset %d", end.Stable)
		}
		s.note(before, w, position)
	}
	return behindTransaction
}

// explain replaces the reason of a wait for a target that is known to fail.
func (s *settler) explain(w figures.Wait) figures.Wait {
	if w.Reason != figures.WaitBusy {
		return w
	}
	for _, failure := range s.system.Failures() {
		if failure.Subject == w.Subject {
			return figures.Wait{Subject: w.Subject, Reason: figures.WaitFailing, Detail: failure.Detail}
		}
	}
	return w
}

func (s *settler) note(before map[waitKey]waiting, w figures.Wait, progress int64) {
	key := waitKey{w.Subject, w.Reason}
	if _, noted := s.waits[key]; noted {
		return
	}
	since := time.Now()
	old, known := before[key]
	switch {
	case isLimit(w.Reason):
		since = cmp.Or(s.limitedSince[w.Subject], since)
		s.limitedSince[w.Subject] = since
	case known && old.progress == progress:
		since = old.since
	}
	s.waits[key] = waiting{detail: w.Detail, progress: progress, since: since}
}

func (s *settler) worthWaiting() bool {
	for key, w := range s.waits {
		if time.Since(w.since) < patience(key.reason) {
			return true
		}
	}
	return false
}

// blocked returns what the last settle has not waited for.
func (s *settler) blocked() []Blocked {
	all := []Blocked{}
	for key, w := range s.waits {
		all = append(all, Blocked{Subject: key.subject, Reason: key.reason, Detail: w.detail})
	}
	slices.SortFunc(all, func(a, b Blocked) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Reason, b.Reason))
	})
	return all
}
