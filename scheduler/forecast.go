package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/offset/decide"
)

const (
	forecastKeptFor = time.Second
	// forecastRecords is how many records one Forecast call may sample across all partitions. One partition samples at
	// most maxForecastRecords, which takes about a millisecond.
	forecastRecords    = 1 << 18
	minForecastRecords = 1 << 9
	maxForecastRecords = 1 << 14
	// forecastLoops is how many partitions count their records at once. The limit leaves CPU time for sending.
	forecastLoops = 4
)

type forecast struct {
	result *figures.Forecast
	at     time.Duration
}

// Forecast counts this process's pending records by due time and by target, from memory. Calls
// within a second share one result, which must not be changed. It fails only if ctx ends first.
func (s *Scheduler) Forecast(ctx context.Context) (*figures.Forecast, error) {
	var latest forecast
	select {
	case latest = <-s.forecasts:
		defer func() { s.forecasts <- latest }()
	case <-ctx.Done():
		return nil, fmt.Errorf("count pending records: %w", ctx.Err())
	}
	if at := s.parts.Clock.Boot(); latest.result == nil || at-latest.at >= forecastKeptFor {
		result, err := s.countPending(ctx)
		if err != nil {
			return nil, err
		}
		latest = forecast{result, at}
	}
	return latest.result, nil
}

func (s *Scheduler) countPending(ctx context.Context) (*figures.Forecast, error) {
	now := s.parts.Clock.Now()
	loops := s.all()
	limits := forecastLimits(loops)
	f := figures.NewForecast(now)
	targets := map[string]figures.Backlog{}
	answers := make([]<-chan *figures.Forecast, 0, len(loops))
	for i, p := range loops {
		for next := len(answers); next < min(i+forecastLoops, len(loops)); next++ {
			answers = append(answers, loops[next].askForecast(ctx, now, limits[next]))
		}
		select {
		case part := <-answers[i]:
			addForecast(f, targets, part)
		case <-p.quit:
		case <-ctx.Done():
			return nil, fmt.Errorf("count the pending records of %s/%d: the partition is busy: %w", p.claim.Topic, p.claim.Partition, ctx.Err())
		}
	}
	for _, b := range targets {
		f.Targets = append(f.Targets, b)
	}
	if len(f.Targets) > figures.MaxTargets {
		slices.SortFunc(f.Targets, func(a, b figures.Backlog) int {
			return cmp.Or(b.Waiting-a.Waiting, b.Pending-a.Pending, strings.Compare(a.Target, b.Target))
		})
		f.Targets = slices.Clone(f.Targets[:figures.MaxTargets])
		f.TargetsEstimated = true
	}
	slices.SortFunc(f.Targets, func(a, b figures.Backlog) int { return strings.Compare(a.Target, b.Target) })
	return f, nil
}

// forecastLimits returns how many records each partition may sample, in proportion to its pending records. Each gets at least an
// equal share, so that a small partition is still counted exactly beside a large one.
func forecastLimits(loops []*partition) []int {
	limits := make([]int, len(loops))
	total := 0
	for i, p := range loops {
		if st := p.status.latest.Load(); st != nil {
			limits[i] = st.Pending
			total += st.Pending
		}
	}
	for i, pending := range limits {
		share := max(pending*forecastRecords/max(total, 1), forecastRecords/len(loops))
		limits[i] = min(max(share, minForecastRecords), maxForecastRecords)
	}
	return limits
}

