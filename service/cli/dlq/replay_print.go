package dlq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/deadletter"
)

func printReplayPlan(w io.Writer, p *deadletter.Plan, r *deadletter.Request) error {
	selection := terminal.Escape(describeSelection(r))
	if p.Total == 0 {
		fmt.Fprintf(w, "There is nothing to replay: looked for %s.\n", selection)
	} else {
		total := p.Candidates()
		what := terminal.Count(int(total), "dead letter")
		if p.Sending() < total {
			what = fmt.Sprintf("%d of %s", p.Sending(), what)
		}
		if p.AtMost {
			what = "at most " + what
		} else if p.Total < total && p.Sending() == p.Total {
			what = "the first " + what
		}
		fmt.Fprintf(w, "To replay: %s (%s)\n\n", what, selection)
		if err := printCounts(w, []breakdown{{"to", p.Targets}, {"from", p.Topics}, {"class", p.Classes}}, total); err != nil {
			return err
		}
	}
	var notes []string
	for _, warning := range p.Warnings {
		notes = append(notes, warning+".")
	}
	notes = append(notes, staleNotes("To skip", p.StaleCounts)...)
	if sending := p.Sending(); r.Rate > 0 && sending > 0 {
		notes = append(notes, fmt.Sprintf("At %s that takes %s.", terminal.Rate(r.Rate), terminal.Duration(time.Duration(float64(sending)/r.Rate*float64(time.Second)))))
	}
	if p.Taken > 0 {
		notes = append(notes, fmt.Sprintf("Excluded: %d already replayed, resolved or discarded (--again includes them).", p.Taken))
	}
	if p.Limited > 0 {
		notes = append(notes, fmt.Sprintf("Excluded: %d that reached the replay limit (--force includes them).", p.Limited))
	}
	if p.Deleted > 0 {
		notes = append(notes, fmt.Sprintf("Excluded: %d that Kafka has deleted (they stay open until you discard them).", p.Deleted))
	}
	if len(notes) > 0 && p.Total > 0 {
		fmt.Fprintln(w)
	}
	return terminal.Lines(w, notes...)
}

func describeSelection(r *deadletter.Request) string {
	return describeFilter(&r.Filter) + staleSuffix(r)
}

func staleSuffix(r *deadletter.Request) string {
	if r.Stale {
		return ", only stale ones"
	}
	return ""
}

func staleNotes(label string, c deadletter.StaleCounts) (notes []string) {
	if c.Expired > 0 {
		notes = append(notes, fmt.Sprintf("%s: %d expired (they stay open; --stale sends them).", label, c.Expired))
	}
	if c.Named > 0 {
		notes = append(notes, fmt.Sprintf("%s: %d with a name, which may have been cancelled or replaced since (they stay open; --stale sends them).", label, c.Named))
	}
	if c.Paused > 0 {
		notes = append(notes, fmt.Sprintf("%s: %d of paused tenants (they stay open; after a resume, select them with --header).", label, c.Paused))
	}
	return notes
}

// reportAllStale ends a replay that has nothing to confirm, with the result that it would have had.
func (f *replayFlags) reportAllStale(c *cobra.Command, r *deadletter.Request, p *deadletter.Plan) error {
	done := deadletter.Replay{Request: *r, State: deadletter.ReplayDone, Selected: p.Total, Skipped: p.Total, StaleCounts: p.StaleCounts}
	if f.output == "json" {
		if err := safejson.Encode(c.OutOrStdout(), done); err != nil {
			return err
		}
	}
	return incomplete(&done)
}

// incomplete returns command.ErrReported unless a replay has sent every record that has not expired.
func incomplete(r *deadletter.Replay) error {
	if r.Skipped > r.Expired || r.Left > 0 || r.State != deadletter.ReplayDone {
		return command.ErrReported
	}
	return nil
}

