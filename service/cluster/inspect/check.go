// Package inspect reads a cluster's topics, settings, consumer groups and offsets, so that package preflight can check them
// against the configuration. It changes nothing and keeps no state between calls.
package inspect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/progress"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/state"
)

// Gather collects all facts about a configuration's cluster and this machine. A failed lookup is one of the facts. Gather
// returns an error only for invalid client options, a cancelled context, or a deadline before any broker has answered.
func Gather(ctx context.Context, c *config.Config) (preflight.Facts, error) {
	facts, _, err := GatherWithDelayReaders(ctx, c)
	return facts, err
}

// GatherWithDelayReaders is Gather, and also returns the consumer groups, other than schedulers, whose members subscribe to
// a source of delays. That list can be incomplete.
func GatherWithDelayReaders(ctx context.Context, c *config.Config) (preflight.Facts, []preflight.Reader, error) {
	g := &gatherer{config: c, full: true}
	err := g.collect(ctx, false)
	return g.facts, g.delayReaders, err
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
	if g.fetcher, err = setup.SmallFetcher(g.config); err != nil {
		return err
	}
	defer g.fetcher.Close()
	g.admin = admin
	g.commits = map[string][]ownCommit{}
	g.starts = map[progress.Source]*evidence.Facts{}
	g.facts.Settings = Settings(g.config)
	g.facts.Settings.Joined = joined
	if g.full { // Only "scheduler check" warns of an unprotected HTTP listener. A running scheduler has already logged that warning.
		g.facts.Settings.Listen = g.config.HTTP.Listen
		g.facts.Settings.Unprotected = g.config.Unprotected()
	}
	g.facts.Machine = thisMachine()
	if err := g.gather(ctx); err != nil {
		if cause := context.Cause(ctx); cause != nil {
			return fmt.Errorf("check the cluster: %w", cause)
		}
		g.facts.Unreachable = err.Error()
		g.facts.LoginFailed = errors.Is(err, connection.ErrLogin)
	}
	return nil
}

