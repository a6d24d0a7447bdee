package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/deadletter"
	"delay-scheduler/delay"
)

func newDLQShow(open deskOpener) *cobra.Command {
	var (
		d      deskFlags
		output string
	)
	c := &cobra.Command{
		Use:   "show TOPIC/PARTITION/OFFSET",
		Short: "Show a dead letter's error, headers and value",
		Long: `Show a dead letter's error, origin, decoded headers and value (as text, JSON or hex). The record is
read from its topic. Headers and JSON fields that match dead_letters.mask are always masked.`,
		Example: `  scheduler dlq show payments-dlq/0/42 -c scheduler.yaml
  scheduler dlq show payments-dlq/0/42 --scan --brokers kafka-1:9092 -o json`,
		Args: usageArgs(cobra.ExactArgs(1)),
	}
	d.add(c, open)
	d.addScan(c)
	d.unknown = func() string { return "the DLQ service may not have read it yet; --scan reads the topic directly" }
	outputFlag(c, &output)
	c.RunE = func(c *cobra.Command, args []string) error {
		p, err := delay.ParsePosition(args[0])
		if err == nil && p.Offset < 0 {
			err = fmt.Errorf("%q: %w", args[0], delay.ErrPosition)
		}
		if err != nil {
			return usageError{err}
		}
		return d.with(c, func(ctx context.Context, desk deadletter.Desk) error {
			ctx, cancel := context.WithTimeout(ctx, explainTimeout)
			defer cancel()
			e, err := desk.Show(ctx, p)
			if err != nil {
				return err
			}
			if e.Gone != "" && e.Incident.Died.IsZero() { // it was never there, as far as anybody knows
				return fmt.Errorf("there is no dead letter at %s: %s", p, e.Gone)
			}
			if output == "json" {
				return printJSON(c.OutOrStdout(), e)
			}
			if err := printExhibit(c.OutOrStdout(), &e, time.Now()); err != nil {
				return err
			}
			return d.printAfterShow(c.OutOrStdout(), &e)
		})
	}
	return c
}

func (d *deskFlags) printAfterShow(w io.Writer, e *deadletter.Exhibit) error {
	steps := [][2]string{{"others with this cause", d.call("list", shortID(e.Incident.Group))}}
	if e.Gone == "" {
		steps = append(steps, [2]string{"replay this one", d.callReplay(e.Incident.Position.String(), e.Incident.State != deadletter.Open)})
	}
	fmt.Fprintln(w)
	return printSteps(w, steps)
}

func printExhibit(w io.Writer, e *deadletter.Exhibit, now time.Time) error {
	for _, r := range incidentFacts(&e.Incident, now) {
		if r[1] != "" {
			fmt.Fprintf(w, "%-13s %s\n", r[0], shown(r[1]))
		}
	}
	if e.Gone != "" {
		_, err := fmt.Fprintf(w, "\nThe record itself cannot be shown: %s\n", shown(e.Gone))
		return err
	}
	fmt.Fprintf(w, "%-13s %s\n", "key", shownInline(&e.Key))
	printHeaders(w, e.Headers)
	fmt.Fprintf(w, "\nvalue, %s\n", formOf(&e.Value))
	_, err := io.WriteString(w, shownBlock(&e.Value, "  "))
	return err
}

func printHeaders(w io.Writer, headers []deadletter.Shown) {
	if len(headers) == 0 {
		return
	}
	const most = 30 // a longer name pushes its own value only
	width := 0
	for i := range headers {
		width = max(width, min(len([]rune(shown(headers[i].Name))), most))
	}
	fmt.Fprintln(w, "\nheaders")
	for i := range headers {
		h := &headers[i]
		if strings.Contains(strings.TrimSpace(h.Text), "\n") { // a stack
			fmt.Fprintf(w, "  %s\n%s", shown(h.Name), shownBlock(h, "    "))
			continue
		}
		fmt.Fprintf(w, "  %-*s  %s\n", width, shown(h.Name), shownInline(h))
	}
}

// incidentFacts are names and values; what has no value is left out.
func incidentFacts(i *deadletter.Incident, now time.Time) [][2]string {
	at := func(t time.Time) string {
		if t.IsZero() {
			return ""
		}
		return stamp(t) + ", " + relative(t.Sub(now))
	}
	attempts := ""
	if i.Attempts >= 0 {
		attempts = strconv.Itoa(int(i.Attempts)) + " failed"
		if !i.FirstFailure.IsZero() {
			attempts += ", the first " + at(i.FirstFailure)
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
			replays += " at " + at(i.ReplayedAt)
		}
	}
	return [][2]string{
		{"record", i.Position.String()},
		{"state", state},
		{"died", at(i.Died)},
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

// shownInline is a value on one line.
func shownInline(s *deadletter.Shown) string {
	switch {
	case s.Masked && s.Text == "":
		return "<masked>"
	case s.Form == deadletter.FormNull:
		return "<null>"
	case s.Size == 0:
		return "<empty>"
	case s.Form == deadletter.FormHex:
		return "0x" + shown(s.Text)
	}
	if s.Cut {
		return shown(s.Text) + fmt.Sprintf("... (%d bytes)", s.Size)
	}
	return shown(s.Text)
}

// shownBlock is a value with its lines, indented.
func shownBlock(s *deadletter.Shown, indent string) string {
	if s.Form == deadletter.FormNull || s.Size == 0 || s.Text == "" {
		return indent + shownInline(s) + "\n"
	}
	var b strings.Builder
	for line := range strings.Lines(s.Text) {
		line = strings.ReplaceAll(strings.TrimRight(line, "\r\n"), "\t", "    ")
		b.WriteString(indent + escaped(line, math.MaxInt) + "\n")
	}
	if s.Cut {
		b.WriteString(indent + "...\n")
	}
	return b.String()
}

func formOf(s *deadletter.Shown) string {
	text := counted(s.Size, "byte")
	if s.Form != deadletter.FormNull && s.Size > 0 {
		text += " of " + string(s.Form)
	}
	if s.Cut {
		text += ", truncated"
	}
	if s.Masked && s.Text != "" {
		text += ", partly masked"
	}
	return text
}
