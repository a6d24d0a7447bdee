package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/fakebroker/devcluster"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/redelivery"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/topicadmin"
)

// TopicsOptions tell PlanTopics which delay, retry and dead-letter topics one business topic should have.
type TopicsOptions struct {
	Topic       string
	Partitions  int32         // 0 means the same as the business topic
	Replication int16         // 0 means the same as the business topic
	Groups      []string      // consumer groups that have their own redelivery topic
	Ladder      []Rung        // further retry topics, with fixed delays
	MaxDelay    time.Duration // 0 means the source's preflight.PlannedDelay
	// Pause asks for the state topic, which stores the paused targets. If Pause is false, PlanTopics includes that topic only if it
	// exists or the configuration uses it.
	Pause bool
	// KeepExisting plans no automatic change to a topic that exists.
	KeepExisting bool
}

// Rung is one retry topic of a ladder. For the topic orders.retry.30s, the name is "30s" and the delay is 30 seconds.
type Rung struct {
	Name  string
	Delay time.Duration
}

// ErrTopics means that the requested topics are invalid or do not fit the configuration.
var ErrTopics = errors.New("invalid topic request")

// PlanTopics returns the topics that a business topic needs, and what is wrong with the existing ones.
// It returns ErrTopics if the request or the configuration must be changed.
func PlanTopics(ctx context.Context, c *config.Config, o TopicsOptions) (preflight.TopicPlan, error) {
	request, notes, err := topicRequest(c, o)
	if err != nil {
		return preflight.TopicPlan{}, err
	}
	admin, err := setup.Admin(c)
	if err != nil {
		return preflight.TopicPlan{}, err
	}
	defer admin.Close()
	describer := &topicDescriber{admin: admin}
	if err := addExistingTopics(ctx, describer, &request, c.StateTopic(), o.Pause || c.UsesStateTopic()); err != nil {
		return preflight.TopicPlan{}, err
	}
	addOldest(ctx, admin, c.Group.ID, &request)
	plan, err := listTopics(c, request, o.Pause, topicFacts{
		offsetsRetentionMinutes: func() (int64, error) {
			cluster, err := admin.Cluster(ctx)
			return brokerSetting(ctx, admin, cluster, "offsets.retention.minutes"), err
		},
		describe: func(topic string) (*preflight.ExistingTopic, error) { return describer.describe(ctx, topic) },
	})
	if err != nil {
		return plan, err
	}
	if err := addOutgrown(ctx, c, describer, request, &plan); err != nil {
		return plan, err
	}
	plan.Notes = append(notes, plan.Notes...)
	for i := range plan.Topics {
		t := &plan.Topics[i]
		topicadmin.MarkRefused(ctx, admin, t)
		for k := range t.Drift {
			d := &t.Drift[k]
			d.Automatic = d.Automatic && d.Fixable && !o.KeepExisting
		}
	}
	return plan, nil
}

// addOutgrown adds the business topic's other sources and redelivery topics, such as another team's, if their size limits are too low.
func addOutgrown(ctx context.Context, c *config.Config, describer *topicDescriber, r preflight.TopicRequest, plan *preflight.TopicPlan) error {
	listed := slices.Sorted(maps.Keys(describer.listed))
	for _, name := range listed {
		role := "redelivery"
		business := redelivery.Owner(name, listed)
		if src, isSource := c.SourceFor(name); isSource {
			business, _ = c.Locate(name)
			role = "delay"
			if src.Retry != nil {
				role = "retry"
			}
		}
		if business != r.Topic || slices.ContainsFunc(plan.Topics, func(t preflight.PlannedTopic) bool { return t.Name == name }) {
			continue
		}
		existing, err := describer.describe(ctx, name)
		if err != nil {
			return err
		}
		if existing == nil {
			continue
		}
		if t := preflight.PlanSizeLimit(r, name, role, *existing); len(t.Drift) > 0 {
			plan.Topics = append(plan.Topics, t)
		}
	}
	return nil
}

// topicRequest derives the names of a business topic's delay, retry and dead-letter topics, and checks that the scheduler is
// configured to read the delay and retry topics. It also returns notes on where the options and the configuration differ.
func topicRequest(c *config.Config, o TopicsOptions) (preflight.TopicRequest, []string, error) {
	r := preflight.TopicRequest{Topic: o.Topic, Partitions: o.Partitions, Replication: o.Replication, MaxDelay: o.MaxDelay}
	for _, group := range o.Groups {
		back := preflight.Redelivery{Group: group, Topic: delay.RedeliveryTopic(o.Topic, group)}
		if !slices.Contains(r.Redelivery, back) {
			r.Redelivery = append(r.Redelivery, back)
		}
	}
	sources, err := setup.NewSources(c)
	if err != nil {
		return r, nil, err
	}
	notes, err := addSources(c, o, &r)
	if err != nil {
		return r, nil, fmt.Errorf("%w: %w", ErrTopics, err)
	}
	notes = append(notes, applySourceSettings(c, sources, &r)...)
	return r, notes, nil
}

