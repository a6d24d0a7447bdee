package targets

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/state"
	"delay-scheduler/service/cluster/status"
)

// Service lists, pauses and resumes targets. It needs no running scheduler and is safe for
// concurrent use.
type Service struct {
	catalog
	topic state.Topic
	log   *zap.Logger
}

// catalog describes targets from the configuration: their rate limits, and whether any source may send to
// them.
type catalog struct {
	config  *config.Config
	sources *setup.Sources
}

// NewService returns a Service that connects at its first call and logs every pause and resume.
func NewService(c *config.Config, log *zap.Logger) (*Service, error) {
	sources, err := setup.NewSources(c)
	if err != nil {
		return nil, err
	}
	cluster := setup.Cluster(c, log)
	admin, err := kafkaadmin.New(cluster)
	if err != nil {
		return nil, err
	}
	log = log.Named("targets")
	return &Service{catalog: catalog{c, sources}, log: log, topic: state.Topic{Name: c.StateTopic(), Cluster: cluster, Admin: admin, Log: log}}, nil
}

// Ping checks that a broker answers.
func (s *Service) Ping(ctx context.Context) error {
	_, err := s.topic.Admin.ClusterID(ctx)
	return err
}

// Close closes the connections.
func (s *Service) Close() { s.topic.Admin.Close() }

// Target is the state of one target.
type Target struct {
	Name   string       `json:"name"`
	Exists bool         `json:"exists"` // the topic exists, and the ACLs allow describing it
	Paused bool         `json:"paused"`
	Pause  *state.Pause `json:"pause,omitempty"`
	Rate   int          `json:"rate,omitempty"`  // the limit in records a second, rounded up; 0: no limit
	Limit  string       `json:"limit,omitempty"` // the limit for the whole group, such as 30/m
	// Status is nil if the members' reports are not known.
	Status *Status `json:"status,omitempty"`
	Hidden bool    `json:"-"` // the ACLs hide whether the topic exists; only Service.List sets it
	// PausedTenants is the number of its business topic's paused tenants. Only Service.List sets it.
	PausedTenants int `json:"-"`
}

// PerSecond returns the limit in records a second, or 0 if there is none.
func (t Target) PerSecond() float64 {
	if v, err := notation.PerSecond(t.Limit); err == nil {
		return v
	}
	return float64(t.Rate)
}

// List holds the known targets, sorted by name.
type List struct {
	StateTopic string   `json:"state_topic"`
	Targets    []Target `json:"targets"`
	Warnings   []string `json:"warnings,omitempty"`
	Note       string   `json:"note,omitempty"` // why Target.Status is missing or incomplete

	TenantBacklogs []status.TenantBacklog `json:"tenant_backlogs,omitempty"`
	PausedTenants  []status.PausedTenant  `json:"paused_tenants,omitempty"` // only Service.ListWith sets it
}

// List returns the paused targets, the topics with a rate limit, and the business topics of the sources. Any other target that
// producers use is listed only if the caller names it in the last argument.
func (s *Service) List(ctx context.Context, also ...string) (List, error) {
	list, _, err := s.list(ctx, also)
	return list, err
}

func (s *Service) list(ctx context.Context, also []string) (List, *state.TenantPauses, error) {
	list := List{StateTopic: s.topic.Name, Targets: []Target{}}
	exists, err := s.existingTopics(ctx, s.topic.Admin)
	if err != nil {
		return list, nil, err
	}
	stored, warnings, err := s.readPauses(ctx)
	if err != nil {
		return list, nil, err
	}
	counts, _ := stored.Tenants.Counts()
	list.Targets = s.targets(exists, stored.Pauses, slices.AppendSeq(slices.Clip(also), maps.Keys(counts)))
	for i, t := range list.Targets {
		list.Targets[i].PausedTenants = counts[s.sources.BusinessOf(t.Name)]
	}
	list.Warnings = warnings
	return list, stored.Tenants, s.markHidden(ctx, list.Targets)
}

func (s *Service) markHidden(ctx context.Context, all []Target) error {
	var unlisted []string
	for _, t := range all {
		if !t.Exists {
			unlisted = append(unlisted, t.Name)
		}
	}
	hidden, err := inspect.Hidden(ctx, s.topic.Admin, unlisted, nil)
	for i := range all {
		all[i].Hidden = slices.Contains(hidden, all[i].Name)
	}
	return err
}

// Pauses returns the stored pauses. It has none if the ACLs hide a state topic that the configuration does not name.
func (s *Service) Pauses(ctx context.Context) (state.Pauses, error) {
	stored, _, err := s.readPauses(ctx)
	return stored.Pauses, err
}

// readPauses reads the paused targets from the state topic. If the ACLs hide that topic and the configuration does not name
// a state topic, it returns a warning instead of an error.
func (s *Service) readPauses(ctx context.Context) (_ state.Decisions, warnings []string, _ error) {
	stored, err := s.topic.Decisions(ctx)
	switch {
	case errors.Is(err, state.ErrHidden) && s.config.Targets.StateTopic == "":
		warnings = append(warnings, "pauses are not shown: "+err.Error())
	case err != nil && !errors.Is(err, connection.ErrUnknownTopic):
		return state.Decisions{}, nil, err
	}
	return stored, warnings, nil
}

// targets lists, by name, the paused and rate-limited targets, the sources' business topics and any that the caller adds.
func (c catalog) targets(exists map[string]bool, pauses state.Pauses, also []string) []Target {
	names := slices.AppendSeq(slices.Clone(also), maps.Keys(pauses))
	for name := range exists {
		if c.sources.IsSource(name) {
			if business := c.sources.Of(name).Rules.Business(name); exists[business] && c.Permitted(business) {
				names = append(names, business)
			}
		}
		if (c.sources.LimitFor(name) >= 0 || pauses.Covering(name) != "") && c.Permitted(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	all := []Target{}
	for _, name := range slices.Compact(names) {
		all = append(all, c.target(name, exists[name], pauses))
	}
	return all
}

func (c catalog) target(name string, exists bool, pauses state.Pauses) Target {
	t := Target{Name: name, Exists: exists}
	if p, ok := pauses.Of(name); ok {
		t.Paused = true
		t.Pause = &p
	}
	if i := c.sources.LimitFor(name); i >= 0 {
		limit := c.config.Targets.Limits[i]
		t.Rate = int(math.Ceil(limit.PerSecond()))
		t.Limit = limit.String()
	}
	return t
}

// Permitted reports whether any source may send to a topic.
func (c catalog) Permitted(target string) bool {
	return slices.ContainsFunc(c.sources.Rules(), func(r *delay.Rules) bool { return r.Refuses(target) == "" })
}

// learnBusinesses lists the topics if a replay needs to know the business topics of redelivery topics.
func (c catalog) learnBusinesses(ctx context.Context, admin *kafkaadmin.Admin) (err error) {
	if len(c.config.Targets.Limits) > 0 || c.config.Targets.TenantHeader != "" {
		_, err = c.existingTopics(ctx, admin)
	}
	return err
}

// existingTopics lists all visible topics, and tells the sources of them.
func (c catalog) existingTopics(ctx context.Context, admin *kafkaadmin.Admin) (map[string]bool, error) {
	topics, err := admin.Topics(ctx)
	if err != nil {
		return nil, err
	}
	exists := map[string]bool{}
	for _, t := range topics {
		exists[t.Name] = true
	}
	c.sources.AddTopics(maps.Keys(exists))
	return exists, nil
}
