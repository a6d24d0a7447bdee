package dlq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/api"
	"delay-scheduler/service/deadletter/dlqfilter"
)

// operatorFlags holds the operator's name and note, which are stored with a change to dead letters.
type operatorFlags struct{ by, note string }

func (o *operatorFlags) add(c *cobra.Command) {
	c.Flags().StringVar(&o.by, "by", "", "operator name to record (default: "+command.OperatorVariable+", else the OS user)")
	c.Flags().StringVar(&o.note, "note", "", "note to record, such as a reason or a ticket")
}

func (o *operatorFlags) name() string { return cmp.Or(o.by, command.Operator(), "unknown") }

// stateChange describes a command that changes the state of dead letters, such as discard.
type stateChange struct {
	action      deadletter.Action
	short, long string
	examples    string
	done        string // past tense, for the result message
	from        []deadletter.State
}

const confirmHelp = "\n\nThe command shows a count and asks for confirmation, unless you name single records or pass --yes." +
	"\nIt changes nothing and exits with 1 if a running replay may still send one of the records."

var stateChanges = []stateChange{
	{
		action: deadletter.Ack, done: "acknowledged", short: "Acknowledge an error group and stop its alerts",
		long: `Acknowledge an error group. It raises no more alerts until it is reopened, or is resolved and then
gets a new dead letter. Its dead letters are not changed.`,
		examples: `  scheduler dlq ack 3f2a91c0 --note "I am calling the provider"
  scheduler dlq ack payments-dlq -c scheduler.yaml`,
		from: []deadletter.State{deadletter.Open},
	},
	{
		action: deadletter.Resolve, done: "resolved", short: "Close dead letters that were handled without a replay",
		long: `Close dead letters that were handled without a replay. The records stay in their topic. An error
group with no open dead letters is resolved. A new dead letter reopens it and raises an alert.` + confirmHelp,
		examples: `  scheduler dlq resolve 3f2a91c0 --note "OPS-1204, paid by invoice"
  scheduler dlq resolve -c scheduler.yaml --topic payments-dlq --class SocketTimeoutException --since 1h --yes`,
		from: []deadletter.State{deadletter.Open},
	},
	{
		action: deadletter.Discard, done: "discarded", short: "Close dead letters that are no longer needed",
		long: `Close dead letters that are no longer needed, marking them discarded rather than resolved. The
records stay in their topic until retention deletes them. "dlq reopen" undoes this.` + confirmHelp,
		examples: `  scheduler dlq discard 3f2a91c0 --note "test payments"
  scheduler dlq discard --field customer.id=c9 --note "erasure request 17"
  scheduler dlq discard payments-dlq/0/42 payments-dlq/0/43 -c scheduler.yaml`,
		from: []deadletter.State{deadletter.Open},
	},
	{
		action: deadletter.Reopen, done: "reopened", short: "Reopen closed dead letters or acknowledged error groups",
		long: `Reopen replayed, resolved or discarded dead letters, and their error groups. Another group stays
acknowledged, unless you name it or select it with --state open.` + confirmHelp,
		examples: `  scheduler dlq reopen 3f2a91c0 --note "the provider has lost them"
  scheduler dlq reopen -c scheduler.yaml --replay 20260102-0304-k7xqm --yes`,
		from: []deadletter.State{deadletter.Replayed, deadletter.Resolved, deadletter.Discarded},
	},
}

