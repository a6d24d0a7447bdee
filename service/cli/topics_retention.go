package cli

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/admin/retention"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/cluster/setup"
)

type retentionFlags struct {
	topic, to, margin, output string
	yes, dryRun               bool
}

func newTopicsRetention() *cobra.Command {
	var f retentionFlags
	c := &cobra.Command{
		Use:   "retention",
		Short: "Show or change a source's retention without losing pending records",
		Long: `Show a source's retention.ms, the age of its oldest pending record, and the lowest retention that is
safe now. With --to, change the retention. Use the configuration of the running scheduler.

Kafka deletes old records as soon as retention.ms is lowered, even pending ones. A source with carry: true
is therefore lowered in steps: the command sets the lowest safe value, waits until the scheduler has
carried the older records, and repeats. It then sets segment.ms to match. If the scheduler does not
follow a step within half of --margin, or you interrupt the command, it restores the retention.

Otherwise the retention must cover max_delay and every pending record, plus --margin. With carry: auto,
max_delay counts as at most 90d.
Nothing is lowered while the pending records or the group's members cannot be read.`,
		Example: `  scheduler topics retention -c scheduler.yaml --topic orders-delay
  scheduler topics retention -c scheduler.yaml --topic orders-delay --to 1d`,
		Args: command.Args(cobra.NoArgs),
	}
	s := command.ClusterFlags(c, command.GroupIDFlag)
	c.Flags().StringVar(&f.topic, "topic", "", "source topic, such as orders-delay")
	c.Flags().StringVar(&f.to, "to", "", "retention to set, such as 1d")
	c.Flags().StringVar(&f.margin, "margin", "", "least time for which Kafka must still keep each pending record (default: 1h with carry: true, otherwise 7d)")
	command.YesFlag(c, &f.yes)
	command.DryRunFlag(c, &f.dryRun)
	command.OutputFlag(c, &f.output)
	c.RunE = s.RunE(func(cfg *config.Config, _ []string) error { return f.run(c, cfg) })
	return c
}

// parse validates the flags and returns the values of --to and --margin. The first result is 0 if --to is absent.
func (f *retentionFlags) parse(cfg *config.Config) (to, margin time.Duration, err error) {
	src, ok := cfg.SourceFor(f.topic)
	if !ok || !delay.ValidTopic(f.topic) {
		return 0, 0, command.Usagef("--topic is %q, must be a source of the configuration, such as orders-delay", f.topic)
	}
	if to, err = positiveDuration("--to", f.to, 0); err != nil {
		return 0, 0, err
	}
	margin, err = positiveDuration("--margin", f.margin, retention.DefaultMargin(src.CarriesAll()))
	return to, margin, err
}

func positiveDuration(flag, text string, absent time.Duration) (time.Duration, error) {
	if text == "" {
		return absent, nil
	}
	ms, err := command.ParseDelay(text)
	if err == nil && (ms == 0 || ms > retention.Longest.Milliseconds()) {
		err = fmt.Errorf("is %q, must be above 0 and at most %s", text, retention.Text(retention.Longest))
	}
	if err != nil {
		return 0, command.Usagef("%s %w", flag, err)
	}
	return time.Duration(ms) * time.Millisecond, nil
}

func (f *retentionFlags) run(c *cobra.Command, cfg *config.Config) error {
	to, margin, err := f.parse(cfg)
	if err != nil {
		return err
	}
	ctx, _, release := command.Signals(c.Context())
	defer release()
	admin, err := setup.Admin(cfg)
	if err != nil {
		return err
	}
	defer admin.Close()
	topic := retention.Topic{Admin: admin, Config: cfg, Name: f.topic}
	facts, err := topic.Facts(ctx)
	if err != nil {
		return err
	}
	view := command.MessageWriter(c, f.output)
	printRetentionFacts(view, f.topic, facts, margin)
	if to == 0 {
		fmt.Fprintf(view, "\n%s\n", terminal.Wrap(nextRetentionStep(facts, margin), terminal.TextWidth(view)))
	} else if facts, err = f.change(ctx, c, topic, facts, to, margin); err != nil {
		return err
	}
	if f.output == "json" {
		return safejson.Encode(c.OutOrStdout(), newRetentionOutput(f.topic, facts, margin))
	}
	return nil
}

