package cli

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/cluster/preflight"
)

// verify plans the topics again after they were changed, and fails if one is missing or unfit.
func (f *topicsFlags) verify(ctx context.Context, c *cobra.Command, view io.Writer) error {
	cfg, plan, err := f.plan(ctx)
	if err != nil {
		return err
	}
	if f.output == "json" {
		if err := safejson.Encode(c.OutOrStdout(), plan); err != nil {
			return err
		}
	}
	drift, fixable := plan.Drifts()
	missing := plan.Missing()
	all := "all topics"
	if len(missing) > 0 {
		all = "all required topics"
	}
	switch {
	case slices.ContainsFunc(missing, func(t preflight.PlannedTopic) bool { return !t.Optional }):
		fmt.Fprintf(view, "%d topics are still missing\n", len(missing))
	case drift > 0 && onlyOptional(plan):
		fmt.Fprintf(view, "%s exist; %d optional settings differ, of which --fix-drift changes %d\n", all, drift, fixable)
		return nil
	case drift > 0:
		fmt.Fprintf(view, "%s exist; %d settings differ, of which --fix-drift changes %d\n", all, drift, fixable)
		if f.allowDrift {
			return nil
		}
		if !f.strict {
			return checkDrift(ctx, view, cfg, plan)
		}
	default:
		fmt.Fprintln(view, all+" exist and match the plan")
		return nil
	}
	return command.ErrReported
}

func onlyOptional(plan preflight.TopicPlan) bool {
	return !slices.ContainsFunc(plan.Topics, func(t preflight.PlannedTopic) bool {
		return slices.ContainsFunc(t.Drift, func(d preflight.Drift) bool { return !d.Optional })
	})
}

// checkDrift prints what "scheduler check" says about the topics that differ from the plan, and fails if that does.
func checkDrift(ctx context.Context, view io.Writer, cfg *config.Config, plan preflight.TopicPlan) error {
	ctx, cancel := context.WithTimeout(ctx, topicsTimeout)
	defer cancel()
	findings, err := admin.CheckDrift(ctx, cfg, plan)
	if err != nil {
		return fmt.Errorf("check the topics that differ: %w: run the command again, or pass --allow-drift", err)
	}
	for _, f := range findings {
		text := fmt.Sprintf("%s: %s: %s", f.Severity, f.Subject, f.Found)
		fmt.Fprintln(view, terminal.Wrap(text, terminal.TextWidth(view)))
	}
	if preflight.Count(findings)[preflight.Fail] > 0 {
		return command.ErrReported
	}
	fmt.Fprintln(view, `no difference fails "scheduler check"`)
	return nil
}
