package admin

import (
	"context"
	"math"
	"slices"
	"strconv"

	"delay-scheduler/config"
	"delay-scheduler/service/cluster/preflight"
)

// PlanAllTopics is PlanTopics for several business topics, which take the place of o.Topic. The consumer groups get
// redelivery topics for those that have retries.
func PlanAllTopics(ctx context.Context, c *config.Config, topics []string, o TopicsOptions) (preflight.TopicPlan, error) {
	hasRetries := func(topic string) bool {
		layout := c.Layout(topic)
		return len(layout.Retry)+len(layout.Ladder)+len(o.Ladder) > 0
	}
	anyRetries := slices.ContainsFunc(topics, hasRetries) // Without any, PlanTopics refuses the groups.
	var all preflight.TopicPlan
	for _, topic := range topics {
		one := o
		one.Topic = topic
		if anyRetries && !hasRetries(topic) {
			one.Groups = nil
		}
		plan, err := PlanTopics(ctx, c, one)
		if err != nil {
			return preflight.TopicPlan{}, err
		}
		mergePlan(&all, plan)
	}
	return all, nil
}

func mergePlan(all *preflight.TopicPlan, plan preflight.TopicPlan) {
	for _, t := range plan.Topics {
		i := slices.IndexFunc(all.Topics, func(listed preflight.PlannedTopic) bool { return listed.Name == t.Name })
		if i < 0 {
			all.Topics = append(all.Topics, t)
		} else {
			mergeTopic(&all.Topics[i], t)
		}
	}
	for _, note := range plan.Notes {
		if !slices.Contains(all.Notes, note) {
			all.Notes = append(all.Notes, note)
		}
	}
}

// mergeTopic raises the limits of a topic that two business topics share, so that it suits both.
func mergeTopic(t *preflight.PlannedTopic, other preflight.PlannedTopic) {
	t.Partitions = max(t.Partitions, other.Partitions)
	t.Replication = max(t.Replication, other.Replication)
	for key, value := range other.Configs {
		if exceeds(value, t.Configs[key]) {
			t.Configs[key] = value
			if key == "retention.ms" {
				t.RetentionReason = other.RetentionReason
			}
		}
	}
	for _, d := range other.Drift {
		i := slices.IndexFunc(t.Drift, func(listed preflight.Drift) bool { return listed.Setting == d.Setting })
		if i < 0 {
			t.Drift = append(t.Drift, d)
		} else if exceeds(d.Want, t.Drift[i].Want) {
			t.Drift[i] = d
		}
	}
}

// exceeds reports whether one value of a topic setting is a higher limit than another. -1 is the highest.
func exceeds(a, b string) bool {
	limit := func(value string) int64 {
		n, _ := strconv.ParseInt(value, 10, 64) // Other values count as 0.
		if n < 0 {
			return math.MaxInt64
		}
		return n
	}
	return limit(a) > limit(b)
}