func planError(p *deadletter.Plan) error {
	if len(p.Problems) == 0 {
		return nil
	}
	hint := "create missing topics with scheduler topics create"
	if slices.ContainsFunc(p.Problems, func(why string) bool { return strings.HasSuffix(why, "-redelivery does not exist") }) {
		hint = "create the redelivery topic with scheduler topics create --topic TOPIC --consumer-group GROUP"
	}
	if !slices.ContainsFunc(p.Problems, func(why string) bool { return !strings.Contains(why, " is paused since ") }) {
		hint = "repeat the command after the pause"
	}
	if slices.ContainsFunc(p.Problems, func(why string) bool { return strings.Contains(why, " cannot share with the schedulers") }) {
		hint = "set up the state topic. With --to retry, the scheduler applies the limit"
	}
	if slices.ContainsFunc(p.Problems, func(why string) bool { return strings.Contains(why, " cannot see whether ") }) {
		hint = "grant that ACL. With --to retry, the scheduler applies the pauses"
	}
	return fmt.Errorf("cannot start the replay:\n  %s\nChoose another destination with --to, or %s", strings.Join(p.Problems, "\n  "), hint)
}

type replayBar struct {
	*terminal.StatusLine
	began time.Time // when this process got its first update; the rate of a resumed replay counts from here
	done  int64     // records processed before began
}

func newReplayBar(w io.Writer) *replayBar { return &replayBar{StatusLine: terminal.NewStatusLine(w)} }

func (b *replayBar) show(r deadletter.Replay, now time.Time) {
	done := r.Sent + r.Skipped
	if b.began.IsZero() {
		b.began = now
		b.done = done
	}
	b.Show("%s", replayLine(r, done-b.done, now.Sub(b.began)))
}

// warn prints a running replay's warnings, each once.
func (f *replayFlags) warn(w io.Writer, bar *replayBar, warnings []string) {
	for _, warning := range warnings {
		if !slices.Contains(f.warned, warning) {
			f.warned = append(f.warned, warning)
			bar.Clear()
			fmt.Fprintln(w, "warning:", terminal.Escape(warning))
		}
	}
}

// replayLine formats a replay's progress line. For the speed and the time left, it assumes that "done" records were processed in
// the duration "in".
func replayLine(r deadletter.Replay, done int64, in time.Duration) string {
	passed := r.Sent + r.Skipped
	line := fmt.Sprintf("%s  %d of %d sent", terminal.Bar(passed, r.Selected), r.Sent-r.Merged, r.Selected) + mergedText(&r)
	if r.Skipped > 0 {
		line += fmt.Sprintf(", %d skipped", r.Skipped)
	}
	if done > 0 && in > 0 {
		speed := float64(done) / in.Seconds()
		left := time.Duration(float64(r.Selected-passed) / speed * float64(time.Second))
		line += fmt.Sprintf(", %.0f/s, %v left", speed, left.Round(time.Second))
	}
	return line
}

// report prints a replay's result and, if it is unfinished, how to resume it.
func (f *replayFlags) report(ctx context.Context, c *cobra.Command, backend deadletter.Operations, r *deadletter.Replay, failure error) error {
	refused := r.Sent == 0 || r.MayRepeat != ""
	if errors.Is(failure, deadletter.ErrRequest) && refused {
		return failure // a plain --resume would not help
	}
	if f.output == "json" {
		if err := safejson.Encode(c.OutOrStdout(), r); err != nil {
			return errors.Join(failure, err)
		}
	} else {
		// Look up why records were skipped even after Ctrl-C has ended ctx.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		f.printReplayed(ctx, c.OutOrStdout(), backend, r)
	}
	if r.State != deadletter.ReplayDone {
		why := "stopped"
		if failure == nil {
			why = stopReason(r)
		}
		fmt.Fprintf(c.ErrOrStderr(), "%s; no record was lost or sent twice. To resume:\n\n  %s\n\n", terminal.Escape(why), terminal.Escape(f.resumeCommandLine(r)))
	}
	if failure != nil {
		return failure
	}
	return incomplete(r)
}