func newStateChange(open Opener, change *stateChange) *cobra.Command {
	var (
		d           backendFlags
		s           filterFlags
		o           operatorFlags
		yes, dryRun bool
		output      string
	)
	name := string(change.action)
	c := &cobra.Command{
		Use:     name + " [GROUP... | RECORD... | TOPIC...]",
		Short:   change.short,
		Long:    change.long + "\n\n" + filterHelp,
		Example: change.examples,
	}
	d.add(c, open)
	d.changes = true
	s.add(c)
	o.add(c)
	command.YesFlag(c, &yes)
	command.DryRunFlag(c, &dryRun)
	command.OutputFlag(c, &output)
	c.RunE = func(c *cobra.Command, args []string) error {
		f, err := s.filter(args, false, wall.Now())
		if err != nil {
			return err
		}
		if selectsAll(&f) {
			return command.Usagef("nothing selected: name error groups, records or topics, as in %s (--topic '*' selects all)", d.commandLine(name, "3f2a91c0"))
		}
		return d.with(c, func(ctx context.Context, backend deadletter.Operations) error {
			if dryRun {
				return change.preview(ctx, c, backend, f, output)
			}
			var warned int64
			if !yes && change.action != deadletter.Ack && len(f.Positions) == 0 {
				if warned, err = change.confirm(ctx, c, backend, f); err != nil {
					return err
				}
			}
			changed, err := backend.Change(ctx, deadletter.Change{Action: change.action, Filter: f, By: o.name(), Note: o.note})
			if err != nil {
				return err
			}
			if changed.Unreadable != warned {
				d.unreadable = changed.Unreadable
			}
			d.miss = changed.Miss
			nothing := changed.Incidents == 0 && changed.Groups == 0
			if nothing {
				change.explainMiss(ctx, c, backend, f)
			}
			switch {
			case output == "json":
				err = safejson.Encode(c.OutOrStdout(), changed)
			case nothing:
				_, err = fmt.Fprintf(c.OutOrStdout(), "nothing to %s: looked for %s (%s)\n", change.action, terminal.Escape(describeFilter(&f)), d.groupsHint())
			default:
				err = change.report(c, changed)
			}
			if err != nil || changed.Unreadable == 0 {
				return err
			}
			return requireSearched(ctx, backend, f, change.from)
		})
	}
	return c
}

// countInStates returns how many of the dead letters that f selects are in one of these states, and how many
// could not be searched.
func countInStates(ctx context.Context, backend deadletter.Operations, f deadletter.Filter, states []deadletter.State) (dlqfilter.Counted, error) {
	asked := f.States
	f.States = slices.DeleteFunc(slices.Clone(states), func(s deadletter.State) bool { return len(asked) > 0 && !slices.Contains(asked, s) })
	if len(f.States) == 0 {
		return dlqfilter.Counted{}, nil
	}
	return dlqfilter.Count(ctx, backend, f)
}

// preview prints how many dead letters the action would change. For ack, it counts error groups.
func (change *stateChange) preview(ctx context.Context, c *cobra.Command, backend deadletter.Operations, f deadletter.Filter, output string) error {
	noun := "dead letter"
	field := "incidents"
	var groups []deadletter.Group
	var err error
	if change.action == deadletter.Ack {
		if groups, err = backend.Groups(ctx, f, []deadletter.GroupState{deadletter.GroupOpen}); err != nil {
			return err
		}
	}
	counted, err := countInStates(ctx, backend, f, change.from)
	n := counted.Count
	note(c, counted.Miss)
	warnUnreadable(c.ErrOrStderr(), counted.Unreadable)
	if change.action == deadletter.Ack {
		noun = "group"
		field = "groups"
		n = int64(len(groups))
	}
	if err == nil && n == 0 {
		change.explainMiss(ctx, c, backend, f)
	}
	switch {
	case err != nil:
		return err
	case output == "json":
		answer := map[string]any{"dry_run": true, field: n}
		if counted.Unreadable > 0 {
			answer["unreadable"] = counted.Unreadable
		}
		if counted.Miss != "" {
			answer["miss"] = counted.Miss
		}
		return safejson.Encode(c.OutOrStdout(), answer)
	}
	return terminal.Lines(c.OutOrStdout(), fmt.Sprintf("%s would be %s: %s (dry run: nothing was changed)", terminal.Count(int(n), noun), change.done, describeFilter(&f)))
}

// confirm asks whether to go on. It returns the number of unreadable dead letters that it has warned of.
func (change *stateChange) confirm(ctx context.Context, c *cobra.Command, backend deadletter.Operations, f deadletter.Filter) (int64, error) {
	counted, err := countInStates(ctx, backend, f, change.from)
	warnUnreadable(c.ErrOrStderr(), counted.Unreadable)
	if err != nil || counted.Count == 0 {
		return counted.Unreadable, err
	}
	verb := strings.ToUpper(string(change.action[:1])) + string(change.action[1:])
	return counted.Unreadable, command.Confirm(c, fmt.Sprintf("%s %s (%s)?", verb, terminal.Count(int(counted.Count), "dead letter"), terminal.Escape(describeFilter(&f))))
}