// applySourceSettings completes a request from the configuration of its sources, and returns notes on where the two differ.
func applySourceSettings(c *config.Config, sources *setup.Sources, r *preflight.TopicRequest) []string {
	var longest, planned time.Duration
	for _, name := range r.Sources() {
		src, _ := c.SourceFor(name)
		if src.CarriesAll() {
			r.Carried = append(r.Carried, name)
		} else {
			longest = max(longest, src.MaxDelay)
			planned = max(planned, preflight.PlannedDelay(src.MaxDelay, src.CarriesAuto()))
		}
		if d := sources.Of(name).Rules.DeadLetter(name); !slices.Contains(r.DeadLetters, d) {
			r.DeadLetters = append(r.DeadLetters, d)
		}
	}
	notes := refusedTargetNotes(sources, *r)
	switch {
	case longest == 0:
		if r.MaxDelay > 0 {
			notes = append(notes, "--max-delay has no effect: with carry, the retention does not depend on the delay")
		}
	case r.MaxDelay == 0:
		r.MaxDelay = planned
	case r.MaxDelay < planned:
		notes = append(notes, fmt.Sprintf("the configuration allows delays of up to %s (max_delay), but the topics are planned for %s: lower max_delay of their source to match", preflight.Long(longest), preflight.Long(r.MaxDelay)))
	case r.MaxDelay > longest:
		notes = append(notes, fmt.Sprintf("the topics are planned for delays of %s, but the configuration refuses those above %s (max_delay)", preflight.Long(r.MaxDelay), preflight.Long(longest)))
	}
	return notes
}

// addSources adds a business topic's delay and retry topics to the request: the configured ones, and those in o.Ladder.
func addSources(c *config.Config, o TopicsOptions, r *preflight.TopicRequest) (notes []string, err error) {
	if _, source := c.SourceFor(o.Topic); source {
		if business, _ := c.Locate(o.Topic); business != o.Topic {
			return nil, fmt.Errorf("%s is itself a source: name its business topic, %s", o.Topic, business)
		}
		return nil, fmt.Errorf("%s is itself a source: set business_topic in that source, and name that topic", o.Topic)
	}
	l := c.Layout(o.Topic)
	var errs []error
	for _, name := range l.Retry {
		errs = append(errs, checkRetrySource(c, name, o.Topic, Rung{}))
	}
	for _, rung := range o.Ladder {
		// Match by suffix: a configured ladder topic need not begin with the business topic's name.
		i := slices.IndexFunc(l.Ladder, func(name string) bool { return strings.HasSuffix(name, delay.LadderTopic("", rung.Name)) })
		if i < 0 {
			i = len(l.Ladder)
			l.Ladder = append(l.Ladder, delay.LadderTopic(o.Topic, rung.Name))
		}
		errs = append(errs, checkRetrySource(c, l.Ladder[i], o.Topic, rung))
	}
	if len(l.Delay) > 0 {
		r.Delay = l.Delay[0]
		r.MoreDelays = l.Delay[1:]
	}
	r.Ladder = l.Ladder
	if len(l.Retry) > 0 {
		r.Retry = l.Retry[0]
		r.Ladder = slices.Concat(l.Retry[1:], l.Ladder)
	}
	usual := delay.RetryTopic(o.Topic)
	switch {
	case len(r.Sources()) == 0:
		errs = append(errs, fmt.Errorf(`no source of the configuration belongs to %[1]s: set business_topic: %[1]s in the source of its delay or retry topics, or add a source that matches %s or %s`,
			o.Topic, delay.DefaultLayout(o.Topic).Delay[0], usual))
	case r.Retry != "" || len(r.Ladder) > 0:
	case len(o.Groups) > 0: // a redelivery topic is useless without retries
		errs = append(errs, checkRetrySource(c, usual, o.Topic, Rung{}))
	default:
		notes = append(notes, fmt.Sprintf("no retry topic is planned, because the configuration reads none for %s", o.Topic))
	}
	return notes, errors.Join(errs...)
}

