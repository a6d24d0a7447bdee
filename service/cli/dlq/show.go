package dlq

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/detail"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqfilter"
)

const showTimeout = 15 * time.Second

func newShow(open Opener) *cobra.Command {
	var (
		d      backendFlags
		output string
	)
	c := &cobra.Command{
		Use:   "show TOPIC/PARTITION/OFFSET",
		Short: "Show a dead letter's error, headers and value",
		Long: `Show a dead letter's error, origin, decoded headers and value (as text, JSON or hex). The record is
read from its topic. Credentials in headers and errors, and what dead_letters.mask names, are hidden.
With a mask, a value that is not a JSON object or array, as written or by its schema, is withheld.`,
		Example: `  scheduler dlq show payments-dlq/0/42 -c scheduler.yaml
  scheduler dlq show payments-dlq/0/42 --scan --brokers kafka-1:9092 -o json`,
		Args: command.Args(cobra.ExactArgs(1)),
	}
	d.add(c, open)
	d.addScan(c)
	d.notFoundHint = func() string { return "the DLQ service may not have read it yet; --scan reads the topic directly" }
	command.OutputFlag(c, &output)
	c.RunE = func(c *cobra.Command, args []string) error {
		p, err := dlqfilter.Position(args[0])
		if err != nil {
			return command.Usage(err)
		}
		return d.with(c, func(ctx context.Context, backend deadletter.Operations) error {
			ctx, cancel := context.WithTimeout(ctx, showTimeout)
			defer cancel()
			e, err := backend.Show(ctx, p)
			if err != nil {
				return err
			}
			if e.Gone != "" && e.Incident.Died.IsZero() { // in neither the topic nor the store
				return fmt.Errorf("there is no dead letter at %s: %s", p, e.Gone)
			}
			if output == "json" {
				return safejson.Encode(c.OutOrStdout(), e)
			}
			if err := printDetail(c.OutOrStdout(), &e, wall.Now()); err != nil {
				return err
			}
			return d.printAfterShow(c.OutOrStdout(), &e)
		})
	}
	return c
}

func (d *backendFlags) printAfterShow(w io.Writer, e *deadletter.DetailView) error {
	steps := [][2]string{{"others with this cause", d.commandLine("list", shortID(e.Incident.Group))}}
	if e.Gone == "" {
		steps = append(steps, [2]string{"replay this one", d.replayCommandLine([]string{e.Incident.Position.String()}, e.Incident.State != deadletter.Open)})
	}
	fmt.Fprintln(w)
	return printSteps(w, steps)
}

func printDetail(w io.Writer, e *deadletter.DetailView, now time.Time) error {
	detail.Fields(w, incidentFields(&e.Incident, now))
	if e.Gone != "" {
		detail.Fields(w, [][2]string{{"key", e.Incident.KeyText()}})
		_, err := fmt.Fprintf(w, "\nThe record itself cannot be shown: %s\n", terminal.Escape(e.Gone))
		return err
	}
	return detail.Record(w, &e.Key, &e.Value, e.Headers)
}

func incidentFields(i *deadletter.Incident, now time.Time) [][2]string {
	attempts := ""
	if i.Attempts >= 0 {
		attempts = strconv.Itoa(int(i.Attempts)) + " failed"
		if !i.FirstFailure.IsZero() {
			attempts += ", the first " + terminal.When(i.FirstFailure, now)
		}
	}
	state := string(i.State)
	if i.Note != "" {
		state += ": " + i.Note
	}
	replays := ""
	if i.Replays > 0 {
		replays = fmt.Sprintf("%d before this failure, the last from %s", i.Replays, cmp.Or(i.ReplayedFrom.String(), "an unknown position"))
		if !i.ReplayedAt.IsZero() {
			replays += " at " + terminal.When(i.ReplayedAt, now)
		}
	}
	return [][2]string{
		{"record", i.Position.String()},
		{"state", state},
		{"died", terminal.When(i.Died, now)},
		{"reason", string(i.Reason)},
		{"detail", i.Detail},
		{"error", i.Class},
		{"message", i.Message},
		{"attempts", attempts},
		{"original", i.Born.String()},
		{"previous", i.Previous.String()},
		{"for group", i.TargetGroup},
		{"target", i.Target},
		{"in doubt", i.Doubt},
		{"replayed", replays},
		{"replay", i.Replay},
	}
}
