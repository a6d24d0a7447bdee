package dlq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqfilter"
)

func newGroups(open Opener) *cobra.Command {
	var (
		d      backendFlags
		s      filterFlags
		all    bool
		output string
	)
	c := &cobra.Command{
		Use:   "groups [GROUP... | RECORD... | TOPIC...]",
		Short: "List error groups: dead letters grouped by cause",
		Long: `List error groups, those with the most open dead letters first. An error group has one topic, reason,
error class and message; numbers, IDs and names in the message are ignored. Its state is open, acked
(acknowledged) or resolved. Resolved groups are hidden unless you pass --all or --state.

OPEN counts dead letters not yet replayed or closed. LAST HOUR counts those of the last 60 minutes.
KEYS counts distinct record keys.

` + filterHelp,
		Example: `  scheduler dlq groups -c scheduler.yaml
  scheduler dlq groups payments-dlq --since 1h
  scheduler dlq groups --all --class SocketTimeoutException -o json
  scheduler dlq groups --scan --brokers kafka-1:9092`,
	}
	d.add(c, open)
	d.addScan(c)
	s.add(c)
	c.Flags().BoolVar(&all, "all", false, "include resolved groups")
	c.Flags().Lookup("state").Usage = "group state: open, acked, resolved or all (repeatable, or a,b; default: open and acked)"
	command.OutputFlag(c, &output, "csv")
	c.RunE = func(c *cobra.Command, args []string) error {
		states, err := groupStates(s.form.States, all)
		if err != nil {
			return command.Usage(err)
		}
		s.form.States = nil // in this command, --state filters error groups, not records
		f, err := s.filter(args, d.o.Scan, wall.Now())
		if err != nil {
			return err
		}
		return d.with(c, func(ctx context.Context, backend deadletter.Operations) error {
			groups, err := backend.Groups(ctx, f, states)
			if err != nil {
				return err
			}
			if f.Text != "" && !d.o.Scan {
				counted, err := dlqfilter.Count(ctx, backend, f)
				if err != nil {
					return err
				}
				d.unreadable = counted.Unreadable
			}
			if len(groups) == 0 {
				note(c, dlqfilter.ExplainNoGroups(ctx, backend, &f, states))
			}
			switch output {
			case "json":
				return safejson.Encode(c.OutOrStdout(), nonNil(groups))
			case "csv":
				return terminal.CSV(c.OutOrStdout(), groupHead, rowsOf(groups, groupCells))
			}
			if len(groups) == 0 {
				return d.printNoMatch(c.OutOrStdout(), "No open error groups", &f, states != nil && !d.o.Scan)
			}
			if err := PrintGroups(c.OutOrStdout(), groups, wall.Now()); err != nil {
				return err
			}
			return d.printNextSteps(c.OutOrStdout(), groups)
		})
	}
	return c
}

// groupStates parses --state and --all. A nil result means every state.
func groupStates(names []string, all bool) ([]deadletter.GroupState, error) {
	switch {
	case all && len(names) > 0:
		return nil, errors.New("--all and --state cannot be combined")
	case all:
		return nil, nil
	case len(names) == 0:
		return []deadletter.GroupState{deadletter.GroupOpen, deadletter.GroupAcknowledged}, nil
	}
	states, errs := dlqfilter.GroupStates(names)
	return states, errs.Join(flagNames)
}

// nonNil keeps an empty list from becoming null in JSON.
func nonNil[T any](all []T) []T {
	if all == nil {
		return []T{}
	}
	return all
}

// PrintGroups prints a row for each error group, with the group's error below it.
func PrintGroups(w io.Writer, groups []deadletter.Group, now time.Time) error {
	var rows, notes [][]string
	for i := range groups {
		g := &groups[i]
		rows = append(rows, []string{
			shortID(g.ID), groupState(g.State), strconv.FormatInt(g.Open, 10), perHour(g.Rate), strconv.FormatInt(g.Keys, 10),
			ago(now.Sub(g.First)), ago(now.Sub(g.Last)), g.Topic,
		})
		notes = append(notes, groupNotes(g, now))
	}
	return terminal.AnnotatedTable(w, []string{"GROUP", "STATE", "OPEN", "LAST HOUR", "KEYS", "FIRST", "LAST", "TOPIC"}, rows, notes)
}

