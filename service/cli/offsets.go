package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/detail"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/pending"
)

func newOffsets() *cobra.Command {
	c := command.Group(&cobra.Command{
		Use:     "offsets",
		Short:   "Inspect and copy committed offsets, and release held records",
		Example: "  scheduler offsets show -c scheduler.yaml",
	})
	c.AddCommand(newOffsetsShow(), newOffsetsAccept(), newOffsetsCopy(), newOffsetsTake())
	return c
}

func newOffsetsShow() *cobra.Command {
	var (
		o       admin.OffsetsOptions
		timeout time.Duration
		output  string
	)
	c := &cobra.Command{
		Use:   "show",
		Short: "Show committed offsets, lag and pending records per partition",
		Long: `Show the group's commit for each source partition. The committed offset is that of the oldest
pending record; the commit says which later records are complete. Consumer lag therefore includes
delivered records. PENDING is the number still waiting. PROGRESS is how the commit says it:

  exact       it lists their offsets, with that many records in the progress topic
  predicted   those due up to a horizon are complete, apart from the exceptions
  plain       it lists no later record as complete

To count, the command reads the progress topic, and up to --read records per partition from the
committed offset on. If it reaches that limit or --timeout, it may print an estimate marked ~.
Nothing is changed.`,
		Example: `  scheduler offsets show -c scheduler.yaml
  scheduler offsets show --brokers kafka-1:9092 --group-id orders-scheduler --topic orders-delay
  scheduler offsets show --read 0 -o json`,
		Args: command.Args(cobra.NoArgs),
	}
	s := command.ClusterFlags(c, command.GroupIDFlag)
	c.Flags().StringArrayVar(&o.Topics, "topic", nil, "only this topic (repeatable)")
	c.Flags().Int64Var(&o.Read, "read", 100_000, "maximum records to read per partition; 0 reads none")
	c.Flags().DurationVar(&timeout, "timeout", 30*time.Second, "time limit for reading")
	command.OutputFlag(c, &output)
	c.RunE = s.RunE(func(cfg *config.Config, _ []string) error {
		if o.Read < 0 {
			return command.Usagef("--read is %d, must not be negative", o.Read)
		}
		ctx, cancel := command.Context(c, timeout)
		defer cancel()
		p := terminal.NewStatusLine(c.ErrOrStderr())
		o.Progress = func(read int64) { p.Show("%d records read", read) }
		all, err := admin.Offsets(ctx, cfg, o)
		p.Clear()
		if err != nil {
			return err
		}
		if output == "json" {
			return safejson.Encode(c.OutOrStdout(), all)
		}
		return printOffsets(c.OutOrStdout(), cfg, all, wall.Now())
	})
	return c
}

func printOffsets(w io.Writer, cfg *config.Config, all []admin.PartitionOffsets, now time.Time) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(w, "no topic matches a configured source")
		return err
	}
	var rows [][]string
	var notes []string
	for i := range all {
		p := &all[i]
		rows = append(rows, offsetsRow(p, now))
		notes = append(notes, offsetsNotes(p)...)
	}
	fmt.Fprintf(w, "group %s\n\n", cfg.Group.ID)
	head := []string{"PARTITION", "COMMITTED", "LOG END", "LAG", "PENDING", "DONE ABOVE", "NEXT DUE", "PROGRESS", "METADATA"}
	if err := terminal.Table(w, head, rows); err != nil {
		return err
	}
	fmt.Fprintf(w, `
LAG is log end minus committed offset, as in a Kafka UI. PENDING counts waiting records and those
sent since the last commit (every %v). DONE ABOVE counts delivered records above the committed
offset. It includes cancels and cancelled records.
`, cfg.Commit.Interval)
	if slices.ContainsFunc(all, func(p admin.PartitionOffsets) bool { return p.MetadataVersion == 3 }) {
		fmt.Fprintln(w, "Format ds3 also says which copies of carried records count. A carried record is PENDING once, and its\nearlier offsets are DONE ABOVE.")
	}
	if len(notes) > 0 {
		fmt.Fprintln(w)
	}
	return terminal.Lines(w, notes...)
}

