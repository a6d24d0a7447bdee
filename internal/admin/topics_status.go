package admin

import (
	"context"
	"errors"
	"fmt"

	"delay-scheduler/internal/cluster/inspect"
	"delay-scheduler/kafka"
	"delay-scheduler/preflight"
)

// planStatus adds the status topic to a plan, or a note if access is denied, as it is with the ACLs of an earlier release.
func planStatus(ctx context.Context, admin *kafka.Admin, name string, brokers int, plan *preflight.TopicPlan) error {
	states, err := admin.DescribeTopics(ctx, name)
	if err != nil {
		return err
	}
	var existing *preflight.ExistingTopic
	switch state := states[name]; {
	case errors.Is(state.Err, kafka.ErrUnknownTopic):
	case errors.Is(state.Err, kafka.ErrForbidden):
		plan.Notes = append(plan.Notes, fmt.Sprintf("the status topic %s is left out, because access is denied: grant CREATE, DESCRIBE and DESCRIBE_CONFIGS on it, or set status.enabled: false", name))
		return nil
	case state.Err != nil:
		return fmt.Errorf("describe topic %s: %w", name, state.Err)
	default:
		settings, _ := inspect.ExistingConfigs(ctx, admin, states)
		existing = new(existingTopic(state, settings[name]))
	}
	plan.Topics = append(plan.Topics, preflight.PlanStatusTopic(name, brokers, existing))
	return nil
}
