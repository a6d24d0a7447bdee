package targets

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/state"
)

const (
	// searchInterval is the time between searches for previous groups' pauses. While one is undecided, or the search fails,
	// kafka.metadata_refresh is used instead.
	searchInterval = 10 * time.Minute
	searchTimeout  = time.Minute
	// firstSearchLimit is how long failing searches delay a new group. The lookups of a partition without a commit take as long.
	firstSearchLimit = 10 * time.Minute
	// searchPoll is short, because it delays the first start of every group.
	searchPoll = 10 * time.Millisecond
)

// WatchPrevious looks for targets that a previous group has paused, until ctx ends. Those pauses do not apply after a change of
// group.id, so a new group waits, and another is degraded, until an operator pauses or resumes the target in this group.
func (m *Member) WatchPrevious(ctx context.Context, sources *setup.Sources) {
	admin, err := setup.Admin(m.config)
	if err != nil {
		m.log.Error("cannot look for the pauses of previous groups", zap.Error(err))
		return
	}
	defer admin.Close()
	for ready, _ := m.Ready(); !ready; ready, _ = m.Ready() {
		if !wait.Sleep(ctx, firstLoadRetry) {
			return
		}
	}
	warned := map[string]bool{}
	list := inspect.NewTopicList(setup.SourceNames(m.config), inspect.IsDefaultStateTopic)
	for {
		limited, cancel := wait.WithTimeout(ctx, searchTimeout)
		previous, err := inspect.PreviousStates(limited, admin, list, m.config, sources)
		if err == nil {
			m.setPrevious(previous)
			err = m.keepResumes(limited, previous)
		}
		cancel()
		if err != nil && ctx.Err() == nil {
			m.log.Debug("the search for the pauses of previous groups has failed", zap.Error(err))
		}
		for _, s := range previous {
			if s.Err != "" && !warned[s.Topic] {
				warned[s.Topic] = true
				m.log.Warn("cannot read whether a previous group has paused targets; its pauses do not apply here", zap.String("group", s.Group), zap.String("error", s.Err))
			}
		}
		interval := searchInterval
		unread := slices.ContainsFunc(previous, func(s preflight.PreviousState) bool { return s.Err != "" })
		if err != nil || unread || m.previousTroubles() != nil {
			interval = min(interval, max(m.config.Kafka.MetadataRefresh, pollInterval))
		}
		if !m.hasSearched() {
			interval = pollInterval
		}
		if !wait.Sleep(ctx, interval) {
			return
		}
	}
}

// MayCreateGroup returns an error while a previous group has paused a target on which no operator has decided, because a new
// group would send to it. It first waits for the search of WatchPrevious.
//
// Only commits for our sources prove that a group came before ours. Other pauses only warn, or one in another service could stop us.
func (m *Member) MayCreateGroup(ctx context.Context) error {
	began := time.Now()
	// The search needs our own state topic. If that is unreadable, the member joins and reports it.
	for !m.hasSearched() && m.stateTroubles() == nil {
		if time.Since(began) >= firstSearchLimit {
			m.log.Warn("the search for the pauses of previous groups keeps failing: starting without them")
			return nil
		}
		if !wait.Sleep(ctx, searchPoll) {
			return context.Cause(ctx)
		}
	}
	for _, s := range m.undecided() {
		if findings := s.Findings(); s.HasCommits && findings != nil {
			return errors.New(findings[0].Found + ": " + findings[0].Do)
		}
	}
	return nil
}

func (m *Member) hasSearched() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.searched
}

// setPrevious stores the result of a search. A group whose state topic could not be read keeps its known pauses.
func (m *Member) setPrevious(found []preflight.PreviousState) {
	m.mu.Lock()
	defer m.mu.Unlock()
	known := m.previous
	m.previous = nil
	m.searched = true
	for _, s := range found {
		i := slices.IndexFunc(known, func(k preflight.PreviousState) bool { return k.Topic == s.Topic })
		if s.Err != "" && i >= 0 {
			s = known[i]
		}
		m.previous = append(m.previous, s)
	}
}

// keepResumes stores for good the resumes that have answered a previous group's pause. Otherwise the warning would return when
// compaction removes their tombstones.
func (m *Member) keepResumes(ctx context.Context, previous []preflight.PreviousState) error {
	m.mu.Lock()
	resumes := m.resumes
	m.mu.Unlock()
	writer := state.Writer{Topic: m.topic}
	defer writer.Close()
	for _, s := range previous {
		for _, p := range s.Paused {
			r := resumes[p.Name]
			if r.At.Before(p.Since) || !r.Kept.Before(p.Since) {
				continue
			}
			if _, err := writer.Write(ctx, state.Entry{Target: p.Name, Resumed: r.At}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *Member) previousTroubles() (troubles []kafkaio.Trouble) {
	for _, s := range m.undecided() {
		for _, f := range s.Findings() {
			troubles = append(troubles, kafkaio.Trouble{Reason: reasonPrevious, Subject: f.Subject, Detail: f.Found + ": " + f.Do})
		}
	}
	return troubles
}

// prepareResume creates the state topic if it is missing and a previous group has paused the target. The resume must then be
// stored, because it ends the members' warning.
func (s *Service) prepareResume(ctx context.Context, target string, exists map[string]bool) error {
	if exists[s.topic.Name] {
		return nil
	}
	previous, err := inspect.PreviousStates(ctx, s.topic.Admin, nil, s.config, s.sources)
	for _, group := range previous {
		if slices.ContainsFunc(group.Paused, func(p preflight.PausedTarget) bool { return p.Name == target }) {
			return s.prepareTopic(ctx)
		}
	}
	return err
}

// undecided returns the pauses of previous groups on which no operator has decided in this group.
func (m *Member) undecided() []preflight.PreviousState {
	m.mu.Lock()
	defer m.mu.Unlock()
	stored := m.Decisions()
	stored.Resumes = m.resumes
	// WatchPrevious logs unreadable pauses. Most such groups have paused nothing, and no command could end the warning.
	return slices.DeleteFunc(inspect.Undecided(m.previous, stored), func(s preflight.PreviousState) bool { return s.Err != "" })
}
