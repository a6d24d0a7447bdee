package admin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/service/admin/provision"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/redelivery"
	"delay-scheduler/service/cluster/setup"
)

// ExportOptions select what Export lists.
type ExportOptions struct {
	// AccessOptions.Topics adds to the topics that the configuration names, because Strimzi and Terraform remove what an
	// export leaves out. An entry of Groups may be TOPIC:GROUP. Operator is not used.
	AccessOptions
	Principals      Principals
	Partitions      int32
	PartitionsOf    map[string]int32 // overrides Partitions for one topic, or for all topics of a business topic
	Replication     int16
	MaxDelay        time.Duration // 0 means the source's preflight.PlannedDelay
	MaxMessageBytes int64         // that of the business topics; 0 means Kafka's default
	AllTargets      bool          // grant ACLs on topic * if every target is allowed
}

// Principals names the principal of each role. A role without one is left out.
type Principals struct{ Scheduler, DLQ, Operator, Application string }

// Export returns the topics that PlanTopics plans on an empty cluster, without the business topics, and the ACLs of all
// roles. It contacts no cluster, so every error is one in the options or the configuration.
func Export(c *config.Config, o ExportOptions) (*provision.List, error) {
	access, err := newAccessList(c, o.AccessOptions)
	if err != nil {
		return nil, err
	}
	e := exporter{accessList: access, options: o}
	e.list.Principals = []provision.Principal{} // not null in JSON
	if !o.Pause && !c.UsesStateTopic() {
		e.request.State = ""
	}
	names, err := e.businessTopics()
	if err != nil {
		return nil, err
	}
	if err := e.setConsumers(names); err != nil {
		return nil, err
	}
	for _, name := range names {
		if err := e.addBusinessTopic(name); err != nil {
			return nil, err
		}
	}
	if err := e.applyPartitionCounts(names); err != nil {
		return nil, err
	}
	e.addAllowedTargets()
	e.addOtherDeadLetters()
	e.addSchedules()
	e.grant(o.Principals.Scheduler, "scheduler", e.schedulerRole())
	e.grant(o.Principals.DLQ, "dlq", e.dlqRole())
	e.grant(o.Principals.Operator, "operator", e.operatorRole())
	e.grant(o.Principals.Application, "application", e.applicationRole())
	e.noteOmissions()
	return &e.list, nil
}

type exporter struct {
	*accessList
	options ExportOptions
	list    provision.List
}

func (e *exporter) grant(principal, role string, g grants) {
	if principal != "" {
		e.list.Grant(principal, role, append(g, e.everyRole()...))
	}
}

