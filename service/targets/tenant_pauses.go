package targets

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/tenant"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/state"
)

// ParseTarget checks a typed TOPIC or TOPIC/TENANT, and returns it as it is stored. Its errors repeat no tenant's name.
func ParseTarget(typed string) (string, error) {
	topic, name, isTenant := tenant.Split(typed)
	switch {
	case !delay.ValidTopic(topic):
		return "", fmt.Errorf("the target %.260q is not a topic name: name one topic, with at most 249 letters, digits, dots, _ and -", topic)
	case isTenant && name == "":
		return "", fmt.Errorf("the tenant of %s is empty: name one, or name only %s for the whole target", topic, topic)
	case strings.Contains(name, "*"):
		return "", fmt.Errorf("a pause takes no pattern: name one tenant, or name only %s for all of them", topic)
	}
	return tenant.Join(topic, tenant.Name([]byte(name))), nil
}

// shown returns TOPIC or TOPIC/TENANT as logs and answers may have it.
func (c catalog) shown(target string) string { return setup.TenantMask(c.config).Joined(target) }

// planTenant is plan for a tenant. A resume needs no tenant header, so that a pause can be ended after the header was removed.
func (c catalog) planTenant(r Request, pause *state.Pause, stored *state.TenantPauses) (edit, error) {
	topic, name, _ := tenant.Split(r.Target)
	before := stored.Of(topic, name)
	if why := c.refusesTenant(topic, pause != nil, stored); why != "" && before == nil {
		return edit{}, fmt.Errorf("%w: %s", ErrInvalid, why)
	}
	if pause != nil && before != nil {
		pause.Since = before.Since
		if pause.Reason == "" {
			pause = before
		}
	}
	return edit{entries: []state.Entry{{Target: r.Target, Pause: pause}}, changed: (pause == nil) != (before == nil)}, nil
}

// refusesTenant returns why a tenant of a topic that is not paused cannot be paused, or resumed. It returns "" if it can.
func (c catalog) refusesTenant(topic string, pause bool, stored *state.TenantPauses) string {
	_, total := stored.Counts()
	switch business := c.sources.BusinessOf(topic); {
	case business != topic:
		return fmt.Sprintf("%s is a redelivery topic, and a tenant's pause covers its retries: name the tenant of %s", topic, business)
	case !pause:
		return ""
	case c.config.Targets.TenantHeader == "":
		return "this configuration has no tenants: set targets.tenant_header, here and on every member"
	case total >= state.MaxPausedTenants:
		return fmt.Sprintf("the group has %d paused tenants, which is the limit: resume one first (see scheduler targets list)", total)
	}
	return c.refuses(topic)
}

// requireTenantSupport fails if a running member would ignore a tenant's pause. If the ACLs hide the members, the
// confirmation reports that.
func (s *Service) requireTenantSupport(ctx context.Context, r Request) error {
	if !r.IsTenant() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, max(r.Wait, DefaultWait))
	defer cancel()
	group, err := inspect.StableGroup(ctx, s.topic.Admin, s.config.Group.ID)
	if err != nil && !connection.IsForbidden(err) {
		return fmt.Errorf("check that the members can pause tenants: %w", err)
	}
	var old, differing []string
	for _, m := range group.Members {
		switch supported, sameHeader := setup.AnnouncedTenants(m.Subscription.Rules, s.config); {
		case !supported:
			old = append(old, m.Name())
		case !sameHeader:
			differing = append(differing, m.Name())
		}
	}
	switch {
	case old != nil:
		return fmt.Errorf("%w: members before release 1.2.0 ignore a tenant's pause: upgrade %s, or pause the whole target", ErrInvalid, Names(old))
	case differing != nil:
		return fmt.Errorf("%w: targets.tenant_header is %q here, but not on %s: give all the same one", ErrInvalid, s.config.Targets.TenantHeader, Names(differing))
	}
	return nil
}

// tenantOutcome is outcome for a tenant. stored must already include the edit.
func (c catalog) tenantOutcome(r Request, exists map[string]bool, stored state.Decisions) Change {
	topic, name, _ := tenant.Split(r.Target)
	pause := stored.Tenants.Of(topic, name)
	change := Change{Target: Target{Name: c.shown(r.Target), Exists: exists[topic], Paused: pause != nil, Pause: pause}}
	if _, paused := stored.Pauses.Of(topic); paused {
		change.Warnings = []string{fmt.Sprintf("the whole target stays paused (scheduler targets resume %s)", topic)}
	}
	return change
}

// TenantFilter reports whether a record with these headers belongs to a paused tenant of the target.
type TenantFilter = func(target string, headers []delay.Header) bool

// tenantFilter returns nil if no tenant is paused.
func (c catalog) tenantFilter(stored *state.TenantPauses) TenantFilter {
	header := c.config.Targets.TenantHeader
	if _, total := stored.Counts(); total == 0 || header == "" {
		return nil
	}
	return func(target string, headers []delay.Header) bool {
		return stored.Paused(c.sources.BusinessOf(target), tenant.Name(delay.Find(headers, header))) && c.governs(target)
	}
}

// PausedTenants reads which records a replay must skip. It returns nil if there are none. Rules reports missing ACLs.
func (s *Service) PausedTenants(ctx context.Context) (TenantFilter, error) {
	if s.config.Targets.TenantHeader == "" {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	if err := s.learnBusinesses(ctx, s.topic.Admin); err != nil {
		return nil, err
	}
	stored, err := s.topic.Decisions(ctx)
	if isDenied(err) || errors.Is(err, connection.ErrUnknownTopic) {
		return nil, nil
	}
	return s.tenantFilter(stored.Tenants), err
}

// PausedTenants is like Service.PausedTenants, with the pauses as last read.
func (t *Throttle) PausedTenants(ctx context.Context) (TenantFilter, error) {
	if t.config.Targets.TenantHeader == "" {
		return nil, nil
	}
	err := t.refresh(ctx)
	return t.tenantFilter(t.guest.member.Decisions().Tenants), err
}

// tenantWarning is for a replay to a topic with paused tenants. Its plan can count only the dead letters that it reads.
func (c catalog) tenantWarning(topic string) string {
	if c.config.Targets.TenantHeader == "" {
		return topic + " has paused tenants, but this replay sends their dead letters: set targets.tenant_header"
	}
	return topic + " has paused tenants, whose dead letters are skipped and stay open"
}
