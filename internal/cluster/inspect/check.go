// Package inspect reads a cluster's topics, settings, consumer groups and offsets, so that package preflight can check them
// against the configuration. It changes nothing and keeps no state between calls.
package inspect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/internal/cluster/progress"
	"delay-scheduler/internal/cluster/setup"
	"delay-scheduler/internal/evidence"
	"delay-scheduler/internal/targets/state"
	"delay-scheduler/kafka"
	"delay-scheduler/preflight"
)

// Gather collects all facts about a configuration's cluster and this machine. A failed lookup is one of the facts. Gather
// returns an error only for invalid client options or a cancelled context.
func Gather(ctx context.Context, c *config.Config) (preflight.Facts, error) {
	g := &gatherer{config: c, full: true}
	err := g.collect(ctx, false)
	return g.facts, err
}

// CheckRunning judges the facts of Gather, but skips the slow steps. A running scheduler calls it.
func CheckRunning(ctx context.Context, c *config.Config, joined bool) ([]preflight.Finding, error) {
	g := &gatherer{config: c}
	if err := g.collect(ctx, joined); err != nil {
		return nil, err
	}
	return preflight.Judge(g.facts), nil
}

func (g *gatherer) collect(ctx context.Context, joined bool) error {
	admin, err := setup.Admin(g.config)
	if err != nil {
		return err
	}
	defer admin.Close()
	g.admin, g.commits = admin, map[string][]ownCommit{}
	g.starts = map[progress.Source]*evidence.Facts{}
	g.facts.Settings = Settings(g.config)
	g.facts.Settings.Joined = joined
	if g.full { // Only "scheduler check" warns of an unprotected HTTP listener. A running scheduler has already logged that warning.
		g.facts.Settings.Listen, g.facts.Settings.Unprotected = g.config.HTTP.Listen, g.config.Unprotected()
	}
	g.facts.Machine = thisMachine()
	if err := g.gather(ctx); err != nil {
		if cause := context.Cause(ctx); cause != nil {
			return fmt.Errorf("check the cluster: %w", cause)
		}
		g.facts.Unreachable, g.facts.LoginFailed = err.Error(), errors.Is(err, kafka.ErrLogin)
	}
	return nil
}

// Settings extracts the part of the configuration that package preflight checks.
func Settings(c *config.Config) preflight.Settings {
	s := preflight.Settings{
		ClientID: c.Kafka.ClientID, Group: c.Group.ID, InstanceID: c.Group.InstanceID, SessionTimeout: c.Group.SessionTimeout,
		MaxSkew: c.Clock.MaxSkew, Budget: int64(c.Memory.Budget), MaxInFlight: int64(c.Memory.MaxInFlight), MemoryNeed: setup.MemoryNeed(c),
		MetadataLimit: c.Commit.MetadataLimit, Business: c.BusinessTopics(), Rules: setup.AnnouncedRules(setup.Announcement(c)),
		FastFailover: c.Group.FastFailover,
	}
	if len(c.Sources) == 0 {
		s.Allow = c.Targets.Allow
	}
	if len(c.Targets.Limits) > 0 {
		s.Use(preflight.FeatureLimits)
	}
	if c.ExactlyOnce() {
		s.Use(preflight.FeatureExactlyOnce)
	}
	if c.Carries() {
		s.Use(preflight.FeatureCarry)
	}
	for i := range c.Sources {
		if c.Sources[i].MaxLateness > 0 {
			s.Use(preflight.FeatureLateness)
		}
		rules := c.TargetsOf(&c.Sources[i])
		allow := rules.Allow
		if len(allow) == 0 {
			allow = []string{"*"} // Only targets.deny restricts the targets.
		}
		for _, pattern := range allow {
			if !slices.Contains(s.Allow, pattern) {
				s.Allow = append(s.Allow, pattern)
			}
		}
	}
	return s
}

// gatherer collects the cluster facts for one preflight check. If a single lookup fails, its error is stored in the facts. The
// gatherer itself fails only if the cluster cannot be queried at all.
type gatherer struct {
	config  *config.Config
	admin   *kafka.Admin
	sources *setup.Sources
	facts   preflight.Facts
	states  map[string]kafka.TopicState
	commits map[string][]ownCommit // the scheduler group's decoded commits, by source topic
	starts  map[progress.Source]*evidence.Facts
	pauses  state.Pauses
	resumes map[string]state.Resume
	// full enables the slow checks: reading pending records and the progress topic, and searching for other scheduler groups.
	// Only "scheduler check" sets it; a running scheduler notices the same problems during its normal work.
	full bool
}

var brokerSettings = append(preflight.TransactionSettings(), "offsets.retention.minutes", "authorizer.class.name")

