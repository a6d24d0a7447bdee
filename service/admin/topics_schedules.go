package admin

import (
	"slices"

	"delay-scheduler/config"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/service/cluster/preflight"
)

// scheduleTopicOf returns the name of the schedule topic whose runs are written to a source, and whether the
// configuration uses that topic.
func scheduleTopicOf(c *config.Config, source string) (string, bool) {
	business, _ := c.Locate(source)
	name := business + config.ScheduleSuffix
	feeds, read := c.ScheduleSource(name)
	return name, read && feeds == source && c.IsScheduleTopic(name)
}

// planSchedules adds to a plan the schedule topic whose runs go to the request's first delay topic, if there is one.
func (f topicFacts) planSchedules(c *config.Config, r preflight.TopicRequest, plan *preflight.TopicPlan) error {
	name, used := scheduleTopicOf(c, r.Delay)
	if !used {
		return nil
	}
	existing, err := f.describe(name)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(plan.Topics, func(t preflight.PlannedTopic) bool { return t.Name == r.Delay })
	plan.Topics = append(plan.Topics, preflight.PlanScheduleTopic(r, name, plan.Topics[i], spec.TopicSettings(), existing))
	return nil
}

// addSchedules adds the ACL resources of the schedule topics that feed the listed sources.
func (a *accessList) addSchedules() {
	c := a.config
	if !c.UsesSchedules() {
		return
	}
	s := &preflight.ScheduleAccess{Group: c.ScheduleGroup()}
	if c.ExactlyOnce() {
		s.Transactions = c.ScheduleTransactionalIDPrefix()
	}
	for _, source := range a.request.Sources {
		topic := source // If the source's ACL is for a prefix such as orders-, it covers the topic orders-schedule too.
		if name, used := scheduleTopicOf(c, source.Name); used {
			topic, _ = preflight.TopicResource(name)
		} else if source.Pattern == "literal" {
			continue
		}
		s.Topics = append(s.Topics, topic)
		s.Sources = append(s.Sources, source)
	}
	a.request.Schedules = s
}
