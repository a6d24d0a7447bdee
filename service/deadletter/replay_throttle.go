package deadletter

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
)

// throttlePoll is how often a replay that waits for a target's rate limit asks again.
const throttlePoll = 20 * time.Millisecond

// Controls gives replays access to the pauses and rate limits that operators have set on target topics.
type Controls interface {
	// Read returns the current pauses and rate limits, for the dry run of a replay.
	Read(ctx context.Context) (TargetRules, error)
	// Unread returns a warning for each target topic that no consumer group reads, and for each lookup that failed.
	Unread(ctx context.Context, targets []string) []string
	// PausedTenants reads which records belong to paused tenants.
	PausedTenants(ctx context.Context) (TenantFilter, error)
	// Throttle returns a new Throttle for one replay. The caller must close it.
	Throttle() Throttle
}

// TenantFilter reports whether a record belongs to a paused tenant of its target. It is nil if no tenant is paused.
type TenantFilter = func(target string, headers []delay.Header) bool

// TargetRules describes the pauses and rate limits of targets.
type TargetRules interface {
	// Paused returns a message that describes the target topic's pause, or "" if the topic is known not to be paused.
	Paused(target string) string
	// Unshared returns an error message if the target topic has a rate limit and the replay cannot obtain its part of that
	// limit, which the schedulers divide through the state topic. Otherwise it returns "".
	Unshared(target string) string
	// Warnings returns messages for the user about a target topic: that a rate limit will slow or stall the replay.
	Warnings(target string) []string
}

// Throttle applies pauses and rate limits to one replay. One goroutine at a time uses it.
type Throttle interface {
	// Take returns how many of n waiting records may be sent to a target now, and counts them as in flight.
	Take(ctx context.Context, target string, n int) (int, error)
	// Settle reports that a batch has ended, so the records that Take allowed are no longer in flight.
	Settle()
	// Current returns the pauses and rate limits that Take currently applies.
	Current() TargetRules
	// PausedTenants returns which records belong to paused tenants now.
	PausedTenants(ctx context.Context) (TenantFilter, error)
	Close()
}

// pausedError stops a replay that has reached a record for a paused target. It describes the pause.
type pausedError string

func (e pausedError) Error() string { return string(e) }

// addControls adds the target topics' pauses and rate limits to a dry run's result. A pause prevents the replay, and a rate
// limit is a warning. A rate limit also prevents the replay if the replay cannot coordinate it with the schedulers.
func (p *Plan) addControls(ctx context.Context, c Controls) error {
	if c == nil || p.Total == 0 {
		return nil
	}
	rules, err := c.Read(ctx)
	if err != nil {
		return fmt.Errorf("check for paused targets: %w", brokerError{err})
	}
	var warnings []string
	for _, t := range p.Targets {
		if isNoTarget(t) {
			continue
		}
		if why := rules.Paused(t.Name); why != "" {
			p.Problems = append(p.Problems, why)
		}
		if why := rules.Unshared(t.Name); why != "" {
			p.Problems = append(p.Problems, why)
		}
		warnings = addWarnings(warnings, rules.Warnings(t.Name))
	}
	p.Warnings = append(p.Warnings, warnings...)
	p.warnOfUnreadTargets(ctx, c)
	return nil
}

func (c Cluster) pausedTenants(ctx context.Context) (TenantFilter, error) {
	if c.Controls == nil {
		return nil, nil
	}
	paused, err := c.Controls.PausedTenants(ctx)
	if err != nil {
		return nil, fmt.Errorf("check for paused tenants: %w", brokerError{err})
	}
	return paused, nil
}

// skipPaused removes the records of paused tenants from a batch. They cannot wait, because the other tenants' are behind them.
func (s *sender) skipPaused(ctx context.Context, b *replayBatch) error {
	if s.throttle == nil {
		return nil
	}
	paused, err := s.throttle.PausedTenants(ctx)
	if paused == nil || err != nil {
		return err
	}
	return s.skipWhere(ctx, b, tenantPaused, func(i int) bool { return paused(b.records[i].Topic, b.records[i].Headers) })
}

// addWarnings appends new warnings to a list, without duplicates and up to maxWarnings in total. It copies the list instead of
// writing to its backing array.
func addWarnings(all, more []string) []string {
	for _, w := range more {
		if len(all) < maxWarnings && !slices.Contains(all, w) {
			all = append(slices.Clip(all), w)
		}
	}
	return all
}

// admit waits until the targets' rate limits allow at least the first record of a batch. It returns how many leading records may
// be sent now. Records must go in order, because the replay's progress in a partition is a single committed offset.
func (s *sender) admit(ctx context.Context, b *replayBatch) (int, error) {
	if s.throttle == nil {
		return len(b.records), nil
	}
	for {
		n := 0
		for n < len(b.records) {
			target := b.records[n].Topic
			run := 1
			for n+run < len(b.records) && b.records[n+run].Topic == target {
				run++
			}
			may, err := s.throttle.Take(ctx, target, run)
			if err != nil {
				return 0, err
			}
			n += may
			if may < run {
				break
			}
		}
		if err := s.checkTargets(b, max(n, 1)); err != nil || n > 0 {
			return n, err
		}
		if !wait.Sleep(ctx, throttlePoll) {
			return 0, context.Cause(ctx)
		}
	}
}

// checkTargets fails if one of a batch's first n records has a paused target. It adds the targets' warnings to the replay's status.
func (s *sender) checkTargets(b *replayBatch, n int) error {
	if s.throttle == nil {
		return nil
	}
	rules := s.throttle.Current()
	seen := map[string]bool{}
	for i := range n {
		target := b.records[i].Topic
		if seen[target] {
			continue
		}
		seen[target] = true
		if why := rules.Paused(target); why != "" {
			return pausedError(why)
		}
		s.warn(rules.Warnings(target))
		if why := rules.Unshared(target); why != "" { // Only warn, because the cause may be a brief outage of the state topic.
			s.warn([]string{"the replay waits while " + why})
		}
	}
	return nil
}

func (j *replayJob) warn(warnings []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	known := len(j.status.Warnings)
	j.status.Warnings = addWarnings(j.status.Warnings, warnings)
	for _, w := range j.status.Warnings[known:] {
		j.log.Warn("replay warning", zap.String("replay", j.id), zap.String("warning", w))
	}
}