// change asks for confirmation and sets the new retention. With JSON output, it returns the topic's state after the change.
func (f *retentionFlags) change(ctx context.Context, c *cobra.Command, topic retention.Topic, facts retention.Facts, to, margin time.Duration) (retention.Facts, error) {
	view := command.MessageWriter(c, f.output)
	fmt.Fprintln(view)
	if err := facts.Refusal(to, margin); err != nil {
		return facts, fmt.Errorf("nothing was changed: %w", err)
	}
	if f.dryRun {
		fmt.Fprintf(view, "the retention of %s would be %s (dry run: nothing was changed)\n", f.topic, retention.Text(to))
		return facts, nil
	}
	if to != facts.Retention {
		if !f.yes {
			question := fmt.Sprintf("Change the retention of %s to %s?", f.topic, retention.Text(to))
			if err := command.ConfirmPlan(c.InOrStdin(), view, question, "nothing was changed"); err != nil {
				return facts, err
			}
		}
		// retention.Change checks the topic again, because the user may have taken hours to confirm.
		if err := retention.Change(ctx, topic, to, margin, func(s string) { fmt.Fprintln(view, terminal.Escape(s)) }); err != nil {
			return facts, err
		}
	}
	fmt.Fprintf(view, "the retention of %s is %s\n", f.topic, retention.Text(to))
	if f.output != "json" {
		return facts, nil
	}
	facts, err := topic.Facts(ctx)
	facts.Retention = to // The broker that answered may still report the old value.
	return facts, err
}

func printRetentionFacts(w io.Writer, topic string, f retention.Facts, margin time.Duration) {
	line := func(name, value string) { fmt.Fprintf(w, "%-23s%s\n", name, terminal.Escape(value)) }
	exact := func(d time.Duration) string { return fmt.Sprintf("%d (%s)", d.Milliseconds(), retention.Text(d)) }
	carry := strconv.FormatBool(f.Carry)
	if f.CarryAuto {
		carry = "auto"
	}
	line("source", fmt.Sprintf("%s (carry: %s)", topic, carry))
	line("retention.ms", exact(f.Retention))
	if f.Unsafe != "" {
		line("lowest safe now", "unknown")
		return
	}
	age := "none"
	if f.Age > 0 {
		age = retention.Text(f.Age.Round(time.Second)) + " old"
	}
	line("oldest pending record", age)
	if !f.Carry {
		line("longest delay", retention.Text(f.Delay))
	}
	line("lowest safe now", exact(f.Lowest(margin))+", with a margin of "+retention.Text(margin))
}

func nextRetentionStep(f retention.Facts, margin time.Duration) string {
	lowest := f.Lowest(margin)
	switch {
	case f.Unsafe != "":
		return "Do not lower the retention: " + terminal.Escape(f.Unsafe) + "."
	case f.Carry && f.Retention != retention.Unlimited && f.Age > f.Retention/4*3:
		return "Carrying is behind. Raise the retention with --to " + retention.Text(lowest) + ", then run scheduler check."
	case f.Carry:
		return "To lower the retention, add --to with any value from " + retention.Text(2*margin) + ". Below the lowest safe value the command makes steps, and waits after each until the scheduler has carried the older records."
	case f.Lowers(lowest):
		return "To lower the retention, add --to with any value from " + retention.Text(lowest) + ". For less, " + retention.ForLess + "."
	case f.CarryAuto && f.Delay > f.Retention:
		return "The retention need not be raised if scheduler check passes, because longer delays are carried. To lower it, first set carry: true on the source."
	}
	return "The retention cannot be lowered now. First " + retention.ForLess + "."
}

// retentionOutput is the JSON output of "topics retention". If Unsafe is set, it says why the retention must not be lowered now,
// and OldestAge and LowestSafe are omitted.
type retentionOutput struct {
	Topic      string `json:"topic"`
	Carry      bool   `json:"carry"`
	Retention  int64  `json:"retention_ms"`
	Margin     int64  `json:"margin_ms"`
	OldestAge  int64  `json:"oldest_pending_age_ms,omitempty"`
	LowestSafe int64  `json:"lowest_safe_ms,omitempty"`
	Unsafe     string `json:"unsafe,omitempty"`
}

func newRetentionOutput(topic string, f retention.Facts, margin time.Duration) retentionOutput {
	out := retentionOutput{Topic: topic, Carry: f.Carry, Retention: f.Retention.Milliseconds(), Margin: margin.Milliseconds(), Unsafe: f.Unsafe}
	if f.Unsafe == "" {
		out.OldestAge = f.Age.Milliseconds()
		out.LowestSafe = f.Lowest(margin).Milliseconds()
	}
	return out
}