// businessTopics returns the topics of the options, and the business topics of what the configuration lists by name. A
// source without a business topic stands for itself.
func (e *exporter) businessTopics() ([]string, error) {
	names := slices.Clone(e.options.Topics)
	for _, pattern := range setup.SourceTopics(e.config) {
		named := delay.ValidTopic(pattern)
		if !named && len(e.options.Topics) == 0 {
			return nil, fmt.Errorf("the sources have the pattern %s: name each of its business topics with --topic", pattern)
		}
		if named && e.sources.IsSource(pattern) {
			business, _ := e.config.Locate(pattern)
			names = append(names, business)
		}
	}
	for _, name := range e.config.Schedules.Topics {
		if delay.ValidTopic(name) {
			names = append(names, strings.TrimSuffix(name, config.ScheduleSuffix))
		}
	}
	if len(names) == 0 {
		return nil, errors.New("the configuration has no source: pass the scheduler's file with -c")
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// splitGroup parses GROUP or TOPIC:GROUP. A group with a redelivery topic cannot have a colon in its name.
func splitGroup(entry string) (topic, group string) {
	if topic, group, ok := strings.Cut(entry, ":"); ok && topic != "" {
		return topic, group
	}
	return "", entry
}

// setConsumers lists the application's groups, and checks the names of all groups.
func (e *exporter) setConsumers(business []string) error {
	var groups []string
	for _, entry := range e.options.Groups {
		topic, group := splitGroup(entry)
		if topic != "" && !slices.Contains(business, topic) {
			return fmt.Errorf("--consumer-group %q names the topic %q, must be one of %s", entry, topic, strings.Join(business, ", "))
		}
		groups = append(groups, group)
	}
	if slices.Contains(groups, e.config.Group.ID) {
		return fmt.Errorf("the group %q is the scheduler's own (group.id): name the application's consumer group", e.config.Group.ID)
	}
	for _, group := range append([]string{e.config.Group.ID}, groups...) {
		if err := provision.CheckName(group); err != nil {
			return fmt.Errorf("the group %w", err)
		}
	}
	e.request.Consumers = groups
	return nil
}

// requestFor is topicRequest with the options that apply to one business topic.
func (e *exporter) requestFor(name string) (preflight.TopicRequest, []string, error) {
	partitions := cmp.Or(e.options.PartitionsOf[name], e.options.Partitions)
	if partitions < 1 {
		return preflight.TopicRequest{}, nil, fmt.Errorf("the topics of %[1]s have no partition count: give --partitions N or --partitions %[1]s=N", name)
	}
	o := TopicsOptions{Topic: name, Partitions: partitions, Replication: e.options.Replication, MaxDelay: e.options.MaxDelay}
	if e.standsAlone(name) {
		r := preflight.TopicRequest{Topic: name, Delay: name, Partitions: o.Partitions, Replication: o.Replication, MaxDelay: o.MaxDelay}
		notes := applySourceSettings(e.config, e.sources, &r)
		return r, notes, nil
	}
	if len(e.options.Topics) == 0 || slices.Contains(e.options.Topics, name) {
		o.Ladder = e.options.Ladder
	}
	layout := e.config.Layout(name)
	retries := len(layout.Retry) + len(layout.Ladder) + len(o.Ladder)
	for _, entry := range e.options.Groups {
		topic, group := splitGroup(entry)
		implied := topic == "" && retries > 0
		if implied || topic == name {
			o.Groups = append(o.Groups, group)
		}
	}
	return topicRequest(e.config, o)
}

// standsAlone reports whether a topic is a source that is listed by name, and neither has nor is a business topic.
func (e *exporter) standsAlone(name string) bool {
	members := slices.DeleteFunc(setup.SourceTopics(e.config), func(source string) bool {
		business, _ := e.config.Locate(source)
		return business != name
	})
	return e.sources.IsSource(name) && slices.Equal(slices.Compact(members), []string{name})
}

func (e *exporter) addBusinessTopic(name string) error {
	r, notes, err := e.requestFor(name)
	if err != nil {
		return err
	}
	r.Brokers = int(r.Replication) // There are at least so many.
	r.DefaultSize = e.options.MaxMessageBytes
	plan, err := listTopics(e.config, r, e.options.Pause, emptyCluster)
	if err != nil {
		return err
	}
	for _, note := range notes {
		e.list.Notef("%s", note)
	}
	for _, t := range plan.Topics {
		if t.Role != "business" {
			e.define(t)
		}
	}
	for _, source := range r.Sources() {
		e.addSource(source)
	}
	if e.sources.IsSource(name) {
		return nil
	}
	// A source such as jobs-delay may serve only other targets. The topic jobs is then somebody else's.
	if allowed := e.addIfAllowed(name, r.Sources()...); allowed || len(r.Retries()) > 0 {
		e.business = append(e.business, literals("topic", name)...)
	}
	for _, back := range r.Redelivery {
		e.addIfAllowed(back.Topic, r.Sources()...)
		e.redelivery = append(e.redelivery, literals("topic", back.Topic)...)
	}
	return nil
}

// define adds a topic. One that several business topics share gets the longest of their retentions.
func (e *exporter) define(t preflight.PlannedTopic) {
	i := e.indexOf(t.Name)
	if i < 0 {
		e.list.Topics = append(e.list.Topics, provision.Topic{Name: t.Name, Role: t.Role, Partitions: t.Partitions, Replication: t.Replication, Configs: t.Configs})
		return
	}
	listed, _, _ := preflight.Retention(e.list.Topics[i].Configs)
	if wanted, _, _ := preflight.Retention(t.Configs); wanted > listed {
		e.list.Topics[i].Configs = t.Configs
	}
}

func (e *exporter) indexOf(topic string) int {
	return slices.IndexFunc(e.list.Topics, func(t provision.Topic) bool { return t.Name == topic })
}

// addIfAllowed adds a target if one of the sources may send to it, and reports whether it did.
func (e *exporter) addIfAllowed(target string, sources ...string) bool {
	allowed := slices.ContainsFunc(sources, func(source string) bool { return e.sources.Of(source).Rules.Refuses(target) == "" })
	if allowed {
		e.addTargetOnce(literals("topic", target)[0])
	}
	return allowed
}

func (e *exporter) addTargetOnce(target preflight.Resource) {
	if !slices.Contains(e.request.Targets, target) {
		e.request.Targets = append(e.request.Targets, target)
	}
}

// addAllowedTargets adds the entries of each source's targets.allow.
func (e *exporter) addAllowedTargets() {
	for _, source := range e.request.Sources {
		allow := e.sources.Of(source.Name).Rules.Allow
		if len(allow) == 0 {
			allow = []string{"*"}
		}
		for _, pattern := range allow {
			switch target, expressible := preflight.TopicResource(pattern); {
			case delay.ValidTopic(pattern):
				e.addIfAllowed(pattern, source.Name)
			case redelivery.IsPattern(pattern):
				e.list.Notef("targets.allow has %s, which no ACL can express: name every team's consumer group with --consumer-group, in one export", pattern)
			case !expressible:
				e.list.Notef("targets.allow has %s, which no ACL can express: only business and redelivery topics are covered, so list other targets by name", pattern)
			case target.Name == "*" && !e.options.AllTargets:
				e.list.Notef("every target is allowed, but only business and redelivery topics are covered: list the targets in targets.allow, or pass --all-targets")
			default:
				e.addTargetOnce(target)
			}
		}
	}
}

// addOtherDeadLetters adds the entries of dead_letters.topics, which may be other frameworks' topics.
func (e *exporter) addOtherDeadLetters() {
	for _, pattern := range e.config.DeadLetters.Topics {
		topic, expressible := preflight.TopicResource(pattern)
		switch {
		case expressible && topic.Name != "*":
			e.otherDeadLetters = append(e.otherDeadLetters, topic)
		case pattern != delay.DeadLetterTopic("*"):
			e.list.Notef("dead_letters.topics has %s, but only the sources' dead-letter topics are covered: list the others by name", pattern)
		}
	}
}

// noteOmissions says what the export leaves to others, and what it assumes for lack of a cluster.
func (e *exporter) noteOmissions() {
	for _, pattern := range setup.SourceTopics(e.config) {
		if !slices.ContainsFunc(e.request.Sources, func(s preflight.Resource) bool { return delay.MatchGlob(pattern, s.Name) }) {
			e.list.Notef("no exported topic matches the source %s: add its topics with --topic or --ladder", pattern)
		}
	}
	if slices.ContainsFunc(e.request.Targets, isWildcard) {
		e.list.Notes = append(e.list.Notes, e.unreadTargets()...)
	}
	var others []string
	for _, t := range slices.Concat(e.business, e.request.Targets, e.otherDeadLetters) {
		named := t.Pattern == "literal" && t.Name != "*"
		if named && e.indexOf(t.Name) < 0 {
			others = append(others, t.Name)
		}
	}
	if len(others) > 0 {
		slices.Sort(others)
		e.list.Notef("these topics get ACLs, but their owners must create them: %s", strings.Join(slices.Compact(others), ", "))
	}
	if len(e.request.Consumers) == 0 {
		e.list.Notef("no consumer group has an ACL or a redelivery topic: name the application's groups with --consumer-group")
	}
	e.list.Notef(`the cluster's settings were not read: once this is applied, compare them with "scheduler topics plan"`)
}
