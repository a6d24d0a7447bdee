package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/deadletter"
)

// operatorVariable names who acts, for those who share an account.
const operatorVariable = "SCHEDULER_OPERATOR"

// operatorFlags say who does something, and why: it is kept.
type operatorFlags struct{ by, note string }

func (o *operatorFlags) add(c *cobra.Command) {
	c.Flags().StringVar(&o.by, "by", "", "operator name to record (default: "+operatorVariable+", else the OS user)")
	c.Flags().StringVar(&o.note, "note", "", "note to record, such as a reason or a ticket")
}

func (o *operatorFlags) name() string {
	if o.by != "" {
		return o.by
	}
	if name := os.Getenv(operatorVariable); name != "" {
		return name
	}
	if u, err := user.Current(); err == nil && u.Username != "" {
		return u.Username
	}
	return "unknown"
}

// decision is a command that changes the state of dead letters.
type decision struct {
	action      deadletter.Action
	short, long string
	examples    string
	done        string // what has happened to them
	of          []deadletter.State
}

const asking = "\n\nThe command shows a count and asks for confirmation, unless you name single records or pass --yes."

var decisions = []decision{
	{
		action: deadletter.Ack, done: "acknowledged", short: "Acknowledge an error group and stop its alerts",
		long: `Acknowledge an error group. It raises no more alerts until it is reopened, or is resolved and then
gets a new dead letter. Its dead letters are not changed.`,
		examples: `  scheduler dlq ack 3f2a91c0 --note "I am calling the provider"
  scheduler dlq ack payments-dlq -c scheduler.yaml`,
	},
	{
		action: deadletter.Resolve, done: "resolved", short: "Close dead letters that were handled without a replay",
		long: `Close dead letters that were handled without a replay. The records stay in their topic. An error
group with no open dead letters is resolved. A new dead letter reopens it and raises an alert.` + asking,
		examples: `  scheduler dlq resolve 3f2a91c0 --note "OPS-1204, paid by invoice"
  scheduler dlq resolve -c scheduler.yaml --topic payments-dlq --class SocketTimeoutException --since 1h --yes`,
		of: []deadletter.State{deadletter.Open},
	},
	{
		action: deadletter.Discard, done: "discarded", short: "Close dead letters that are no longer needed",
		long: `Close dead letters that are no longer needed, marking them discarded rather than resolved. The
records stay in their topic until retention deletes them. "dlq reopen" undoes this.` + asking,
		examples: `  scheduler dlq discard 3f2a91c0 --note "test payments"
  scheduler dlq discard payments-dlq/0/42 payments-dlq/0/43 -c scheduler.yaml`,
		of: []deadletter.State{deadletter.Open},
	},
	{
		action: deadletter.Reopen, done: "reopened", short: "Reopen closed dead letters or acknowledged error groups",
		long: `Reopen replayed, resolved or discarded dead letters, and acknowledged or resolved error groups.` + asking,
		examples: `  scheduler dlq reopen 3f2a91c0 --note "the provider has lost them"
  scheduler dlq reopen -c scheduler.yaml --replay 20260102-0304-k7xqm --yes`,
		of: []deadletter.State{deadletter.Replayed, deadletter.Resolved, deadletter.Discarded},
	},
}

func newDLQDecision(open deskOpener, what *decision) *cobra.Command {
	var (
		d      deskFlags
		s      selection
		o      operatorFlags
		yes    bool
		output string
	)
	name := string(what.action)
	c := &cobra.Command{
		Use:     name + " [GROUP... | RECORD... | TOPIC...]",
		Short:   what.short,
		Long:    what.long + "\n\n" + selectionUsage,
		Example: what.examples,
	}
	d.add(c, open)
	s.add(c)
	o.add(c)
	c.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	outputFlag(c, &output)
	c.RunE = func(c *cobra.Command, args []string) error {
		f, err := s.filter(args, false, time.Now())
		if err != nil {
			return err
		}
		if selectsAll(&f) {
			return usageError{fmt.Errorf("nothing selected: name error groups, records or topics, as in %s (--topic '*' selects all)", d.call(name, "3f2a91c0"))}
		}
		return d.with(c, func(ctx context.Context, desk deadletter.Desk) error {
			if !yes && what.action != deadletter.Ack && len(f.Positions) == 0 {
				if err := what.agree(ctx, c, desk, f); err != nil {
					return err
				}
			}
			changed, err := desk.Change(ctx, deadletter.Change{Action: what.action, Filter: f, By: o.name(), Note: o.note})
			if err != nil {
				return err
			}
			if output == "json" {
				return printJSON(c.OutOrStdout(), changed)
			}
			if changed == (deadletter.Changed{}) {
				_, err := fmt.Fprintf(c.OutOrStdout(), "nothing to %s: looked for %s (%s)\n", what.action, shown(described(&f)), d.whatThereIs())
				return err
			}
			return what.report(c, changed)
		})
	}
	return c
}