// askForecast asks a loop to count its pending records. The channel gets no answer if the loop or ctx ends first.
func (p *partition) askForecast(ctx context.Context, now time.Time, limit int) <-chan *figures.Forecast {
	answer := make(chan *figures.Forecast, 1)
	f := figures.NewForecast(now)
	fill := func(*figures.Range) {}
	for _, c := range [...]command{ // Three commands, so that the loop can send due records between them.
		func(p *partition) {
			if p.phase == gone {
				return
			}
			f, fill = p.store.Forecast(now, limit)
			f.Partitions = 1
			ignored := p.intake.candidate.foreign() || p.awaited.leftAlone()
			if p.reader.stalled || !p.intake.rebuild.done && !ignored {
				f.Incomplete = 1
			}
		},
		func(*partition) { fill(&f.Minute) },
		func(*partition) { fill(&f.Hour); answer <- f },
	} {
		select {
		case p.commands <- c:
		case <-p.quit:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
	return answer
}

// addForecast adds one partition's counts to f and to the map targets. The map is capped at twice MaxTargets entries,
// so that the caller can still choose the targets with the largest backlogs.
func addForecast(f *figures.Forecast, targets map[string]figures.Backlog, part *figures.Forecast) {
	f.Partitions += part.Partitions
	f.Incomplete += part.Incomplete
	f.Pending += part.Pending
	f.Due += part.Due
	for i, from := range part.Ranges() {
		to := f.Ranges()[i]
		to.Later += from.Later
		to.Estimated = to.Estimated || from.Estimated
		for step, n := range from.Counts {
			to.Counts[step] += n
		}
	}
	f.TargetsEstimated = f.TargetsEstimated || part.TargetsEstimated
	for _, b := range part.Targets {
		if sum, known := targets[b.Target]; known || len(targets) < 2*figures.MaxTargets {
			targets[b.Target] = figures.Backlog{Target: b.Target, Pending: sum.Pending + b.Pending, Waiting: sum.Waiting + b.Waiting}
		}
	}
}

// outlookWait is how long Outlooks lets a partition wait for the answer to its own requests, which saves the caller a poll.
const outlookWait = 2 * time.Millisecond

// Outlooks wakes every partition, and returns what each still has to do. With commit, uncommitted progress is committed
// at once, and counts as work until it is. It is meant for a caller that has moved the Clock (see Clock.Shift).
func (s *Scheduler) Outlooks(ctx context.Context, commit bool) ([]figures.Outlook, error) {
	partitions := s.all()
	answers := make(chan figures.Outlook, len(partitions))
	var waits []commandWait
	for _, p := range partitions {
		done := make(chan struct{})
		asked := p.do(func(p *partition) {
			hasProgress := p.intake.hasProgress() && !p.intake.candidate.undecided
			p.catchUp(commit && hasProgress)
			answers <- p.outlook(commit && hasProgress)
			close(done)
		})
		if asked {
			waits = append(waits, commandWait{done, p.quit})
		}
	}
	if !await(ctx, waits) {
		return nil, context.Cause(ctx)
	}
	outlooks := make([]figures.Outlook, len(answers))
	for i := range outlooks {
		outlooks[i] = <-answers
	}
	return outlooks, nil
}

// catchUp runs a turn, and further ones while the partition's requests are answered within outlookWait.
func (p *partition) catchUp(commit bool) {
	var timeout <-chan time.Time
	for {
		if commit && p.committer.unsaved >= unsavedProgress {
			p.committer.markUrgent()
		}
		p.turn()
		committing := commit && p.committer.inFlight
		if p.port.InFlight() == 0 && !p.barrier.asking && !committing {
			return
		}
		if timeout == nil {
			timeout = time.After(outlookWait)
		}
		select {
		case <-p.port.Ready():
		case w := <-p.barrier.answers:
			p.barrier.accept(p.store, w)
		case r := <-p.committer.results:
			p.commitAnswered(r)
		case <-timeout:
			return
		}
	}
}

func (p *partition) outlook(commit bool) figures.Outlook {
	o := figures.Outlook{Topic: p.claim.Topic, Partition: p.claim.Partition, Position: p.readPosition(), Next: figures.NothingDue}
	if p.phase == gone {
		return o
	}
	var overdue bool
	o.Waits, o.Next, overdue = p.store.Outlook()
	add := func(applies bool, reason figures.WaitReason, detail string) {
		if applies {
			o.Waits = append(o.Waits, figures.Wait{Subject: p.name, Reason: reason, Detail: detail})
		}
	}
	offsets := p.store.Offsets()
	hold := offsets.Hold()
	held := hold != nil && !hold.Decided && offsets.Kept() > 0
	add(held, figures.WaitHeld, "run scheduler offsets accept")
	add(overdue, figures.WaitBusy, "due records are not sent")
	add(commit && !p.committer.settled(), figures.WaitBusy, "its progress is not committed")
	// A partition that has not started would judge its records by the moved clock, and might hold them as overdue.
	starting := !p.intake.start.done() && !p.intake.candidate.undecided
	add(p.awaited.any(), figures.WaitBusy, "the partition waits for a lookup")
	add(starting || p.phase != running, figures.WaitBusy, "the partition is not running")
	return o
}

// readPosition returns the offset below which every record was scheduled or found to be another program's.
func (p *partition) readPosition() int64 {
	switch {
	case !p.intake.candidate.undecided:
		return p.store.Offsets().Next()
	case p.intake.candidate.skipped >= decide.ForeignAfter:
		return math.MaxInt64
	}
	return p.reader.logEnd
}
