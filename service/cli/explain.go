package cli

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
)

const explainTimeout = 15 * time.Second

// explainFlags are the flags of "scheduler explain" that describe a record which is not in Kafka.
type explainFlags struct {
	topic, timestamp, output string
	key                      command.RecordKey
	appendTime               bool
	headers                  headerFlags
}

func newExplain() *cobra.Command {
	var f explainFlags
	c := &cobra.Command{
		Use:   "explain [TOPIC/PARTITION/OFFSET | TOPIC PARTITION OFFSET]",
		Short: "Show when and where a record is delivered, or why it is refused",
		Long: `Show a record's base time, due time, target and dead-letter topic, or why it is refused. Name a
record in Kafka, or describe one with flags. The command applies the same rules as the service, so
give it the service's configuration.

It also shows what the record cancels or replaces, and when it expires. It reads only that record;
"scheduler pending show" tells whether a later record has cancelled or carried it. If Kafka has
deleted a record that was carried or rescheduled, its latest copy is explained.

The exit code is 1 if the record is refused or its topic is not a source.`,
		Example: `  scheduler explain orders-delay/0/42
  scheduler explain -c scheduler.yaml --brokers kafka-1:9092 orders-delay 0 42
  scheduler explain --topic orders-delay --header target-topic=orders --header delay-ms=30000
  scheduler explain --topic orders-delay --key order-1 --header delay-cancel=close-order-1
  scheduler explain --topic orders-retry --header retry-count=3 --timestamp 2026-01-02T15:04:05Z -o json`,
		Args: command.Args(cobra.MaximumNArgs(3)),
	}
	s := command.ClusterFlags(c)
	c.Flags().StringVar(&f.topic, "topic", "", "topic of the described record")
	command.TimeVar(c, &f.timestamp, "timestamp", "timestamp of the described record: "+command.TimeFormats+" (default: now)")
	f.key.Add(c)
	c.Flags().BoolVar(&f.appendTime, "append-time", false, "assume that the topic uses LogAppendTime")
	f.headers.add(c)
	command.OutputFlag(c, &f.output)
	c.RunE = s.RunE(func(cfg *config.Config, args []string) (err error) {
		var e admin.Explanation
		if len(args) > 0 {
			e, err = f.read(c, cfg, args)
		} else {
			e, err = f.describe(c, cfg, wall.Now())
		}
		if err != nil {
			return err
		}
		if err := printExplanation(c.OutOrStdout(), e, f.output, wall.Now()); err != nil {
			return err
		}
		if e.Refused != nil {
			return command.ErrReported
		}
		return nil
	})
	return c
}

// read fetches a record from Kafka and explains it. args gives the record's position.
func (f *explainFlags) read(c *cobra.Command, cfg *config.Config, args []string) (e admin.Explanation, err error) {
	for _, name := range []string{"topic", "key", "key-hex", "timestamp", "append-time", "header", "header-binary"} {
		if c.Flags().Changed(name) {
			return e, command.Usagef("--%s cannot be combined with a record position (%s)", name, strings.Join(args, " "))
		}
	}
	ctx, cancel := command.Context(c, explainTimeout)
	defer cancel()
	e, err = admin.ExplainAt(ctx, cfg, strings.Join(args, "/"))
	if errors.Is(err, admin.ErrPosition) {
		return e, command.Usage(err)
	}
	return e, err
}

// describe builds a record from the flags, and explains what the scheduler would do with it.
func (f *explainFlags) describe(c *cobra.Command, cfg *config.Config, now time.Time) (e admin.Explanation, err error) {
	if f.topic == "" {
		return e, command.Usagef("name a record, as in explain orders-delay/0/42, or describe one with --topic and --header")
	}
	headers, err := f.headers.parse(c)
	if err != nil {
		return e, command.Usage(err)
	}
	at := now
	if f.timestamp != "" {
		if at, err = command.ParseTime(f.timestamp, now); err != nil {
			return e, command.Usagef("--timestamp %w", err)
		}
	}
	rec := &delay.Record{Topic: f.topic, Partition: 0, Offset: -1, Timestamp: at.UnixMilli(), AppendTime: f.appendTime, Headers: headers}
	if rec.Key, err = f.key.Bytes(c); err != nil {
		return e, command.Usage(err)
	}
	return admin.Explain(cfg, rec)
}

func printExplanation(w io.Writer, e admin.Explanation, output string, now time.Time) error {
	var name string
	if e.Name != "" {
		name = notation.FormatKey([]byte(e.Name))
	}
	if output == "json" {
		if name == e.Name {
			name = ""
		}
		return safejson.Encode(w, struct {
			admin.Explanation

			NameText string `json:"name_text,omitempty"` // the printed form, if that is not the name itself
		}{e, name})
	}
	var rows []string
	row := func(name, value string) { rows = append(rows, fmt.Sprintf("%-13s %s", name, value)) }
	switch {
	case e.Effect == admin.EffectCancel:
		row("cancels", `the pending record named "`+name+`" in the same partition, if there is one`)
		row("goes to", "no topic: a cancel is never forwarded or dead-lettered")
	case e.Effect == admin.EffectControl:
		row("cancels", "the pending records of this partition at "+offsetList(e.Cancels))
		row("goes to", "no topic: a control record is never forwarded or dead-lettered")
	case e.Refused != nil:
		row("refused", e.Refused.Reason)
		row("because", e.Refused.Detail)
		row("goes to", e.DeadLetter+" "+whenDeadLettered(&e))
	default:
		row("due", fmt.Sprintf("%s, %s", terminal.Timestamp(*e.Due), terminal.Relative(e.Due.Sub(now))))
		row("base", fmt.Sprintf("%s, %s", terminal.Timestamp(*e.Base), e.BaseFrom))
		row("target", e.Target)
		if e.Attempt > 0 {
			row("attempt", strconv.Itoa(int(e.Attempt)))
		}
		if e.Hops > 0 {
			row("hops", strconv.Itoa(int(e.Hops)))
		}
		row("dead letters", e.DeadLetter)
	}
	if e.Expires != nil {
		row("expires", fmt.Sprintf("%s, %s, from %s", terminal.Timestamp(*e.Expires), terminal.Relative(e.Expires.Sub(now)), e.ExpiresFrom))
	}
	if e.Effect == admin.EffectReplace {
		row("name", name)
	}
	if e.CopyOf != "" {
		row("copy of", e.CopyOf)
	} else if e.Effect == admin.EffectReplace {
		row("replaces", "the pending record with that name in the same partition, if there is one")
	}
	row("delay-id", e.DelayID)
	row("decided by", e.Source)
	for _, n := range e.Notes {
		row("note", n)
	}
	return terminal.Lines(w, rows...)
}

func whenDeadLettered(e *admin.Explanation) string {
	switch {
	case e.Due == nil:
		return "at once"
	case e.Expires != nil && e.DueMS > e.ExpiresMS:
		return "as soon as it is read"
	}
	return "at " + terminal.Timestamp(*e.Due)
}

func offsetList(offsets []int64) string {
	var words []string
	for _, o := range offsets[:min(len(offsets), maxListed)] {
		words = append(words, strconv.FormatInt(o, 10))
	}
	list := strings.Join(words, ", ")
	switch {
	case len(offsets) == 1:
		return "offset " + list
	case len(offsets) > maxListed:
		return fmt.Sprintf("offsets %s and %d more (see -o json)", list, len(offsets)-maxListed)
	default:
		return "offsets " + list
	}
}