func (change *stateChange) report(c *cobra.Command, changed deadletter.Changed) error {
	text := terminal.Count(int(changed.Groups), "group")
	if changed.Incidents > 0 {
		text = terminal.Count(int(changed.Incidents), "dead letter") + " of " + text
	}
	_, err := fmt.Fprintf(c.OutOrStdout(), "%s %s\n", change.done, text)
	return err
}

func newSilence(open Opener) *cobra.Command {
	var (
		d          backendFlags
		o          operatorFlags
		until, dur string
		off        bool
	)
	c := &cobra.Command{
		Use:   "silence GROUP... (--for 4h | --until TIME | --off)",
		Short: "Silence the alerts of error groups temporarily",
		Long: `Silence the alerts of error groups temporarily. Their dead letters are still counted and listed.
Suppressed alerts are not sent later. After the silence ends, a group alerts again only if a new
dead letter reopens it or it reaches dead_letters.alerts.rate.`,
		Example: `  scheduler dlq silence 3f2a91c0 --for 4h --note "provider is back at six"
  scheduler dlq silence 3f2a91c0 --until 06:00 -c scheduler.yaml
  scheduler dlq silence 3f2a91c0 --off`,
		Args: command.Args(cobra.MinimumNArgs(1)),
	}
	d.add(c, open)
	o.add(c)
	c.Flags().StringVar(&dur, "for", "", "duration of the silence, such as 30m, 4h or 7d")
	command.TimeVar(c, &until, "until", "end of the silence: a duration from now, "+command.TimeFormats)
	c.Flags().BoolVar(&off, "off", false, "end the silence now")
	var output string
	command.OutputFlag(c, &output)
	c.RunE = func(c *cobra.Command, args []string) error {
		end, err := silenceEnd(dur, until, off, wall.Now())
		if err != nil {
			return command.Usage(err)
		}
		var errs notation.FieldErrors
		groups := notation.List(&errs, "groups", args, dlqfilter.GroupID)
		if len(errs) > 0 {
			return command.Usagef("%w (%s)", errs.Join(map[string]string{"groups": "the argument"}), d.groupsHint())
		}
		return d.with(c, func(ctx context.Context, backend deadletter.Operations) error {
			if err := backend.Silence(ctx, groups, end, o.name(), o.note); err != nil {
				return err
			}
			if output == "json" {
				return safejson.Encode(c.OutOrStdout(), api.Silence{Groups: groups, Until: end, By: o.name(), Note: o.note})
			}
			text := "silence ended"
			if !off {
				text = "no alerts until " + end.Local().Format(minuteLayout)
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), "%s: %s\n", strings.Join(texts(groups), ", "), text)
			return err
		})
	}
	return c
}

// silenceEnd parses --for, --until and --off into the time until which alerts are silenced. For --off it returns the zero time.
func silenceEnd(dur, until string, off bool, now time.Time) (time.Time, error) {
	given := 0
	for _, is := range []bool{dur != "", until != "", off} {
		if is {
			given++
		}
	}
	switch {
	case given != 1:
		return time.Time{}, errors.New("pass exactly one of --for 4h, --until 06:00 or --off")
	case off:
		return time.Time{}, nil
	case dur != "":
		ms, err := command.ParseDelay(dur)
		if err != nil || ms == 0 || ms > maxSilence.Milliseconds() {
			return time.Time{}, fmt.Errorf("--for is %q, must be a duration such as 30m, 4h or 7d, at most one year", dur)
		}
		return now.Add(time.Duration(ms) * time.Millisecond), nil
	}
	t, err := notation.DelayOrTime(until, now, notation.Next)
	if err != nil {
		return t, fmt.Errorf("--until %w", err)
	}
	if !t.After(now) {
		return t, fmt.Errorf("--until is %s, must be in the future", terminal.Timestamp(t))
	}
	return t, nil
}

// maxSilence is the longest time that --for can silence alerts, so that they are not silenced for ever by accident.
const maxSilence = 365 * 24 * time.Hour