// checkRetrySource returns an error unless the named topic is configured as a source with a retry policy. If rung has
// a fixed delay, the source must be configured with the same delay.
func checkRetrySource(c *config.Config, name, business string, rung Rung) error {
	var wants []string
	if rung.Delay > 0 {
		wants = append(wants, "delay: "+rung.Name)
	}
	wants = append(wants, "retry: {}")
	src, ok := c.SourceFor(name)
	switch {
	case !ok:
		with := append([]string{fmt.Sprintf("topics: [%q]", "*"+strings.TrimPrefix(name, business))}, wants...)
		return fmt.Errorf("no source of the configuration matches %s: add a source with %s", name, strings.Join(with, ", "))
	case src.Retry == nil:
		return fmt.Errorf("the source that matches %s has no retry: add retry: {} to it", name)
	case rung.Delay > 0 && cmp.Or(src.LadderDelays()[name], src.Delay) != rung.Delay:
		return fmt.Errorf("the source that matches %s has another delay: set %s there, or in a source for this topic before it", name, wants[0])
	}
	return nil
}

// refusedTargetNotes returns a note for each topic to which retries should return, but which is not an allowed target.
func refusedTargetNotes(sources *setup.Sources, r preflight.TopicRequest) (notes []string) {
	retries := r.Retries()
	if len(retries) == 0 {
		return nil
	}
	returns := []string{r.Topic}
	for _, back := range r.Redelivery {
		returns = append(returns, back.Topic)
	}
	for _, name := range returns {
		if !delay.ValidTopic(name) {
			continue // an invalid name is reported later, when the topics are planned
		}
		if why := sources.Of(retries[0]).Rules.Refuses(name); why != "" {
			notes = append(notes, fmt.Sprintf("retries that go back to %s will end in the dead-letter topic: it %s", name, why))
		}
	}
	return notes
}

// addExistingTopics describes, in r.Existing, each of the requested topics that already exists. That includes stateTopic, which
// stores the paused targets. If wanted is false, a failure to describe stateTopic is ignored.
func addExistingTopics(ctx context.Context, describer *topicDescriber, r *preflight.TopicRequest, stateTopic string, wanted bool) error {
	names := slices.Concat([]string{r.Topic, stateTopic}, r.Sources(), r.DeadLetters)
	for _, back := range r.Redelivery {
		names = append(names, back.Topic)
	}
	if bad := slices.DeleteFunc(slices.Clone(names), delay.ValidTopic); len(bad) > 0 {
		return nil // preflight.PlanTopics reports the invalid names later, without a broker.
	}
	admin := describer.admin
	cluster, err := admin.Cluster(ctx)
	if err != nil {
		return err
	}
	r.Brokers = len(cluster.Brokers)
	r.DefaultSize = brokerSetting(ctx, admin, cluster, "message.max.bytes")
	states, err := describer.states(ctx, names...)
	if err != nil {
		return err
	}
	settings := describer.configs(ctx, states)
	r.Existing = map[string]preflight.ExistingTopic{}
	for name, state := range states {
		switch {
		case errors.Is(state.Err, connection.ErrUnknownTopic), state.Err != nil && name == stateTopic && !wanted:
			continue
		case state.Err != nil:
			return fmt.Errorf("describe topic %s: %w", name, state.Err)
		}
		r.Existing[name] = existingTopic(state, settings[name])
	}
	r.Dev = cluster.ID == devcluster.ID
	// "scheduler dev" creates the business topic on first use, so it need not exist.
	if _, exists := r.Existing[r.Topic]; !exists && r.Dev {
		r.Partitions = cmp.Or(r.Partitions, devcluster.Partitions)
		r.Replication = cmp.Or(r.Replication, 1)
	}
	return nil
}

// brokerSetting returns the numeric broker setting key, from the first broker that reports its settings, or 0.
func brokerSetting(ctx context.Context, admin *kafkaadmin.Admin, cluster kafkaadmin.ClusterInfo, key string) int64 {
	for _, b := range cluster.Brokers {
		if b.Err != nil {
			continue
		}
		if configs, err := admin.BrokerConfigs(ctx, b, key); err == nil {
			n, _ := strconv.ParseInt(configs[key], 10, 64)
			return n
		}
	}
	return 0
}

// addOldest notes in r the age of a source's oldest pending record, if the source uses carry and its segment.ms is too high. Kafka
// deletes shorter segments sooner, so that age decides whether segment.ms can be lowered safely.
func addOldest(ctx context.Context, admin *kafkaadmin.Admin, group string, r *preflight.TopicRequest) {
	for _, name := range r.Carried {
		if e := r.Existing[name]; preflight.LongSegments(e.Configs) {
			backlog, err := inspect.ReadBacklog(ctx, admin, group, name)
			e.Oldest = &preflight.Oldest{Age: backlog.Age(time.Now()), Err: inspect.ErrText(err)}
			r.Existing[name] = e
		}
	}
}
