package targets

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/tenant"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/state"
	"delay-scheduler/service/cluster/topicadmin"
)

// ErrInvalid means that a request is invalid. Nothing was changed.
var ErrInvalid = errors.New("invalid request")

// DefaultWait is the default of Request.Wait. It is longer than a rebalance after a crash takes, with the default
// session timeout.
const DefaultWait = 20 * time.Second

// Request asks to pause or resume a target, or one of its tenants.
type Request struct {
	Target string // TOPIC or TOPIC/TENANT
	Reason string // stored with a pause
	By     string // the operator's name, for the log
	// Redelivery also pauses or resumes the target's redelivery topics, through which retries return to one consumer group. A
	// pause then also covers redelivery topics that are created later. A tenant's pause always covers them.
	Redelivery bool
	// Wait is how long members have to confirm the change; 0 means DefaultWait.
	Wait time.Duration
}

// IsTenant reports whether the request names a tenant.
func (r *Request) IsTenant() bool { return strings.Contains(r.Target, "/") }

// Change is the result of a pause or resume, once it is stored in Kafka.
type Change struct {
	Target  Target `json:"target"`
	Changed bool   `json:"changed"` // false if the target was in that state already
	// InEffect says that every member has confirmed the change, or that none is running. Records
	// that were in flight may still arrive.
	InEffect    bool     `json:"in_effect"`
	Confirmed   int      `json:"confirmed"`             // the number of members that have confirmed
	Unconfirmed []string `json:"unconfirmed,omitempty"` // the names of the members that have not confirmed
	Warnings    []string `json:"warnings,omitempty"`
	// Redelivery is the state of the target's redelivery topics, whether or not the request included them.
	Redelivery []Target `json:"redelivery,omitempty"`
}

// RedeliveryNames returns the names of the target's redelivery topics.
func (c *Change) RedeliveryNames() (names []string) {
	for _, t := range c.Redelivery {
		names = append(names, t.Name)
	}
	return names
}

// Pause stops all members from sending to a target, until Resume. It creates the state topic if
// needed. Pausing again keeps the time of the first pause.
func (s *Service) Pause(ctx context.Context, r Request) (Change, error) {
	if err := r.validate(); err != nil {
		return Change{}, err
	}
	var c Change
	exists, err := s.existingTopics(ctx, s.topic.Admin)
	if err == nil {
		_, err = s.planAny(r, r.pause(), exists, state.Decisions{}) // Reject an invalid request before creating the state topic.
	}
	if err == nil {
		err = s.requireTenantSupport(ctx, r)
	}
	if err == nil {
		err = s.prepareTopic(ctx)
	}
	if err == nil {
		c, err = s.change(ctx, r, r.pause(), exists)
	}
	if err != nil {
		return c, fmt.Errorf("pause %s: %w", s.shown(r.Target), err)
	}
	return c, nil
}

// Resume ends a pause. It also ends the warning about a previous group's pause of the target.
func (s *Service) Resume(ctx context.Context, r Request) (Change, error) {
	if err := r.validate(); err != nil {
		return Change{}, err
	}
	var c Change
	exists, err := s.existingTopics(ctx, s.topic.Admin)
	if err == nil {
		err = s.prepareResume(ctx, r.Target, exists)
	}
	if err == nil {
		c, err = s.change(ctx, r, nil, exists)
	}
	if err != nil {
		return c, fmt.Errorf("resume %s: %w", s.shown(r.Target), err)
	}
	return c, nil
}

func (r *Request) pause() *state.Pause {
	return &state.Pause{Since: wall.Now().UTC().Truncate(time.Millisecond), Reason: r.Reason, By: r.By}
}

func (r *Request) validate() error {
	if r.Wait <= 0 {
		r.Wait = DefaultWait
	}
	target, err := ParseTarget(r.Target)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	r.Target = target
	for _, text := range [][2]string{{"reason", r.Reason}, {"operator name", r.By}} {
		if len(text[1]) > state.MaxText || !utf8.ValidString(text[1]) {
			return fmt.Errorf("%w: the %s must be UTF-8 text of at most %d bytes", ErrInvalid, text[0], state.MaxText)
		}
	}
	return nil
}

// prepareTopic creates the state topic if it is missing, or else checks that it is compacted, so that pauses do not expire.
func (s *Service) prepareTopic(ctx context.Context) error {
	admin := s.topic.Admin
	name := s.topic.Name
	switch _, err := s.topic.Bounds(ctx); {
	case err == nil:
		return topicadmin.RequireCompacted(ctx, admin, name)
	case !errors.Is(err, connection.ErrUnknownTopic):
		return err
	}
	if err := ensureTopic(ctx, s.topic, s.log); err != nil {
		return fmt.Errorf("%w (scheduler topics create --pause creates it with other credentials)", err)
	}
	return nil
}