func offsetsRow(p *admin.PartitionOffsets, now time.Time) []string {
	row := []string{
		fmt.Sprintf("%s/%d", p.Topic, p.Partition), "-", strconv.FormatInt(p.LogEnd, 10), strconv.FormatInt(p.Lag, 10),
		"?", "?", "-", "-", "-",
	}
	if p.Committed != nil {
		row[1] = strconv.FormatInt(*p.Committed, 10)
		row[8] = metadataCell(p)
	}
	if n, exact, known := p.Estimate(); known {
		about := "~"
		if exact {
			about = ""
		}
		row[4] = about + strconv.FormatInt(n, 10)
		row[5] = about + strconv.FormatInt(p.Lag-n, 10)
	}
	if p.Counted != nil && p.Counted.NextDue != nil {
		row[6] = terminal.Relative(p.Counted.NextDue.Sub(now))
	}
	if p.Progress != "" {
		row[7] = progressCell(p)
	}
	return row
}

func progressCell(p *admin.PartitionOffsets) string {
	switch {
	case p.ProgressRecords > 0:
		return p.Progress + ", " + terminal.Count(p.ProgressRecords, "record")
	case p.Horizon != nil && p.Progress != pending.Exact:
		return p.Progress + ", horizon " + p.Horizon.Local().Format("2006-01-02 15:04:05.000")
	}
	return p.Progress
}

func metadataCell(p *admin.PartitionOffsets) string {
	cell := fmt.Sprintf("%d characters", p.MetadataCharacters)
	if p.MetadataVersion > 1 { // ds1 is the usual format, and is not named.
		cell += fmt.Sprintf(" (ds%d)", p.MetadataVersion)
	}
	if n := p.PendingExceptions + p.DoneExceptions; n > 0 {
		cell += fmt.Sprintf(", %d exceptions", n)
	}
	return cell
}

// offsetsNotes returns the notes about one partition that "scheduler offsets" prints below its table.
func offsetsNotes(p *admin.PartitionOffsets) []string {
	var out []string
	name := fmt.Sprintf("%s/%d", p.Topic, p.Partition)
	if p.Problem != "" {
		out = append(out, name+": "+p.Problem)
	}
	if h := p.Held; h != nil && !h.Decided {
		due := ""
		if h.CopiesOnly {
			due = " if they are carried copies from another topic id or partition"
		} else if h.DueBy != nil {
			due = " if due by " + terminal.Timestamp(*h.DueBy)
		}
		out = append(out, fmt.Sprintf("%s: offsets %d to %d are held%s: send or drop them with scheduler offsets accept", name, h.From, h.Below-1, due))
	}
	if d := p.Decision; d != nil {
		note := fmt.Sprintf("%s: the decision on the held records below offset %d is to %s", name, d.Below, d.Choice)
		if d.By != nil {
			note += ", " + detail.Change(*d.By)
		}
		out = append(out, note)
	}
	for _, l := range p.Lanes {
		target := cmp.Or(l.Target, "a target ("+l.Lane+")")
		out = append(out, fmt.Sprintf("%s: %s lags behind, done up to %s", name, target, terminal.Timestamp(l.Horizon)))
	}
	if p.PendingExceptions > 0 || p.DoneExceptions > 0 {
		out = append(out, fmt.Sprintf("%s: exceptions: %d pending before the horizon, %d done after it (%s)",
			name, p.PendingExceptions, p.DoneExceptions, strings.TrimSpace(p.Encoding)))
	}
	if p.Committed != nil && p.CopiesJudged > *p.Committed {
		out = append(out, fmt.Sprintf("%s: records were carried (ds3): the commit has a verdict on each copy below offset %d, and %d of them are ignored as redundant",
			name, p.CopiesJudged, p.CopiesRejected))
	}
	if p.RollbackHolds {
		out = append(out, name+": losing the progress topic would hold the overdue records")
	}
	if p.Skippable > 0 && p.Progress != pending.Exact { // With exact offsets, the DONE ABOVE column already shows the count.
		out = append(out, fmt.Sprintf("%s: a restart skips %d of the %d offsets above the commit", name, p.Skippable, p.Lag))
	}
	return out
}
