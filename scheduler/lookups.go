package scheduler

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/lookup"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/offset/evidence"
)

// lookupReportedAfter is how long a partition may wait for its lookups before the process is degraded. An ordinary start is faster.
const lookupReportedAfter = 10 * time.Second

// search is one lookup for the new partitions of an assignment. It outlives rebalances, and ends with the last of its partitions.
// One goroutine owns it, except for failure.
type search struct {
	evidence.Search

	name       string
	begin      func([]evidence.Partition) evidence.Search
	log        *zap.Logger
	partitions map[*partition]evidence.Partition
	failure    atomic.Pointer[error] // the latest
}

// planSearches returns the searches that new partitions need, and makes those partitions wait. Their loops must not run yet.
func (s *Scheduler) planSearches(partitions []*partition) (all []*search) {
	for _, l := range s.opts.Lookups {
		one := &search{name: l.Name, begin: l.Begin, log: s.log.With(zap.String("lookup", l.Name)), partitions: map[*partition]evidence.Partition{}}
		for _, p := range partitions {
			at := evidence.Partition{Topic: p.claim.Topic, ID: p.claim.Partition, Commit: p.intake.start.commit}
			if l.Needed(at) {
				one.partitions[p] = at
				p.awaited.searches = append(p.awaited.searches, one)
			}
		}
		if len(one.partitions) > 0 {
			one.Search = l.Begin(slices.Collect(maps.Values(one.partitions)))
			all = append(all, one)
		}
	}
	return all
}

func (s *Scheduler) startSearch(one *search) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping { // Some of its partitions may have no loop.
		return
	}
	ctx, cancel := context.WithCancel(s.ctx)
	s.wg.Go(func() {
		defer cancel()
		one.run(ctx)
	})
	s.wg.Go(func() {
		defer cancel()
		for p := range one.partitions {
			select {
			case <-p.quit:
			case <-ctx.Done():
			}
		}
	})
}

func (s *search) run(ctx context.Context) {
	complete := s.runForOwnCommits(ctx)
	var err error
	if !complete {
		err = lookup.Run(ctx, s.Continue, s.failed)
	}
	for waiting := s.partitions; ctx.Err() == nil; {
		waiting = s.answerAll(waiting, err)
		if len(waiting) == 0 || !wait.Sleep(ctx, evidence.LeftInterval) {
			return
		}
		s.Search = s.begin(slices.Collect(maps.Values(waiting)))
		err = lookup.Run(ctx, s.Continue, s.failed)
	}
}

// answerAll returns the partitions that go on waiting, because their topic is left to another group.
func (s *search) answerAll(partitions map[*partition]evidence.Partition, incomplete error) map[*partition]evidence.Partition {
	left := map[*partition]evidence.Partition{}
	for p, at := range partitions {
		if s.answer(p, incomplete) {
			left[p] = at
		}
	}
	if incomplete != nil && len(left) < len(partitions) {
		s.log.Warn("giving up a lookup: its partitions go on without the answer", zap.Error(incomplete))
	}
	return left
}

// runForOwnCommits searches for as long as a partition with an intact commit may wait. If that is not enough, it lets those
// partitions start.
func (s *search) runForOwnCommits(ctx context.Context) (complete bool) {
	trusted := maps.Clone(s.partitions)
	maps.DeleteFunc(trusted, func(_ *partition, at evidence.Partition) bool { return at.Commit != evidence.Own })
	if len(trusted) == 0 {
		return false
	}
	limited, cancel := context.WithTimeout(ctx, lookup.TrustedWait)
	defer cancel()
	err := lookup.Run(limited, s.Continue, s.failed)
	if err != nil && ctx.Err() == nil {
		s.log.Warn(s.name+" is incomplete: partitions with an intact commit start without it", zap.Error(err))
		for p := range trusted {
			s.answer(p, err)
		}
	}
	return err == nil
}

func (s *search) failed(err error) {
	if earlier := s.failure.Swap(&err); earlier == nil {
		s.log.Info("a lookup has failed: asking again", zap.Error(err))
	}
}

