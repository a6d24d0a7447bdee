package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/internal/figures"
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
