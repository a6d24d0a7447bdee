package admin

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/tenant"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/state"
	"delay-scheduler/service/cluster/topicadmin"
)

const (
	// claimLife is how long after its last report a process may have gone on sending under a claim, with a margin for clock skew.
	claimLife = 2 * time.Second
	// maxClaimMillis is the most that members accept in state.Claim.OverMillis. It exceeds every window.
	maxClaimMillis = 1_000_000_000
)

// CopiedTarget is what a copy does to a target's pause or rate limit.
type CopiedTarget struct {
	Name   string       `json:"name"`
	Action CopyAction   `json:"action"`
	Pause  *state.Pause `json:"pause,omitempty"` // the pause that the configured group has afterwards
	Until  time.Time    `json:"until,omitzero"`  // with ActionLimit, the latest time until which earlier records count
}

// targetState is the content of a state topic.
type targetState struct {
	exists  bool
	changes map[string]state.Entry // the last pause or resume of each target
	used    map[string]usedLimit
}

// usedLimit says how many records may still count against a target's rate limit, and until when.
type usedLimit struct {
	records int
	until   int64 // epoch ms
}

func (k *copier) stateTopic(name string) state.Topic {
	return state.Topic{Name: name, Cluster: setup.Cluster(k.to, zap.NewNop()), Admin: k.admin, Log: zap.NewNop()}
}

func (k *copier) readState(ctx context.Context, name string, now int64) (targetState, error) {
	s := targetState{changes: map[string]state.Entry{}, used: map[string]usedLimit{}}
	reader, err := k.stateTopic(name).Open(ctx)
	switch {
	case errors.Is(err, connection.ErrUnknownTopic):
		return s, nil
	case errors.Is(err, state.ErrHidden):
		return s, fmt.Errorf("it is unknown whether targets are paused: grant Read on the state topic %s, even if it does not exist", name)
	case err != nil:
		return s, err
	}
	defer reader.Close()
	s.exists = true
	byProcess := map[string]map[string]usedLimit{} // from each process's last report
	err = reader.Load(ctx, func(e state.Entry) {
		switch {
		case e.Report == nil:
			s.changes[e.Target] = e
		case e.Report.Limits != nil:
			delete(byProcess, e.Report.Limits.Process)
			if used := k.usedLimits(e, now); len(used) > 0 {
				byProcess[e.Report.Limits.Process] = used
			}
		}
	})
	for _, used := range byProcess {
		for target, u := range used {
			sum := s.used[target]
			s.used[target] = usedLimit{sum.records + u.records, max(sum.until, u.until)}
		}
	}
	return s, err
}

// usedLimits returns the claims in a report that may still count. It takes a limit's whole period for its window, which is an
// upper bound: a member shortens what it reads to one window.
func (k *copier) usedLimits(e state.Entry, now int64) map[string]usedLimit {
	used := map[string]usedLimit{}
	for target, claim := range e.Report.Limits.Claims {
		i := k.to.Targets.LimitFor(target)
		if i < 0 {
			continue
		}
		limit := k.to.Targets.Limits[i]
		if limit.Period() <= claimLife { // A member that starts waits that long in any case.
			continue
		}
		u := usedLimit{records: claim.Count + claim.Over, until: e.Timestamp + claim.OverMillis}
		if claim.Count > 0 {
			u.until = max(u.until, e.Timestamp+(claimLife+limit.Period()).Milliseconds())
		}
		if u.records > 0 && u.until > now {
			used[target] = u
		}
	}
	return used
}

// planTargets returns the records to write to the configured state topic.
func (k *copier) planTargets(ctx context.Context) ([]state.Entry, error) {
	k.plan.Targets = []CopiedTarget{}
	fromName := k.from.StateTopic()
	toName := k.to.StateTopic()
	now := time.Now().UnixMilli()
	from, err := k.readState(ctx, fromName, now)
	switch {
	case err != nil:
		return nil, err
	case !from.exists && k.plan.options.StateTopic != "":
		return nil, fmt.Errorf("the state topic %s does not exist: check --from-state-topic", fromName)
	case !from.exists:
		return nil, nil
	}
	k.plan.StateTopic = fromName
	to, err := k.readState(ctx, toName, now)
	if err != nil {
		return nil, err
	}
	entries := append(k.planPauses(from, to), k.planLimits(from, to, now)...)
	// Without a state topic, the members could not share the limits, and would begin by waiting a whole window.
	needed := len(entries) > 0 || len(k.to.Targets.Limits) > 0
	if needed && !to.exists && !slices.Contains(k.plan.Create, toName) {
		k.plan.Create = append(k.plan.Create, toName)
	}
	if len(entries) > 0 && to.exists {
		if err := topicadmin.RequireCompacted(ctx, k.admin, toName); err != nil {
			return nil, err
		}
	}
	return entries, nil
}

