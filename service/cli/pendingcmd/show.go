package pendingcmd

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/detail"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pending/pendingfilter"
)

func newShow() *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "show TOPIC/PARTITION/OFFSET | DELAY-ID | --key KEY | --name NAME",
		Short: "Show a source record and what has become of it",
		Long: `Show a source record and its state. Headers and JSON fields that match dead_letters.mask are masked.
Of a record that was carried or rescheduled, it shows the latest copy. With --key or --name it shows the pending
record that is due first, or else the newest in the log. It says who cancelled, rescheduled or released the
record, as the log has it: whoever may write to the source can write any name there.

  pending, held         it waits for its due time, or for scheduler offsets accept
  not pending           it was delivered or dead-lettered ("done" in JSON): scheduler history says which
  cancelled, replaced   by the later record that is named
  unknown               it may have been sent before its cancel or replacement was read,
                        or the progress topic cannot be read
  cancel, control       it cancels other records
  ignored               the scheduler does not read its topic
  deleted               it is no longer in the log`,
		Example: "  scheduler pending show orders-delay/0/42 -c scheduler.yaml",
		Args:    command.Args(cobra.MaximumNArgs(1)),
	}
	filter := &filterFlags{flags: c.Flags()}
	filter.addIdentity(c)
	command.OutputFlag(c, &output)
	withSession(c, func(s *session, args []string) error {
		f, err := filter.parse(wall.Now())
		if err != nil {
			return err
		}
		if identifies(&f) == (len(args) > 0) {
			return command.Usagef("give either a position or a delay-id, or search with --key, --name or --id (see %s --help)", c.CommandPath())
		}
		d, err := call(s, func(ctx context.Context, tell pending.OnRead) (*pending.Detail, error) {
			if len(args) == 0 {
				return s.showMatch(ctx, f, tell)
			}
			if id, err := pending.ParseID(args[0]); err == nil {
				return s.ShowID(ctx, id, tell)
			}
			at, err := pendingfilter.Position(args[0])
			if err != nil {
				return nil, command.Usagef("%w; to search, use --key or --name", err)
			}
			return s.Show(ctx, at, tell)
		})
		if err != nil {
			return err
		}
		if output == "json" {
			return safejson.Encode(c.OutOrStdout(), d)
		}
		return printDetail(c.OutOrStdout(), d)
	})
	return c
}

// showMatch returns the pending record that matches f and is due first. If none is pending, it returns a matching record that is
// no longer pending, such as one that was sent or cancelled.
func (s *session) showMatch(ctx context.Context, f pending.Filter, tell pending.OnRead) (*pending.Detail, error) {
	l, err := s.List(ctx, pending.Query{Filter: f, Limit: 1}, tell)
	switch {
	case err != nil:
		return nil, err
	case len(l.Records) > 0:
		if l.Next != "" {
			command.Warn(s.c, `more than one pending record matches: "scheduler pending list" shows them all`)
		}
		return s.Show(ctx, l.Records[0].Position, tell)
	case len(l.Miss.Records) > 0 && len(l.Miss.Records[0].ExcludedBy) == 0:
		return s.Show(ctx, l.Miss.Records[0].Record.Position, tell)
	}
	return nil, fmt.Errorf("no record matches. %s", l.Miss.Summary)
}

func printDetail(w io.Writer, d *pending.Detail) error {
	state := d.State.Label()
	attempt := ""
	now := d.Basis.At
	if snoozes := d.PrintedSnoozes(); snoozes != "" {
		state += ", " + snoozes
	}
	if d.Expired {
		state += ", expired (it goes to the DLQ)"
	}
	if d.Detail != "" {
		state += ": " + d.Detail
	}
	position := d.Position.String()
	if d.Carried {
		position += " (carried)"
	}
	if d.Rescheduled {
		position += " (rescheduled)"
	}
	if d.Attempt > 0 {
		attempt = strconv.Itoa(int(d.Attempt))
	}
	detail.Fields(w, [][2]string{
		{"record", position},
		{"delay-id", d.DelayID},
		{"state", state},
		{"timestamp", terminal.When(d.Timestamp, now)},
		{"due", terminal.When(d.Due, now)},
		{"expires", terminal.When(d.Expires, now)},
		{"target", d.Target},
		{"invalid", d.Refused},
		{"attempt", attempt},
		{"name", d.PrintedName()},
	})
	for _, e := range d.Changes {
		detail.Fields(w, [][2]string{{e.Action, detail.Change(e)}})
	}
	if c := d.Content; c != nil {
		if err := detail.Record(w, &c.Key, &c.Value, c.Headers); err != nil {
			return err
		}
	}
	printHistoryHint(w, &d.Record)
	if d.State != pending.StatePending {
		return nil
	}
	return printBasis(w, &d.Basis)
}