func ensureTopic(ctx context.Context, t state.Topic, log *zap.Logger) error {
	cluster, err := t.Admin.Cluster(ctx)
	if err != nil {
		return err
	}
	return topicadmin.Ensure(ctx, t.Admin, preflight.PlanStateTopic(t.Name, len(cluster.Brokers), nil), log)
}

// Preview is a dry run of Pause or Resume. It fills only Change.Target, Changed, Redelivery and Warnings.
func (s *Service) Preview(ctx context.Context, r Request, paused bool) (Change, error) {
	if err := r.validate(); err != nil {
		return Change{}, err
	}
	exists, err := s.existingTopics(ctx, s.topic.Admin)
	if err != nil {
		return Change{}, err
	}
	var warnings []string
	stored, err := s.topic.Decisions(ctx)
	switch {
	case errors.Is(err, state.ErrHidden) && s.config.Targets.StateTopic == "":
		warnings = []string{"pauses are not shown: " + err.Error()}
	case err != nil && !errors.Is(err, connection.ErrUnknownTopic):
		return Change{}, err
	}
	var pause *state.Pause
	if paused {
		pause = r.pause()
	}
	e, err := s.planAny(r, pause, exists, stored)
	if err == nil && paused {
		err = s.requireTenantSupport(ctx, r)
	}
	if err != nil {
		return Change{}, err
	}
	c := s.outcome(r, &e, exists, stored)
	c.Warnings = append(warnings, c.Warnings...)
	return c, nil
}

// change writes a pause to the state topic, or a resume if pause is nil. It writes even if the target is
// already in that state, so that repeating a command asks the members to confirm again.
func (s *Service) change(ctx context.Context, r Request, pause *state.Pause, exists map[string]bool) (Change, error) {
	reader, err := s.topic.Open(ctx)
	if pause == nil && errors.Is(err, connection.ErrUnknownTopic) {
		return Change{Target: s.outcome(r, &edit{}, exists, state.Decisions{}).Target, InEffect: true}, nil
	}
	if err != nil {
		return Change{}, err
	}
	defer reader.Close()
	stored := state.NewDecisions()
	if err := reader.Load(ctx, stored.Apply); err != nil {
		return Change{}, err
	}
	e, err := s.planAny(r, pause, exists, stored)
	if err != nil {
		return Change{}, err
	}
	writer := state.Writer{Topic: s.topic}
	defer writer.Close()
	var entry state.Entry
	for _, entry = range e.entries {
		log := s.log.With(zap.String("target", s.shown(entry.Target)), zap.Bool("paused", entry.Pause != nil), zap.String("by", r.By), zap.String("reason", r.Reason))
		if entry.Offset, err = writer.Write(ctx, entry); err != nil {
			log.Warn("target change not acknowledged") // The change may have been stored anyway, so log it.
			return Change{}, err
		}
		log.Info("target change stored", zap.Int64("offset", entry.Offset))
	}
	c := s.outcome(r, &e, exists, stored)
	limited, cancel := context.WithTimeout(ctx, r.Wait)
	defer cancel()
	s.confirm(limited, reader, entry, &c) // Members apply entries in order, so confirming the last one confirms all.
	return c, nil
}

// planAny returns the entries to write for a pause of a target or a tenant, or for a resume if pause is nil.
func (c catalog) planAny(r Request, pause *state.Pause, exists map[string]bool, stored state.Decisions) (edit, error) {
	if r.IsTenant() {
		return c.planTenant(r, pause, stored.Tenants)
	}
	return c.plan(r, pause, exists, stored.Pauses)
}

// outcome applies the pauses and resumes in the edit e to stored, and returns a Change with the target's resulting state.
func (c catalog) outcome(r Request, e *edit, exists map[string]bool, stored state.Decisions) Change {
	for _, entry := range e.entries {
		stored.Apply(entry)
	}
	change := Change{Target: c.target(r.Target, exists[r.Target], stored.Pauses)}
	if r.IsTenant() {
		change = c.tenantOutcome(r, exists, stored)
	}
	change.Changed = e.changed
	for _, name := range e.redelivery {
		change.Redelivery = append(change.Redelivery, c.target(name, exists[name], stored.Pauses))
	}
	if change.Target.Paused && !change.Target.Exists {
		topic, _, _ := tenant.Split(r.Target)
		change.Warnings = append(change.Warnings, fmt.Sprintf("there is no topic %s, or access to it is denied: check the name", topic))
	}
	if n := stored.Tenants.Count(r.Target); n > 0 && !change.Target.Paused {
		change.Warnings = append(change.Warnings, fmt.Sprintf("%s still has %s (see scheduler targets list)", r.Target, human.Plural(n, "paused tenant")))
	}
	change.Warnings = append(change.Warnings, e.warnings(r, change.Target.Paused, stored.Pauses)...)
	return change
}
