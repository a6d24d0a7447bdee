package pending

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/tenant"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/state"
)

// pauseHistory is what the state topic says of pauses, and the configuration of rate limits. It does not say when a pause began
// that has ended.
type pauseHistory struct {
	targets *config.Targets
	pauses  state.Pauses
	resumes map[string]state.Resume
	err     error // why it is unknown

	sources *setup.Sources
	// tenantsUntil says for each business topic until when any of its tenants was paused, in epoch ms.
	tenantsUntil map[string]int64
}

func (s *Service) readPauseHistory(ctx context.Context) (h pauseHistory) {
	ctx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	topic := state.Topic{Name: s.config.StateTopic(), Cluster: setup.Cluster(s.config, s.log), Admin: s.admin, Log: s.log}
	h.targets = &s.config.Targets
	decisions, err := topic.Decisions(ctx)
	h.pauses = decisions.Pauses
	h.resumes = decisions.Resumes
	h.err = err
	h.sources = s.sources
	listed, _ := s.admin.Topics(ctx) // After a failure, the business topics of the configuration remain.
	for _, t := range listed {
		s.sources.AddTopics(slices.Values([]string{t.Name}))
	}
	h.tenantsUntil = tenantsPausedUntil(decisions)
	unused := errors.Is(h.err, state.ErrHidden) && s.config.Targets.StateTopic == ""
	if unused || errors.Is(h.err, connection.ErrUnknownTopic) {
		h.err = nil
	}
	return h
}

func tenantsPausedUntil(d state.Decisions) map[string]int64 {
	until := map[string]int64{}
	for target, resume := range d.Resumes {
		if topic, _, isTenant := tenant.Split(target); isTenant {
			until[topic] = max(until[topic], resume.At.UnixMilli())
		}
	}
	counts, _ := d.Tenants.Counts()
	for topic := range counts {
		until[topic] = math.MaxInt64
	}
	return until
}

// count notes a dropped record that may have been waiting for a pause or a rate limit at dropBefore.
func (h pauseHistory) count(n *HeldCount, target string, e entry, dropBefore int64) {
	record := pausedCount{records: 1, firstDue: e.due}
	pause, paused := h.pauses.Of(target)
	resume, resumed := h.resumes[target]
	switch limit := h.sources.LimitFor(target); {
	case paused && max(e.due, e.since) >= pause.Since.UnixMilli():
		n.paused.add(pausedTarget{target, "that fell due during its pause, and so were never sent"}, record)
	case resumed && resume.At.UnixMilli() >= dropBefore:
		n.paused.add(pausedTarget{target, "that may have waited for its pause, which ended only later"}, record)
	case h.tenantsUntil[h.sources.BusinessOf(target)] >= dropBefore:
		n.paused.add(pausedTarget{target, "that may have waited for a pause of their tenant"}, record)
	case h.targets.LimitsTenantsOf(target, h.sources.BusinessOf(target)):
		n.paused.add(pausedTarget{target, "that may have waited for the rate of their tenant"}, record)
	case limit >= 0:
		n.limited.add(target, h.targets.Limits[limit], dropBefore, record)
	}
}

type pausedTarget struct {
	name string
	why  string // describes its records in a warning
}

type pausedCount struct{ records, firstDue int64 }

func (c pausedCount) plus(more pausedCount) pausedCount {
	if c.records == 0 {
		return more
	}
	return pausedCount{records: c.records + more.records, firstDue: min(c.firstDue, more.firstDue)}
}

// pausedCounts counts the records that a decision would drop although they waited for a pause or a rate limit.
type pausedCounts map[pausedTarget]pausedCount

func (c pausedCounts) add(target pausedTarget, more pausedCount) { c[target] = c[target].plus(more) }

// PauseWarnings names the records that the counted decision would drop although they were waiting for a pause or a rate limit.
func PauseWarnings(counts map[delay.Position]HeldCount) []string {
	all := pausedCounts{}
	limited := limitedCounts{}
	for _, n := range counts {
		if n.pausesErr != nil && n.Drop > 0 {
			return []string{pausesUnknown(n.pausesErr)}
		}
		for target, more := range n.paused {
			all.add(target, more)
		}
		for target, l := range n.limited {
			for _, band := range l.bands {
				limited.add(target, l.limit, l.before, band)
			}
		}
	}
	for target, l := range limited {
		if waiting := l.backlog(); waiting.records > 0 {
			all.add(pausedTarget{target, "that its rate limit cannot have let through by then"}, waiting)
		}
	}
	var warnings []string
	for target, n := range all {
		warnings = append(warnings, fmt.Sprintf("this drops %s for %s %s; to keep them, send all held records, or those due since %s (which repeats any that were sent)",
			human.Plural(n.records, "record"), target.name, target.why, time.UnixMilli(n.firstDue).UTC().Format(time.RFC3339Nano)))
	}
	slices.Sort(warnings)
	return warnings
}

func pausesUnknown(err error) string {
	return "it is unknown whether this drops records that were waiting for a pause or a rate limit: " + err.Error()
}

// WarnOfPauses is CountHeld followed by PauseWarnings. It reads no source unless a target was paused or is limited.
func (s *Service) WarnOfPauses(ctx context.Context, dropBefore map[delay.Position]int64) []string {
	history := s.readPauseHistory(ctx)
	switch {
	case history.err != nil:
		return []string{pausesUnknown(history.err)}
	case len(history.pauses)+len(history.resumes)+len(history.tenantsUntil)+len(history.targets.Limits) == 0:
		return nil
	}
	counts, err := s.countHeld(ctx, dropBefore, history)
	if err == nil && len(counts) < len(dropBefore) {
		err = errNotLoaded
	}
	if err != nil {
		return append(PauseWarnings(counts), pausesUnknown(err))
	}
	return PauseWarnings(counts)
}
