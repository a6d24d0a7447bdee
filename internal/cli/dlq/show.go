package dlq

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

	"delay-scheduler/app"
	"delay-scheduler/deadletter"
	"delay-scheduler/delay"
	"delay-scheduler/internal/cli/command"
	"delay-scheduler/internal/cli/terminal"
)

// showTimeout limits reading one record.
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
read from its topic. Headers and JSON fields that match dead_letters.mask are always masked.`,
		Example: `  scheduler dlq show payments-dlq/0/42 -c scheduler.yaml
  scheduler dlq show payments-dlq/0/42 --scan --brokers kafka-1:9092 -o json`,
		Args: command.Args(cobra.ExactArgs(1)),
	}
	d.add(c, open)
	d.addScan(c)
	d.notFoundHint = func() string { return "the DLQ service may not have read it yet; --scan reads the topic directly" }
	command.OutputFlag(c, &output)
	c.RunE = func(c *cobra.Command, args []string) error {
		p, err := delay.ParsePosition(args[0])
		if err == nil && p.Offset < 0 {
			err = fmt.Errorf("%q: %w", args[0], delay.ErrPosition)
		}
		if err != nil {
			return command.Usage(err)
		}
		return d.with(c, func(ctx context.Context, backend deadletter.Desk) error {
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
				return app.EncodeJSON(c.OutOrStdout(), e)
			}
			if err := printDetail(c.OutOrStdout(), &e, time.Now()); err != nil {
				return err
			}
			return d.printAfterShow(c.OutOrStdout(), &e)
		})
	}
	return c
}

func (d *backendFlags) printAfterShow(w io.Writer, e *deadletter.Exhibit) error {
	steps := [][2]string{{"others with this cause", d.commandLine("list", shortID(e.Incident.Group))}}
	if e.Gone == "" {
		steps = append(steps, [2]string{"replay this one", d.replayCommandLine(e.Incident.Position.String(), e.Incident.State != deadletter.Open)})
	}
	fmt.Fprintln(w)
	return printSteps(w, steps)
}

func printDetail(w io.Writer, e *deadletter.Exhibit, now time.Time) error {
	printFields(w, incidentFields(&e.Incident, now))
	if e.Gone != "" {
		_, err := fmt.Fprintf(w, "\nThe record itself cannot be shown: %s\n", terminal.Escape(e.Gone))
		return err
	}
	fmt.Fprintf(w, "%-13s %s\n", "key", formatInline(&e.Key))
	printHeaders(w, e.Headers)
	fmt.Fprintf(w, "\nvalue, %s\n", describeValue(&e.Value))
	_, err := io.WriteString(w, formatBlock(&e.Value, "  "))
	return err
}

// printFields prints names and values, omitting empty values.
func printFields(w io.Writer, fields [][2]string) {
	for _, f := range fields {
		if f[1] != "" {
			fmt.Fprintf(w, "%-13s %s\n", f[0], terminal.Escape(f[1]))
		}
	}
}

func printHeaders(w io.Writer, headers []deadletter.Shown) {
	if len(headers) == 0 {
		return
	}
	const limit = 30 // a longer name does not widen the column
	width := 0
	for i := range headers {
		width = max(width, min(len([]rune(terminal.Escape(headers[i].Name))), limit))
	}
	fmt.Fprintln(w, "\nheaders")
	for i := range headers {
		h := &headers[i]
		if strings.Contains(strings.TrimSpace(h.Text), "\n") { // a stack trace
			fmt.Fprintf(w, "  %s\n%s", terminal.Escape(h.Name), formatBlock(h, "    "))
			continue
		}
		fmt.Fprintf(w, "  %-*s  %s\n", width, terminal.Escape(h.Name), formatInline(h))
	}
}

func incidentFields(i *deadletter.Incident, now time.Time) [][2]string {
	at := func(t time.Time) string {
		if t.IsZero() {
			return ""
		}
		return terminal.Timestamp(t) + ", " + terminal.Relative(t.Sub(now))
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

// formatInline formats a value on one line.
func formatInline(s *deadletter.Shown) string {
	switch {
	case s.Masked && s.Text == "":
		return "<masked>"
	case s.Form == deadletter.FormNull:
		return "<null>"
	case s.Size == 0:
		return "<empty>"
	case s.Form == deadletter.FormHex:
		return "0x" + terminal.Escape(s.Text)
	}
	if s.Cut {
		return terminal.Escape(s.Text) + fmt.Sprintf("... (%d bytes)", s.Size)
	}
	return terminal.Escape(s.Text)
}

// formatBlock formats a value as indented lines.
func formatBlock(s *deadletter.Shown, indent string) string {
	if s.Form == deadletter.FormNull || s.Size == 0 || s.Text == "" {
		return indent + formatInline(s) + "\n"
	}
	var b strings.Builder
	for line := range strings.Lines(s.Text) {
		line = strings.ReplaceAll(strings.TrimRight(line, "\r\n"), "\t", "    ")
		b.WriteString(indent + terminal.EscapeN(line, math.MaxInt) + "\n")
	}
	if s.Cut {
		b.WriteString(indent + "...\n")
	}
	return b.String()
}

func describeValue(s *deadletter.Shown) string {
	text := terminal.Count(s.Size, "byte")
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
