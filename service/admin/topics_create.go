package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/topicadmin"
)

// settingsWait is how long the brokers may take to report a changed setting. They learn of it later than the controller.
const settingsWait = 10 * time.Second

// CreateTopics takes the result of PlanTopics and creates the missing topics. It then makes the plan's automatic changes to the
// existing ones, or all changes if fix is set. It calls report for each step. It skips a topic that was created meanwhile, and an
// optional topic or automatic change that the cluster refuses. Pass a recent plan: its changes are safe only while the topics have
// the settings that PlanTopics read.
func CreateTopics(ctx context.Context, c *config.Config, plan preflight.TopicPlan, fix bool, report func(string)) error {
	admin, err := setup.Admin(c)
	if err != nil {
		return err
	}
	defer admin.Close()
	for _, t := range plan.Missing() {
		if err := createTopic(ctx, admin, t, report); err != nil {
			return err
		}
	}
	for _, t := range plan.Topics {
		if fix {
			err = alterTopic(ctx, admin, t.Name, t.Fixes(), report)
		} else {
			err = correctTopic(ctx, admin, t, report)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func createTopic(ctx context.Context, admin *kafkaadmin.Admin, t preflight.PlannedTopic, report func(string)) error {
	_, warnings, err := topicadmin.Create(ctx, admin, t)
	refused := errors.Is(err, connection.ErrForbidden) || errors.Is(err, kafkaadmin.ErrConfigRefused)
	switch {
	case err == nil:
		report("created " + t.Name)
	case t.Optional && refused:
		report(fmt.Sprintf("left out %s, which the scheduler can work without: %v", t.Name, err))
	default:
		return err
	}
	for _, warning := range warnings {
		report("warning: " + warning)
	}
	return nil
}

// correctTopic makes the automatic changes one by one, so that a refused one stops no other. A refusal is no error, because whoever
// adds a topic need not have AlterConfigs on the others. The caller judges the settings that remain.
func correctTopic(ctx context.Context, admin *kafkaadmin.Admin, t preflight.PlannedTopic, report func(string)) error {
	changes := t.Changes(false)
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		switch err := alterTopic(ctx, admin, t.Name, map[string]string{key: changes[key]}, report); {
		case errors.Is(err, connection.ErrForbidden):
			report(fmt.Sprintf("warning: %v: grant AlterConfigs on it, or have an administrator apply the plan", err))
			return nil
		case errors.Is(err, kafkaadmin.ErrConfigRefused), errors.Is(err, connection.ErrUnsupported):
			report(fmt.Sprintf("warning: left out %s=%s: %v", key, changes[key], err))
		case err != nil:
			return err
		}
	}
	return nil
}

func alterTopic(ctx context.Context, admin *kafkaadmin.Admin, name string, changes map[string]string, report func(string)) error {
	changed, warnings, err := topicadmin.Alter(ctx, admin, name, changes)
	for _, warning := range warnings {
		report("warning: " + warning)
	}
	if err != nil || len(changed) == 0 {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(changed)) {
		report(fmt.Sprintf("changed the settings of %s: %s=%s", name, key, changed[key]))
	}
	// If the time runs out, the caller's next plan shows the difference.
	_ = connection.RetryUntil(ctx, time.Now().Add(settingsWait), func() error {
		settings, err := topicadmin.Settings(ctx, admin, name)
		for key, want := range changed {
			if is, reported := settings[name][key]; reported && is != want {
				return connection.NotYet(errors.New("the brokers report the old value"))
			}
		}
		return err
	})
	return nil
}