// maxCause limits the printed characters of an error group's message, so that it takes under three lines.
const maxCause = 240

func groupNotes(g *deadletter.Group, now time.Time) []string {
	notes := []string{cause(g.Reason, g.Class, terminal.Truncate(cmp.Or(g.Pattern, g.Sample), maxCause))}
	if g.By != "" || g.Note != "" {
		notes = append(notes, fmt.Sprintf("%s: %s", cmp.Or(g.By, "unknown"), cmp.Or(g.Note, groupState(g.State))))
	}
	if g.Silence.After(now) {
		notes = append(notes, "no alerts until "+g.Silence.Local().Format(minuteLayout))
	}
	return notes
}

// cause formats an error as "Class: message (REASON)", omitting empty parts.
func cause(reason, class, message string) string {
	what := message
	if class != "" {
		what = shortClass(class)
		if message != "" {
			what += ": " + message
		}
	}
	switch {
	case what == "":
		return reason
	case reason == "": // other frameworks write no reason
		return what
	}
	return what + " (" + reason + ")"
}

func shortClass(class string) string {
	if i := strings.LastIndexAny(class, ".$"); i >= 0 && i < len(class)-1 {
		return class[i+1:]
	}
	return class
}

// shortID returns the first 8 characters of an error group's ID. Every command accepts them in place of the ID.
func shortID(id deadletter.GroupID) string { return string(id[:min(len(id), 8)]) }

func groupState(s deadletter.GroupState) string {
	if s == deadletter.GroupAcknowledged {
		return "acked"
	}
	return string(s)
}

func perHour(rate float64) string { return strconv.FormatFloat(math.Round(rate), 'f', 0, 64) }

// ago formats an age for narrow columns: one unit, rounded down.
func ago(d time.Duration) string {
	switch {
	case d < 0:
		return "now"
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds ago", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%dm ago", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh ago", d/time.Hour)
	}
	return fmt.Sprintf("%dd ago", d/(24*time.Hour))
}

// printNextSteps suggests commands for the first open error group, preferably an unacknowledged one.
func (d *backendFlags) printNextSteps(w io.Writer, groups []deadletter.Group) error {
	var open int64
	in := 0
	for i := range groups {
		open += groups[i].Open
		if groups[i].Open > 0 {
			in++
		}
	}
	fmt.Fprintf(w, "\n%s open in %s.", terminal.Count(int(open), "dead letter"), terminal.Count(in, "group"))
	withOpen := func(g deadletter.Group) bool { return g.Open > 0 }
	unacked := func(g deadletter.Group) bool { return g.Open > 0 && g.State == deadletter.GroupOpen }
	i := slices.IndexFunc(groups, unacked)
	if i < 0 {
		i = slices.IndexFunc(groups, withOpen)
	}
	if i < 0 {
		_, err := fmt.Fprintln(w)
		return err
	}
	id := shortID(groups[i].ID)
	fmt.Fprintf(w, " Next steps, for example for %s:\n\n", id)
	selection := append([]string{id}, d.givenFlags(
		"key", "key-hex", "since", "until", "consumer-group", "text", "field", "header", "payload", "replay", "died-again")...)
	steps := [][2]string{{"list records", d.commandLine(append([]string{"list"}, selection...)...)}}
	if unacked(groups[i]) && !d.o.Scan {
		steps = append(steps, [2]string{"acknowledge", d.commandLine("ack", id, "--note", "...")})
	}
	steps = append(steps, [2]string{"replay after the fix", d.replayCommandLine(selection, false)})
	return printSteps(w, steps)
}