func mergedText(r *deadletter.Replay) string {
	if r.Merged == 0 {
		return ""
	}
	return fmt.Sprintf(", %d merged as identical", r.Merged)
}

func stopReason(r *deadletter.Replay) string {
	if r.Why == "" || strings.HasPrefix(r.Why, "stopped") {
		return cmp.Or(r.Why, "stopped")
	}
	return "stopped: " + r.Why
}

// resumeCommandLine returns the command that continues a stopped replay. A replay with --scan has no stored state for
// --resume, so its original command is returned instead, with --since and --until as absolute times.
func (f *replayFlags) resumeCommandLine(r *deadletter.Replay) string {
	if !f.backend.o.Scan {
		return f.backend.commandLine("replay", "--resume", r.ID)
	}
	words := append([]string{"replay"}, f.args...)
	f.backend.flags.Visit(func(flag *pflag.Flag) {
		switch {
		case flag.Name == "since":
			words = append(words, "--since", r.Request.Filter.Since.Format(time.RFC3339Nano))
		case flag.Name == "until":
			words = append(words, "--until", r.Request.Filter.Until.Format(time.RFC3339Nano))
		case !slices.Contains(backendFlagNames, flag.Name):
			words = append(words, command.FlagArgs(flag)...)
		}
	})
	return f.backend.commandLine(words...)
}

func (f *replayFlags) printReplayed(ctx context.Context, w io.Writer, backend deadletter.Operations, r *deadletter.Replay) {
	took := ""
	if !r.Ended.IsZero() && f.resume == "" {
		took = " in " + terminal.Duration(r.Ended.Sub(r.Began))
	}
	fmt.Fprintf(w, "\n%d of %s sent%s%s, %d skipped, %d left\n", r.Sent-r.Merged, terminal.Count(int(r.Selected), "dead letter"), took, mergedText(r), r.Skipped, r.Left)
	_ = terminal.Lines(w, staleNotes("Skipped", r.StaleCounts)...)
	if r.Skipped > r.Unsent() && !f.backend.o.Scan {
		if err := f.backend.printSkipped(ctx, w, backend, r); err != nil {
			fmt.Fprintln(w, "cannot read the reasons for skipped records:", terminal.Escape(err.Error()))
		}
	}
	if r.Sent > 0 && !f.backend.o.Scan {
		fmt.Fprintln(w)
		_ = printSteps(w, [][2]string{{"check the outcome", f.backend.commandLine("replays", "show", r.ID)}})
	}
}

const (
	maxSkipped   = 10_000
	bySkipReason = "skipped"
)

// printSkipped prints how many records a replay skipped for each reason. It reads the reasons from the notes stored with the dead
// letters.
func (d *backendFlags) printSkipped(ctx context.Context, w io.Writer, backend deadletter.Operations, r *deadletter.Replay) error {
	f := deadletter.Filter{Replay: r.ID, States: []deadletter.State{deadletter.Open, deadletter.Resolved, deadletter.Discarded}}
	if r.Request.Again {
		f.States = nil
	}
	l, err := d.list(ctx, backend, f, maxSkipped)
	if err != nil {
		return err
	}
	by := map[string]int64{}
	for _, i := range l.Incidents {
		switch {
		case i.State == deadletter.Resolved || i.State == deadletter.Discarded:
			by[string(i.State)+" by an operator"]++
		case i.Note != "" && i.Note != r.Request.Note:
			by[i.Note]++
		}
	}
	if len(by) == 0 {
		return nil
	}
	var reasons []deadletter.Tally
	for why, n := range by {
		reasons = append(reasons, deadletter.Tally{Name: why, Count: n})
	}
	slices.SortFunc(reasons, func(a, b deadletter.Tally) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), strings.Compare(a.Name, b.Name))
	})
	fmt.Fprintln(w)
	return printCounts(w, []breakdown{{bySkipReason, reasons}}, r.Skipped)
}