// planPauses takes, for each target, the later of the two groups' pauses and resumes.
func (k *copier) planPauses(from, to targetState) (entries []state.Entry) {
	targets := slices.Concat(slices.Collect(maps.Keys(from.changes)), slices.Collect(maps.Keys(to.changes)))
	slices.Sort(targets)
	mask := setup.TenantMask(k.to)
	for _, target := range slices.Compact(targets) {
		topic, _, _ := tenant.Split(target)
		shown := mask.Joined(target)
		old := from.changes[target]
		own := to.changes[target]
		coversOthers := old.Pause != nil && old.Pause.Redelivery
		switch {
		case reflect.DeepEqual(old.Pause, own.Pause), !k.permits(topic) && !coversOthers:
		case old.Timestamp <= own.Timestamp:
			k.plan.Targets = append(k.plan.Targets, CopiedTarget{Name: shown, Action: ActionKeep, Pause: own.Pause})
		case old.Pause == nil:
			k.plan.Targets = append(k.plan.Targets, CopiedTarget{Name: shown, Action: ActionResume})
			entries = append(entries, old)
		default:
			k.plan.Targets = append(k.plan.Targets, CopiedTarget{Name: shown, Action: ActionPause, Pause: old.Pause})
			entries = append(entries, old)
		}
	}
	return entries
}

// permits reports whether a configured source may send to a target.
func (k *copier) permits(target string) bool {
	return slices.ContainsFunc(k.sources.Rules(), func(r *delay.Rules) bool { return r.Refuses(target) == "" })
}

// planLimits returns reports, as of a process that has stopped, with the records that still count against rate limits.
func (k *copier) planLimits(from, to targetState, now int64) (entries []state.Entry) {
	used := maps.Clone(to.used) // Compaction keeps only the last report, so it repeats the configured group's own.
	changed := false
	for _, target := range slices.Sorted(maps.Keys(from.used)) {
		old := from.used[target]
		own := to.used[target]
		if old.until <= own.until || !k.permits(target) {
			continue
		}
		used[target] = usedLimit{max(old.records, own.records), old.until}
		changed = true
		k.plan.Targets = append(k.plan.Targets, CopiedTarget{Name: target, Action: ActionLimit, Until: time.UnixMilli(old.until).UTC()})
	}
	if !changed {
		return nil
	}
	for targets := range slices.Chunk(slices.Sorted(maps.Keys(used)), state.MaxClaims) {
		limits := &state.Limits{Process: "copy-" + rand.Text(), Sequence: 1, Claims: map[string]state.Claim{}}
		for _, target := range targets {
			limit := k.to.Targets.Limits[k.to.Targets.LimitFor(target)]
			left := min(used[target].until-now, maxClaimMillis)
			limits.Claims[target] = state.Claim{Over: min(used[target].records, limit.Rate), OverMillis: left}
		}
		entries = append(entries, state.Entry{Report: &state.Report{Member: limits.Process, Limits: limits}})
	}
	return entries
}

func (k *copier) writeTargets(ctx context.Context) error {
	entries, err := k.planTargets(ctx)
	if err != nil {
		return err
	}
	name := k.to.StateTopic()
	if slices.Contains(k.plan.Create, name) {
		cluster, err := k.admin.Cluster(ctx)
		if err != nil {
			return err
		}
		if err := k.createTopic(ctx, preflight.PlanStateTopic(name, len(cluster.Brokers), nil)); err != nil {
			return err
		}
	}
	writer := state.Writer{Topic: k.stateTopic(name)}
	defer writer.Close()
	for _, e := range entries {
		if _, err := writer.Write(ctx, e); err != nil {
			return fmt.Errorf("copy the pauses and rate limits: %w", err)
		}
	}
	return nil
}