func (g *gatherer) gather(ctx context.Context) error {
	cluster, err := g.admin.Cluster(ctx)
	if err != nil {
		return err
	}
	topics, err := g.admin.Topics(ctx)
	if err != nil {
		return err
	}
	for _, b := range cluster.Brokers {
		g.facts.Brokers = append(g.facts.Brokers, g.broker(ctx, b))
	}
	ops, err := g.admin.ClusterOperations(ctx)
	g.facts.Cluster = rights(ops, err)
	g.facts.Security = g.security()
	g.patterns(topics)
	if g.sources, err = setup.NewSources(g.config); err != nil {
		return err
	}
	if err := g.topics(ctx, topics); err != nil {
		return err
	}
	g.facts.NoDescribeConfigs = g.lacksDescribeConfigs(ctx)
	g.facts.Group = Group(ctx, g.admin, g.config.Group.ID)
	// Take the current time before the slow checks below, so that their duration is not added to the age of records.
	g.facts.Now = time.Now() // Not wall.Now: retention runs on the machine's clock.
	if err := g.stateTopic(ctx); err != nil {
		return err
	}
	if err := g.progressTopic(ctx); err != nil {
		return err
	}
	if err := g.statusTopic(ctx); err != nil {
		return err
	}
	if err := g.schedules(ctx, topics); err != nil {
		return err
	}
	g.delivery(ctx)
	if g.full {
		if err := g.examineCommits(ctx); err != nil {
			return err
		}
		if err := g.examineStarts(ctx, g.otherGroups(ctx)); err != nil {
			return err
		}
		g.previousPauses(ctx)
		if err := g.samplePlacement(ctx); err != nil {
			return err
		}
		if err := g.scanPending(ctx); err != nil {
			return err
		}
		g.retryReaders(ctx)
	}
	return context.Cause(ctx)
}

func (g *gatherer) lacksDescribeConfigs(ctx context.Context) bool {
	i := slices.IndexFunc(g.facts.Sources, func(s preflight.Source) bool { return s.ConfigsErr != "" })
	if i < 0 {
		return false
	}
	_, err := g.admin.TopicConfigs(ctx, g.facts.Sources[i].Name)
	return errors.Is(err, kafka.ErrUnsupported)
}

func (g *gatherer) broker(ctx context.Context, info kafka.BrokerInfo) preflight.Broker {
	b := preflight.Broker{ID: info.ID, Addr: info.Addr, Err: ErrText(info.Err)}
	if info.Err != nil {
		return b
	}
	offers, err := g.admin.Offers(ctx, info.Addr)
	b.RequestsErr = ErrText(err)
	for _, o := range offers {
		b.Requests = append(b.Requests, preflight.Request{
			Name: o.Name, Need: o.Need, Speak: o.Speak, Offered: o.Offered, Lowest: o.Least, Most: o.Most,
		})
	}
	b.Configs, err = g.admin.BrokerConfigs(ctx, info, brokerSettings...)
	b.ConfigsErr = ErrText(err)
	if errors.Is(err, kafka.ErrForbidden) {
		g.facts.Security = preflight.Security{Known: true, Secured: true, How: "access to the brokers' settings is denied"}
	}
	return b
}

// security finds out whether the cluster has access control. SASL, TLS, an authorizer or a denied
// request counts as evidence.
func (g *gatherer) security() preflight.Security {
	if g.facts.Security.Known {
		return g.facts.Security
	}
	switch k := g.config.Kafka; {
	case k.SASL.Mechanism != "" && k.SASL.Mechanism != "none":
		return preflight.Security{Known: true, Secured: true, How: "kafka.sasl is set"}
	case k.TLS.Enabled:
		return preflight.Security{Known: true, Secured: true, How: "kafka.tls is set"}
	}
	s := preflight.Security{How: "no broker reports its settings"}
	for _, b := range g.facts.Brokers {
		if b.Configs == nil {
			if b.ConfigsErr != "" {
				s.How = b.ConfigsErr
			}
			continue
		}
		s.Known = true
		if name := b.Configs["authorizer.class.name"]; name != "" {
			return preflight.Security{Known: true, Secured: true, How: "authorizer " + name}
		}
	}
	return s
}

// patterns lists the topics that each source pattern selects.
func (g *gatherer) patterns(topics []kafka.TopicInfo) {
	for i := range g.config.Sources {
		for k, pattern := range g.config.Sources[i].Topics {
			g.facts.Patterns = append(g.facts.Patterns, preflight.Pattern{
				Path: fmt.Sprintf("sources[%d].topics[%d]", i, k), Pattern: pattern,
			})
		}
	}
	for _, t := range topics {
		if path, ok := PatternFor(g.config, t.Name); ok {
			for i := range g.facts.Patterns {
				if p := &g.facts.Patterns[i]; p.Path == path {
					p.Topics = append(p.Topics, t.Name)
				}
			}
		}
	}
}

// searchContext sets a deadline for a step of the check that takes longer on a large cluster or backlog.
// The step gets half of the remaining time, so that the other steps can still run if it times out.
func searchContext(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := 30 * time.Second
	if deadline, ok := ctx.Deadline(); ok {
		limit = time.Until(deadline) / 2
	}
	return context.WithTimeout(ctx, limit)
}

func rights(ops kafka.Operations, err error) preflight.Rights {
	return preflight.Rights{Known: ops != nil && err == nil, Operations: ops, Err: ErrText(err)}
}

// ErrText returns an error as one line, or "" for nil.
func ErrText(err error) string {
	if err == nil {
		return ""
	}
	return strings.Join(strings.Fields(err.Error()), " ")
}
