package main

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

	"delay-scheduler/deadletter"
)

// printReplayPlan shows what a replay would do.
func printReplayPlan(w io.Writer, p *deadletter.Plan, r *deadletter.Request) error {
	if p.Total == 0 {
		fmt.Fprintf(w, "There is nothing to replay: looked for %s.\n", shown(described(&r.Filter)))
	} else {
		// With --max the counts are of all that could be taken.
		total, what := max(p.Total, sumOf(p.Targets)), counted(int(p.Total), "dead letter")
		if total > p.Total {
			what = fmt.Sprintf("the oldest %d of %d dead letters", p.Total, total)
		}
		fmt.Fprintf(w, "To replay: %s (%s)\n\n", what, shown(described(&r.Filter)))
		if err := printCounts(w, []count{{"to", p.Targets}, {"from", p.Topics}, {"class", p.Classes}}, total); err != nil {
			return err
		}
	}
	var remarks []string
	for _, warning := range p.Warnings {
		remarks = append(remarks, shown(warning)+".")
	}
	if r.Rate > 0 && p.Total > 0 {
		remarks = append(remarks, fmt.Sprintf("At %s that takes %s.", rateText(r.Rate), round(time.Duration(float64(p.Total)/r.Rate*float64(time.Second)))))
	}
	if p.Taken > 0 {
		remarks = append(remarks, fmt.Sprintf("Excluded: %d already replayed, resolved or discarded (--again includes them).", p.Taken))
	}
	if p.Limited > 0 {
		remarks = append(remarks, fmt.Sprintf("Excluded: %d that reached the replay limit (--force includes them).", p.Limited))
	}
	if len(remarks) > 0 && p.Total > 0 {
		fmt.Fprintln(w)
	}
	for _, line := range remarks {
		if _, err := fmt.Fprintln(w, line); err != nil {
			return err
		}
	}
	return nil
}

func sumOf(tallies []deadletter.Tally) (n int64) {
	for _, t := range tallies {
		n += t.Count
	}
	return n
}

// problemsOf says what keeps a replay from beginning.
func problemsOf(p *deadletter.Plan) error {
	if len(p.Problems) == 0 {
		return nil
	}
	hint := "create missing topics with scheduler topics create"
	if slices.ContainsFunc(p.Problems, func(why string) bool { return strings.HasSuffix(why, "-redelivery does not exist") }) {
		hint = "create the redelivery topic with scheduler topics create --topic TOPIC --group GROUP"
	}
	return fmt.Errorf("cannot start the replay:\n  %s\nChoose another destination with --to, or %s", strings.Join(p.Problems, "\n  "), hint)
}

// replayBar shows how a replay stands.
type replayBar struct {
	*progress
	began time.Time // of this process, so that a replay that goes on tells its own speed
	done  int64     // what was done then
}

func newReplayBar(w io.Writer) *replayBar { return &replayBar{progress: newProgress(w)} }

func (b *replayBar) show(r deadletter.Replay, now time.Time) {
	done := r.Sent + r.Skipped
	if b.began.IsZero() {
		b.began, b.done = now, done
	}
	b.progress.show(now, "%s", replayLine(r, done-b.done, now.Sub(b.began)))
}

