package dlq

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqfilter"
)

// explainMiss prints why a search by record key found no dead letter. It uses standard error, so JSON and CSV output stay valid.
// If f has no condition on the dead letters' state, the argument states is used as that condition.
func explainMiss(ctx context.Context, c *cobra.Command, backend deadletter.Operations, f deadletter.Filter, states ...deadletter.State) {
	if len(f.States) == 0 {
		f.States = states
	}
	note(c, dlqfilter.ExplainMiss(ctx, backend, &f))
}

func note(c *cobra.Command, text string) {
	if text != "" {
		fmt.Fprintln(c.ErrOrStderr(), "note:", terminal.Escape(text))
	}
}

func (change *stateChange) explainMiss(ctx context.Context, c *cobra.Command, backend deadletter.Operations, f deadletter.Filter) {
	if change.action == deadletter.Ack {
		note(c, dlqfilter.ExplainNoGroups(ctx, backend, &f, []deadletter.GroupState{deadletter.GroupOpen}))
		return
	}
	explainMiss(ctx, c, backend, f, change.from...)
}