// answer gives a partition the result so far. It waits for the loop, which reads the search's state.
func (s *search) answer(p *partition, incomplete error) (leftAlone bool) {
	return p.s.ask(p, func(p *partition) bool {
		facts := &p.intake.start.facts
		before := *facts
		facts.Left = evidence.Left{} // Another search may have set it.
		s.AddTo(facts, s.partitions[p], incomplete)
		if facts.Left.Group != "" {
			p.awaited.leave(facts.Left)
			return true
		}
		if awaited := p.awaited.remove(s); !awaited {
			p.intake.warnOfLateEvidence(before)
		}
		return false
	})
}

// awaitedSearches are the searches for which a partition waits before it reads, sends or commits.
type awaitedSearches struct {
	searches []*search
	since    time.Duration // boot time
	then     func()        // starts the partition
	left     evidence.Left // the group to which the topic is or was left
}

func (a *awaitedSearches) leave(to evidence.Left) {
	if to.Kind != evidence.Undecided {
		a.left = to
	}
}

func (a *awaitedSearches) any() bool { return len(a.searches) > 0 }

func (a *awaitedSearches) leftAlone() bool { return a.any() && a.left.Group != "" }

// remove reports whether the partition has waited for s. It starts the partition after the last search.
func (a *awaitedSearches) remove(s *search) bool {
	i := slices.Index(a.searches, s)
	if i < 0 {
		return false
	}
	a.searches = slices.Delete(a.searches, i, i+1)
	if !a.any() {
		a.then()
		a.then = nil
	}
	return true
}

func (a *awaitedSearches) describe(st *PartitionStatus, boot time.Duration) {
	if !a.any() {
		return
	}
	if a.leftAlone() {
		st.Phase = phaseLeftAlone
		st.Fetch = a.left.Why()
		st.leftAdvice = a.left.Advice(st.Topic)
		st.Rebuilding = false
		return
	}
	names := make([]string, len(a.searches))
	for i, s := range a.searches {
		names[i] = s.name
		if err := s.failure.Load(); err != nil {
			names[i] += " (last error: " + (*err).Error() + ")"
		}
	}
	st.Fetch = "waiting for " + strings.Join(names, " and ")
	if boot-a.since >= lookupReportedAfter {
		st.lookup = "no commit says what was sent, so the partition is " + st.Fetch
	}
}

const phaseLeftAlone = "left_alone"

// LeftAlone reports whether the partition is not read, because another group reads its topic.
func (st *PartitionStatus) LeftAlone() bool { return st.Phase == phaseLeftAlone }

// restoreAfterSearches calls restore now, or when the partition's last search has ended.
func (p *partition) restoreAfterSearches(memory []remembered) {
	if !p.awaited.any() {
		p.restore(memory)
		return
	}
	start := &p.intake.start
	start.stage = deciding
	p.progress.suspend()
	p.awaited.since = p.clock.Boot()
	p.awaited.then = func() {
		start.waited = p.clock.Boot() - p.awaited.since
		if left := p.awaited.left; left.Kind == evidence.ToScheduler && len(start.facts.Others) == 0 { // Its commits may have been deleted since.
			start.facts.Others = []evidence.OtherCommit{{Group: left.Group, Offset: -1}}
		}
		start.skipNeedlessDecision()
		p.intake.rebuild = newRebuild(p.scope, &p.s.rebuilds) // Its duration is the estimate for refetches.
		p.restore(memory)
	}
}

// warnOfLateEvidence warns if a search has found a reason for a hold after the partition has started without it.
func (in *intake) warnOfLateEvidence(before evidence.Facts) {
	if in.start.stage == deciding || evidence.Decide(before).Action == evidence.Hold {
		return
	}
	if d := evidence.Decide(in.start.facts); d.Action == evidence.Hold {
		in.warn(degradedResent, d.Why+", and the search for it ended after the partition's start: "+evidence.SentAnyway)
	}
}