// agree counts what would be changed, and asks. Nothing to change needs no question.
func (what *decision) agree(ctx context.Context, c *cobra.Command, desk deadletter.Desk, f deadletter.Filter) error {
	of := f
	if len(f.States) == 0 {
		of.States = what.of
	}
	n, err := desk.Count(ctx, of)
	if err != nil || n == 0 {
		return err
	}
	verb := strings.ToUpper(string(what.action[:1])) + string(what.action[1:])
	return confirm(c, fmt.Sprintf("%s %s (%s)?", verb, counted(int(n), "dead letter"), shown(described(&f))))
}

func (what *decision) report(c *cobra.Command, changed deadletter.Changed) error {
	text := counted(int(changed.Groups), "group")
	if changed.Incidents > 0 {
		text = counted(int(changed.Incidents), "dead letter") + " of " + text
	}
	_, err := fmt.Fprintf(c.OutOrStdout(), "%s %s\n", what.done, text)
	return err
}

func newDLQSilence(open deskOpener) *cobra.Command {
	var (
		d          deskFlags
		o          operatorFlags
		until, dur string
		off        bool
	)
	c := &cobra.Command{
		Use:   "silence GROUP... (--for 4h | --until TIME | --off)",
		Short: "Silence the alerts of error groups temporarily",
		Long: `Silence the alerts of error groups temporarily. Their dead letters are still counted and listed.
After the silence ends, the next dead letter raises an alert.`,
		Example: `  scheduler dlq silence 3f2a91c0 --for 4h --note "provider is back at six"
  scheduler dlq silence 3f2a91c0 --until 06:00 -c scheduler.yaml
  scheduler dlq silence 3f2a91c0 --off`,
		Args: usageArgs(cobra.MinimumNArgs(1)),
	}
	d.add(c, open)
	o.add(c)
	c.Flags().StringVar(&dur, "for", "", "duration of the silence, such as 30m, 4h or 7d")
	c.Flags().StringVar(&until, "until", "", "end of the silence: RFC 3339 or a time of day")
	c.Flags().BoolVar(&off, "off", false, "end the silence now")
	c.RunE = func(c *cobra.Command, args []string) error {
		end, err := silenceEnd(dur, until, off, time.Now())
		if err != nil {
			return usageError{err}
		}
		groups := make([]deadletter.GroupID, len(args))
		for i, a := range args {
			id, ok := groupID(a)
			if !ok {
				return usageError{fmt.Errorf("%q is not an error group ID: use 4 to 16 hex digits, as shown by %s", a, d.call("groups"))}
			}
			groups[i] = id
		}
		return d.with(c, func(ctx context.Context, desk deadletter.Desk) error {
			if err := desk.Silence(ctx, groups, end, o.name(), o.note); err != nil {
				return err
			}
			text := "silence ended"
			if !off {
				text = "no alerts until " + end.Local().Format(minutes)
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), "%s: %s\n", strings.Join(texts(groups), ", "), text)
			return err
		})
	}
	return c
}

// silenceEnd is zero for none.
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
		ms, err := parseDelay(dur)
		if err != nil || ms == 0 || ms > longestSilence.Milliseconds() {
			return time.Time{}, fmt.Errorf("--for is %q, must be a duration such as 30m, 4h or 7d, at most one year", dur)
		}
		return now.Add(time.Duration(ms) * time.Millisecond), nil
	}
	t, err := parseTime(until, now)
	if err != nil {
		return t, fmt.Errorf("--until %w", err)
	}
	if !t.After(now) {
		return t, fmt.Errorf("--until is %s, must be in the future", stamp(t))
	}
	return t, nil
}

// longestSilence is more than anybody needs who does not mean for ever.
const longestSilence = 365 * 24 * time.Hour
