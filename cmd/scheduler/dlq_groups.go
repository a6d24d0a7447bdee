package main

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

	"delay-scheduler/deadletter"
)

func newDLQGroups(open deskOpener) *cobra.Command {
	var (
		d      deskFlags
		s      selection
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

` + selectionUsage,
		Example: `  scheduler dlq groups -c scheduler.yaml
  scheduler dlq groups payments-dlq --since 1h
  scheduler dlq groups --all --class SocketTimeoutException -o json
  scheduler dlq groups --scan --brokers kafka-1:9092`,
	}
	d.add(c, open)
	d.addScan(c)
	s.add(c)
	c.Flags().BoolVar(&all, "all", false, "include resolved groups")
	c.Flags().Lookup("state").Usage = "group state: open, acked or resolved (repeatable; default: open and acked)"
	outputFlag(c, &output, "csv")
	c.RunE = func(c *cobra.Command, args []string) error {
		states, err := groupStates(s.states, all)
		if err != nil {
			return usageError{err}
		}
		s.states = nil // they were those of groups
		f, err := s.filter(args, d.o.Scan, time.Now())
		if err != nil {
			return err
		}
		return d.with(c, func(ctx context.Context, desk deadletter.Desk) error {
			groups, err := desk.Groups(ctx, f, states)
			if err != nil {
				return err
			}
			switch output {
			case "json":
				return printJSON(c.OutOrStdout(), listed(groups))
			case "csv":
				return printCSV(c.OutOrStdout(), groupHead, rowsOf(groups, groupCells))
			}
			if len(groups) == 0 {
				return d.printNothing(c.OutOrStdout(), "No open error groups", &f, states != nil && !d.o.Scan)
			}
			if err := printGroups(c.OutOrStdout(), groups, time.Now()); err != nil {
				return err
			}
			return d.printNextSteps(c.OutOrStdout(), groups)
		})
	}
	return c
}

// groupStates are those that are asked for; nil is all.
func groupStates(names []string, all bool) ([]deadletter.GroupState, error) {
	switch {
	case all && len(names) > 0:
		return nil, errors.New("--all and --state cannot be combined")
	case all:
		return nil, nil
	case len(names) == 0:
		return []deadletter.GroupState{deadletter.GroupOpen, deadletter.GroupAcknowledged}, nil
	}
	var states []deadletter.GroupState
	for _, name := range names {
		switch state := deadletter.GroupState(strings.ToLower(name)); state {
		case "acked", "ack", deadletter.GroupAcknowledged:
			states = append(states, deadletter.GroupAcknowledged)
		case deadletter.GroupOpen, deadletter.GroupResolved:
			states = append(states, state)
		default:
			return nil, fmt.Errorf("--state is %q, must be open, acked or resolved", name)
		}
	}
	return states, nil
}

// listed keeps an empty list from becoming null in JSON.
func listed[T any](all []T) []T {
	if all == nil {
		return []T{}
	}
	return all
}

// printGroups has a line of figures for each group, and under it what happened.
func printGroups(w io.Writer, groups []deadletter.Group, now time.Time) error {
	var rows, under [][]string
	for i := range groups {
		g := &groups[i]
		rows = append(rows, []string{
			shortID(g.ID), groupState(g.State), strconv.FormatInt(g.Open, 10), perHour(g.Rate), strconv.FormatInt(g.Keys, 10),
			ago(now.Sub(g.First)), ago(now.Sub(g.Last)), g.Topic,
		})
		under = append(under, groupRemarks(g, now))
	}
	return printRemarked(w, []string{"GROUP", "STATE", "OPEN", "LAST HOUR", "KEYS", "FIRST", "LAST", "TOPIC"}, rows, under)
}

// mostCause is how many characters of a message are shown in a group: two lines and a bit.
const mostCause = 240

func groupRemarks(g *deadletter.Group, now time.Time) []string {
	remarks := []string{cause(g.Reason, g.Class, clipped(cmp.Or(g.Pattern, g.Sample), mostCause))}
	if g.By != "" || g.Note != "" {
		remarks = append(remarks, fmt.Sprintf("%s: %s", cmp.Or(g.By, "unknown"), cmp.Or(g.Note, groupState(g.State))))
	}
	if g.Silence.After(now) {
		remarks = append(remarks, "no alerts until "+g.Silence.Local().Format(minutes))
	}
	return remarks
}

// cause is what happened, the telling part first: an error class without its package, the
// message, and the reason.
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
	case reason == "": // other frameworks have none
		return what
	}
	return what + " (" + reason + ")"
}

// shortClass is the last part of a dotted name.
func shortClass(class string) string {
	if i := strings.LastIndexAny(class, ".$"); i >= 0 && i < len(class)-1 {
		return class[i+1:]
	}
	return class
}

// shortID is as much of a group's id as people need; it is taken wherever a group is named.
func shortID(id deadletter.GroupID) string { return string(id[:min(len(id), 8)]) }

func groupState(s deadletter.GroupState) string {
	if s == deadletter.GroupAcknowledged {
		return "acked"
	}
	return string(s)
}

func perHour(rate float64) string { return strconv.FormatFloat(math.Round(rate), 'f', 0, 64) }

// ago is relative for narrow columns: one unit, rounded down.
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

// printNextSteps says how to go on from the groups, with the first that is open as an example.
func (d *deskFlags) printNextSteps(w io.Writer, groups []deadletter.Group) error {
	var open int64
	in := 0
	for i := range groups {
		if open += groups[i].Open; groups[i].Open > 0 {
			in++
		}
	}
	fmt.Fprintf(w, "\n%s open in %s.", counted(int(open), "dead letter"), counted(in, "group"))
	withOpen := func(g deadletter.Group) bool { return g.Open > 0 }
	alone := func(g deadletter.Group) bool { return g.Open > 0 && g.State == deadletter.GroupOpen }
	i := slices.IndexFunc(groups, alone) // nobody is at it
	if i < 0 {
		i = slices.IndexFunc(groups, withOpen)
	}
	if i < 0 {
		_, err := fmt.Fprintln(w)
		return err
	}
	id := shortID(groups[i].ID)
	fmt.Fprintf(w, " Next steps, for example for %s:\n\n", id)
	steps := [][2]string{{"list records", d.call("list", id)}}
	if alone(groups[i]) && !d.o.Scan {
		steps = append(steps, [2]string{"acknowledge", d.call("ack", id, "--note", "...")})
	}
	steps = append(steps, [2]string{"replay after the fix", d.callReplay(id, false)})
	return printSteps(w, steps)
}

// printSteps lists commands that can be pasted, and what each is for.
func printSteps(w io.Writer, steps [][2]string) error {
	width := 0
	for _, s := range steps {
		width = max(width, len(s[0]))
	}
	for _, s := range steps {
		if _, err := fmt.Fprintf(w, "  %-*s  %s\n", width, s[0], shown(s[1])); err != nil {
			return err
		}
	}
	return nil
}
