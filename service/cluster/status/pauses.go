package status

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/tenant"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/state"
)

const (
	// pauseGrace is how long a member may take to apply a pause. It looks for a new state topic once a second.
	pauseGrace = 3 * time.Second
	// pausesWait is how long a command waits for the stored pauses before it gives a verdict without them.
	pausesWait = 5 * time.Second
)

// StoredPauses is the content of the state topic. A member that may not see that topic cannot know what it misses, so only a
// comparison with the members' reports shows a pause that is not in force.
type StoredPauses struct {
	Topic   string // empty until the first read has ended
	Pauses  state.Pauses
	Tenants *state.TenantPauses // these go on changing after the View is made
	Err     string              // why this process cannot read them
	Denied  bool                // Err is a missing ACL
}

// PausedTenant is a tenant's stored pause.
type PausedTenant struct {
	Target string      `json:"target"`
	Tenant string      `json:"tenant"` // tenant.Hidden if the caller may not see it
	Pause  state.Pause `json:"pause"`
}

// Name returns the tenant as commands take it, such as hooks/acme.
func (p PausedTenant) Name() string { return tenant.Join(p.Target, p.Tenant) }

// PausedTenants lists the paused tenants, the latest first.
func PausedTenants(stored *state.TenantPauses, mask tenant.Mask) (all []PausedTenant) {
	for target, pause := range stored.All {
		topic, name, _ := tenant.Split(target)
		all = append(all, PausedTenant{Target: topic, Tenant: mask.Name(name), Pause: pause})
	}
	slices.SortFunc(all, func(a, b PausedTenant) int {
		return cmp.Or(b.Pause.Since.Compare(a.Pause.Since), cmp.Compare(a.Target, b.Target), cmp.Compare(a.Tenant, b.Tenant))
	})
	return all
}

// Ignoring returns the names of the members whose reports show that they do not obey the target's stored pause.
func (v *View) Ignoring(target string) (members []string) {
	pause, stored := v.Stored.Pauses.Of(target)
	if !stored {
		return nil
	}
	for i := range v.Members {
		if m := &v.Members[i]; m.State == Reporting && m.Report.ignores(target, pause) {
			members = append(members, m.Name)
		}
	}
	return members
}

func (r *Report) ignores(target string, pause state.Pause) bool {
	if r.DLQOnly || !r.Ready { // A member that has yet to read the pauses is not ready, and sends nothing.
		return false
	}
	if slices.ContainsFunc(r.Truncated, func(what string) bool { return strings.HasSuffix(what, " pauses") }) {
		return false
	}
	_, obeys := r.Pauses.Of(target)
	return !obeys && r.At.Sub(pause.Since) >= pauseGrace
}

// watchPauses keeps w.stored current until ctx ends.
func (w *watch) watchPauses(ctx context.Context, admin *kafkaadmin.Admin) {
	topic := state.Topic{Name: w.config.StateTopic(), Cluster: setup.Cluster(w.config, zap.NewNop()), Admin: admin, Log: zap.NewNop()}
	for ctx.Err() == nil {
		err := w.followPauses(ctx, topic)
		stored := StoredPauses{Topic: topic.Name, Denied: connection.IsForbidden(err)}
		if !errors.Is(err, connection.ErrUnknownTopic) {
			stored.Err = inspect.ErrText(err)
		}
		w.update(func() { w.stored = stored })
		retry := Interval
		if stored.Denied {
			retry = max(retry, w.config.Kafka.MetadataRefresh) // Brokers log every denied request.
		}
		wait.Sleep(ctx, retry)
	}
}

// followPauses reads the state topic until an error occurs. A poll would not do: after a resume, the members would seem to ignore
// the pause until the next one.
func (w *watch) followPauses(ctx context.Context, topic state.Topic) error {
	reader, err := topic.Open(ctx)
	if err != nil {
		return err
	}
	defer reader.Close()
	stored := state.NewDecisions()
	changed := true
	apply := func(e state.Entry) {
		stored.Apply(e)
		changed = changed || e.Report == nil
	}
	for err = reader.Load(ctx, apply); err == nil; err = reader.Next(ctx, apply) {
		if changed {
			w.update(func() {
				w.stored = StoredPauses{Topic: topic.Name, Pauses: maps.Clone(stored.Pauses), Tenants: stored.Tenants}
			})
		}
		changed = false
	}
	return err
}

// storedPauses returns the pauses, and whether a command should still wait for them. A console shows them at its next refresh.
// w.mu must be held.
func (w *watch) storedPauses() (_ StoredPauses, loading bool) {
	switch {
	case w.stored.Topic != "":
		return w.stored, false
	case time.Since(w.began) < pausesWait:
		return w.stored, w.self == nil
	}
	return StoredPauses{Err: "the state topic is still being read"}, false
}
