package admin

import (
	"errors"
	"fmt"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/service/cluster/preflight"
)

// planStatus adds the status topic to a plan. If access is denied, it adds a note instead, because the group works
// without the topic.
func (f topicFacts) planStatus(name string, brokers int, plan *preflight.TopicPlan) error {
	switch existing, err := f.describe(name); {
	case errors.Is(err, connection.ErrForbidden):
		plan.Notes = append(plan.Notes, fmt.Sprintf("the status topic %s is left out, because access is denied: grant CREATE, DESCRIBE and DESCRIBE_CONFIGS on it, request it with scheduler topics export, or set status.enabled: false", name))
	case err != nil:
		return err
	default:
		plan.Topics = append(plan.Topics, preflight.PlanStatusTopic(name, brokers, existing))
	}
	return nil
}