// replayLine says how far it is, and by what was done in a time how long the rest takes.
func replayLine(r deadletter.Replay, done int64, in time.Duration) string {
	passed := r.Sent + r.Skipped
	part := 1.0
	if r.Selected > 0 {
		part = min(float64(passed)/float64(r.Selected), 1)
	}
	full := int(part * barWidth)
	line := fmt.Sprintf("[%s%s] %3.0f%%  %d of %d sent", strings.Repeat("#", full), strings.Repeat(".", barWidth-full), part*100, r.Sent, r.Selected)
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

// report says how a replay has ended, and how to go on. Whatever was not sent makes the
// exit code that of a failure.
func (f *replayFlags) report(ctx context.Context, c *cobra.Command, desk deadletter.Desk, r *deadletter.Replay, failure error) error {
	if errors.Is(failure, deadletter.ErrRequest) && r.Sent == 0 {
		return failure // it has to be asked for in another way, so there is nothing to go on with
	}
	if f.output == "json" {
		if err := printJSON(c.OutOrStdout(), r); err != nil {
			return errors.Join(failure, err)
		}
	} else {
		// The reasons are worth asking for also after Ctrl-C.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		f.printReplayed(ctx, c.OutOrStdout(), desk, r)
	}
	if r.State != deadletter.ReplayDone {
		why := "stopped"
		if failure == nil {
			why = whyStopped(r)
		}
		fmt.Fprintf(c.ErrOrStderr(), "%s; no record was lost or sent twice. To resume:\n\n  %s\n\n", shown(why), shown(f.onward(r)))
	}
	if failure != nil {
		return failure
	}
	if r.Skipped > 0 || r.Left > 0 || r.State != deadletter.ReplayDone {
		return silentError{exitFailure}
	}
	return nil
}

// whyStopped is said by whoever has stopped a replay, or was found out later.
func whyStopped(r *deadletter.Replay) string {
	if r.Why == "" || strings.HasPrefix(r.Why, "stopped") {
		return cmp.Or(r.Why, "stopped")
	}
	return "stopped: " + r.Why
}

// onward is the command that goes on with a replay. Where topics are scanned that is the same
// one again, with times that do not move.
func (f *replayFlags) onward(r *deadletter.Replay) string {
	if !f.desk.o.Scan {
		return f.desk.call("replay", "--resume", r.ID)
	}
	words := append([]string{"replay"}, f.args...)
	f.desk.flags.Visit(func(flag *pflag.Flag) {
		switch {
		case flag.Name == "since":
			words = append(words, "--since", r.Request.Filter.Since.Format(time.RFC3339Nano))
		case flag.Name == "until":
			words = append(words, "--until", r.Request.Filter.Until.Format(time.RFC3339Nano))
		case !slices.Contains(whereFlags, flag.Name):
			words = append(words, flagWords(flag)...)
		}
	})
	return f.desk.call(words...)
}

func (f *replayFlags) printReplayed(ctx context.Context, w io.Writer, desk deadletter.Desk, r *deadletter.Replay) {
	took := ""
	if !r.Ended.IsZero() && f.resume == "" {
		took = " in " + round(r.Ended.Sub(r.Began))
	}
	fmt.Fprintf(w, "\n%d of %s sent%s, %d skipped, %d left\n", r.Sent, counted(int(r.Selected), "dead letter"), took, r.Skipped, r.Left)
	if r.Skipped > 0 && !f.desk.o.Scan {
		if err := f.desk.printSkipped(ctx, w, desk, r); err != nil {
			fmt.Fprintln(w, "cannot read the reasons for skipped records:", shown(err.Error()))
		}
	}
	if r.Sent > 0 && !f.desk.o.Scan {
		fmt.Fprintln(w)
		_ = printSteps(w, [][2]string{{"check the outcome", f.desk.call("replays", "show", r.ID)}})
	}
}

// mostSkipped is how many skipped records are looked at for their reasons.
const mostSkipped = 10_000

// printSkipped counts the reasons of a replay's skips, which are the notes of what it has
// taken and not sent.
func (d *deskFlags) printSkipped(ctx context.Context, w io.Writer, desk deadletter.Desk, r *deadletter.Replay) error {
	f := deadletter.Filter{Replay: r.ID, States: []deadletter.State{deadletter.Open}}
	if r.Request.Again {
		f.States = nil
	}
	l, err := d.listedOf(ctx, desk, f, mostSkipped)
	if err != nil {
		return err
	}
	by := map[string]int64{}
	for _, i := range l.Incidents {
		if i.Note != "" && i.Note != r.Request.Note {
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
		if a.Count != b.Count {
			return int(b.Count - a.Count)
		}
		return strings.Compare(a.Name, b.Name)
	})
	fmt.Fprintln(w)
	return printCounts(w, []count{{"skipped", reasons}}, r.Skipped)
}