// Settings extracts the part of the configuration that package preflight checks.
func Settings(c *config.Config) preflight.Settings {
	s := preflight.Settings{
		ClientID: c.Kafka.ClientID, Group: c.Group.ID, InstanceID: c.Group.InstanceID, SessionTimeout: c.Group.SessionTimeout,
		MaxSkew: c.Clock.MaxSkew, Budget: int64(c.Memory.Budget), MaxInFlight: int64(c.Memory.MaxInFlight), MemoryNeed: setup.MemoryNeed(c, 0),
		Business: c.BusinessTopics(), Rules: setup.AnnouncedRules(setup.Announcement(c)),
		FastFailover: c.Group.FastFailover, ScheduleMemory: setup.ScheduleMemory(c, 0), DLQMemory: setup.DLQMemory(c),
		Reads: preflight.TargetReads{Search: !c.ExactlyOnce(), Sample: setup.DetectsPartitioners(c)},
	}
	if len(c.Sources) == 0 {
		s.Allow = c.Targets.Allow
	}
	for i := range c.Sources {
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
	admin   *kafkaadmin.Admin
	fetcher *fetch.Fetcher
	sources *setup.Sources
	facts   preflight.Facts
	listed  []kafkaadmin.TopicInfo
	states  map[string]kafkaadmin.TopicState
	bounds  map[string]map[int32]kafkaadmin.Bounds // of the sources
	commits map[string][]ownCommit                 // the scheduler group's decoded commits, by source topic
	starts  map[progress.Source]*evidence.Facts
	stored  state.Decisions
	// delayReaders has the groups that subscribe to a source of delays.
	delayReaders []preflight.Reader
	// full enables the slow checks: reading pending records and the progress topic, and searching for other scheduler groups.
	// Only "scheduler check" sets it; a running scheduler notices the same problems during its normal work.
	full bool
}

var brokerSettings = slices.Concat(preflight.TransactionSettings(), preflight.SessionSettings(), []string{"offsets.retention.minutes", "authorizer.class.name"})

// step is a part of the check. It returns an error if the cluster cannot be queried, or if its own time limit has passed.
type step struct {
	name string // as in "not checked: NAME"
	run  func(context.Context) error
}

// steps begins with those that take few requests, however large the cluster is.
func (g *gatherer) steps() []step {
	steps := []step{
		{"the topics and the group", g.topicsAndGroup},
		{"the state topic", g.stateTopic},
		{"the progress topic", g.progressTopic},
		{"the status topic", g.statusTopic},
		{"the schedule topics", g.schedules},
		{"transactions", g.delivery},
		{"the commits and the oldest pending records", g.progress},
	}
	if !g.full {
		return steps
	}
	return append(steps, []step{
		{"schedule topics that are not configured", g.unreadSchedules},
		{"the ACLs for changes and replays", g.actions},
		{"whether a restart can use the commits", g.examineCommits},
		{"other scheduler groups and how each partition starts", g.examineStarts},
		{"the pauses of previous groups", g.previousPauses},
		{"the partitions of named records", g.samplePlacement},
		{"the targets' partitioners", g.samplePartitioners},
		{"what changed settings do to pending records", g.sampleRules},
		{"the retention of all pending records", g.scanPending},
		{"other readers of the sources", g.sourceReaders},
		{"the readers of the redelivery topics", g.redeliveries},
		{"the size limits", g.stages},
	}...)
}

func (g *gatherer) gather(ctx context.Context) error {
	if err := g.brokers(ctx); err != nil {
		return err
	}
	for _, s := range g.steps() {
		before := g.facts
		var err error
		if ctx.Err() == nil {
			err = s.run(ctx)
		}
		switch {
		case errors.Is(ctx.Err(), context.Canceled):
			return ctx.Err()
		case ctx.Err() != nil, errors.Is(err, errOutOfTime):
			before.Now = g.facts.Now
			g.facts = before // A lookup that was cut short would look like a fault of the cluster.
			g.facts.Unchecked = append(g.facts.Unchecked, s.name)
		case err != nil:
			return err
		}
	}
	return nil
}

var errOutOfTime = errors.New("the check ran out of time")

func (g *gatherer) brokers(ctx context.Context) error {
	cluster, err := g.admin.Cluster(ctx)
	if err != nil {
		return err
	}
	g.facts.Brokers = make([]preflight.Broker, len(cluster.Brokers))
	denied := make([]bool, len(cluster.Brokers))
	var asking sync.WaitGroup
	for i, b := range cluster.Brokers {
		asking.Go(func() { g.facts.Brokers[i], denied[i] = g.broker(ctx, b) })
	}
	asking.Wait()
	if slices.Contains(denied, true) {
		g.facts.Security = preflight.Security{Known: true, Secured: true, How: "access to the brokers' settings is denied"}
	}
	g.facts.Cluster = rights(g.admin.ClusterOperations(ctx))
	g.facts.Security = g.security()
	return context.Cause(ctx)
}

func (g *gatherer) topicsAndGroup(ctx context.Context) (err error) {
	if g.sources, err = setup.NewSources(g.config); err != nil {
		return err
	}
	if g.listed, err = Topics(ctx, g.admin, g.topicNames()); err != nil {
		return err
	}
	g.patterns(g.listed)
	if err := g.topics(ctx, g.listed); err != nil {
		return err
	}
	g.facts.NoDescribeConfigs = g.lacksDescribeConfigs(ctx)
	g.facts.Group = g.ownGroup(ctx)
	g.facts.Now = time.Now() // Not wall.Now: retention runs on the machine's clock.
	return nil
}

// topicNames returns the topics to look for, or nil if the configuration has a pattern.
func (g *gatherer) topicNames() []string {
	sources := setup.SourceNames(g.config)
	if sources == nil {
		return nil
	}
	return setup.Named(slices.Concat(sources, g.config.Schedules.Topics, []string{g.config.StateTopic()}))
}

func (g *gatherer) lacksDescribeConfigs(ctx context.Context) bool {
	i := slices.IndexFunc(g.facts.Sources, func(s preflight.Source) bool { return s.ConfigsErr != "" })
	if i < 0 {
		return false
	}
	_, err := g.admin.TopicConfigs(ctx, g.facts.Sources[i].Name)
	return errors.Is(err, connection.ErrUnsupported)
}

// broker also reports whether access to the broker's settings is denied.
func (g *gatherer) broker(ctx context.Context, info kafkaadmin.BrokerInfo) (b preflight.Broker, denied bool) {
	b = preflight.Broker{ID: info.ID, Addr: info.Addr, Err: ErrText(info.Err)}
	if info.Err != nil {
		return b, false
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
	return b, errors.Is(err, connection.ErrForbidden)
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
func (g *gatherer) patterns(topics []kafkaadmin.TopicInfo) {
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

func rights(ops kafkaadmin.Operations, err error) preflight.Rights {
	return preflight.Rights{Known: ops != nil && err == nil, Operations: ops, Err: ErrText(err)}
}

// ErrText returns an error as one line, or "" for nil.
func ErrText(err error) string {
	if err == nil {
		return ""
	}
	return strings.Join(strings.Fields(err.Error()), " ")
}
