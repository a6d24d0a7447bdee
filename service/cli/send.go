package cli

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
)

type sendFlags struct {
	topic, target, delay, at string
	file, output             string
	key                      command.RecordKey
	nullValue, wait, force   bool
	headers                  headerFlags
	count                    int
	rate                     float64
	timeout                  time.Duration
	lifecycle                lifecycleFlags
	partitioner              partitionerFlag
}

func newSend() *cobra.Command {
	var f sendFlags
	c := &cobra.Command{
		Use:   "send --topic TOPIC --target TOPIC (--delay 30s | --at TIME) [VALUE]",
		Short: "Produce a delayed record and optionally wait for its delivery",
		Long: `Produce a record with the headers target-topic and either delay-ms (--delay) or deliver-at (--at).
A retry topic needs none of them: its retry policy applies. The value comes unchanged from the
argument, --file or standard input, up to 100 MiB.

--name names the record, and replaces the pending record with that name. --cancel writes a record
that only cancels it. Both need the same --key as that record. They search the topic for it and write
to its partition, whatever partitioner placed it. Otherwise the key is hashed as Java does (murmur2).
If you may not read the topic, pass --partitioner, which skips the search.

--wait watches the target and dead-letter topics and reports when each record arrived and how late.
Arrival is the append time if the target uses LogAppendTime, otherwise the local time of reading.
Records are matched by delay-id; no extra header is added. For a named record, --wait also watches
the source for a cancel or a replacement.

A record that the configuration would dead-letter is not written, and the exit code is 2. Pass the
scheduler's file with -c, or --force to write the record anyway. With --wait it is written too, and
the running scheduler's answer is reported.

The exit code is 1 if a record was not written or, with --wait, was not delivered. It is also 1 if
--cancel could not search the topic, or found only the record of another key.`,
		Example: `  scheduler send --topic orders-delay --target orders --delay 30s --key order-1 hello
  scheduler send --topic orders-delay --target orders --at 18:00:00 --file order.json
  scheduler send --topic orders-delay --target orders --delay 30m --key order-1 --name close-order-1 close
  scheduler send --topic orders-delay --key order-1 --cancel close-order-1
  scheduler send --topic codes-delay --target codes --delay 1m --expires-in 10m 123456
  scheduler send --topic orders-delay --target orders --delay 5s --count 1000 --rate 200 --wait hello
  scheduler send --topic orders-delay --target orders --header-binary delay-ms=00000000000007d0 --wait hello
  echo -n hello | scheduler send -c scheduler.yaml --topic orders-retry --header retry-count=2`,
		Args: command.Args(cobra.MaximumNArgs(1)),
	}
	s := command.ClusterFlags(c)
	f.add(c)
	c.RunE = s.RunE(func(cfg *config.Config, args []string) error {
		o, err := f.options(c, cfg, args, wall.Now())
		if err != nil {
			return command.Usage(err)
		}
		if err := f.checkOutcome(c, cfg, s.File, o, wall.Now()); err != nil {
			return command.Usage(err)
		}
		return runSend(c, cfg, o, admin.Routing{Partitioner: string(f.partitioner), Force: f.force}, f.output)
	})
	return c
}

func (f *sendFlags) add(c *cobra.Command) {
	fs := c.Flags()
	fs.StringVar(&f.topic, "topic", "", "source topic to write to")
	fs.StringVar(&f.target, "target", "", "topic to deliver the record to (header target-topic)")
	fs.StringVar(&f.delay, "delay", "", "delay, such as 500ms, 30s, 1h or 90d (header delay-ms)")
	command.TimeVar(c, &f.at, "at", "due time: a duration from now, "+command.TimeFormats+" (header deliver-at)")
	f.key.Add(c)
	fs.BoolVar(&f.nullValue, "null-value", false, "send a null value (a tombstone)")
	f.lifecycle.add(c)
	f.partitioner.add(c)
	f.headers.add(c)
	fs.IntVar(&f.count, "count", 1, "number of copies to write")
	fs.Var((*notation.RateFlag)(&f.rate), "rate", "records per second, or a rate such as 30/m; 0 is unlimited")
	fs.BoolVar(&f.wait, "wait", false, "wait for delivery and report lateness")
	fs.BoolVar(&f.force, "force", false, "write the record even if the configuration would dead-letter or ignore it, or it would cancel the record of another key")
	fs.DurationVar(&f.timeout, "timeout", 30*time.Second, "with --wait: how long to wait after a record's due time")
	fs.StringVarP(&f.file, "file", "f", "", "read the value from this file")
	command.OutputFlag(c, &f.output)
}

// options builds the send options from the flags. Every error is a usage error.
func (f *sendFlags) options(c *cobra.Command, cfg *config.Config, args []string, now time.Time) (admin.SendOptions, error) {
	o := admin.SendOptions{Topic: f.topic, Count: f.count, Rate: f.rate, Wait: f.wait, Timeout: f.timeout}
	switch {
	case f.topic == "":
		return o, errors.New("--topic is missing: the source topic to write to, such as orders-delay")
	case !delay.ValidTopic(f.topic):
		return o, fmt.Errorf("--topic %q is not a valid topic name", f.topic)
	case f.count < 1:
		return o, fmt.Errorf("--count is %d, must be at least 1", f.count)
	case f.rate < 0:
		return o, fmt.Errorf("--rate is %v, must not be negative", f.rate)
	case f.timeout < 0:
		return o, fmt.Errorf("--timeout is %v, must not be negative", f.timeout)
	}
	if err := f.partitioner.check(c); err != nil {
		return o, err
	}
	headers, due, err := f.allHeaders(c, now)
	if err != nil {
		return o, err
	}
	o.Record.Headers = headers
	if o.Record.Key, err = f.key.Bytes(c); err != nil {
		return o, err
	}
	if err := f.lifecycle.addName(c, &o); err != nil {
		return o, err
	}
	if err := f.lifecycle.addAuthor(c, &o, now); err != nil {
		return o, err
	}
	if o.Wait && effectOf(o).Kind == delay.Cancels {
		return o, errWaitForCancel
	}
	if c.Flags().Changed("cancel") {
		return o, checkCancel(c, args)
	}
	if err := f.requireHeaders(cfg, headers); err != nil {
		return o, err
	}
	if err := f.lifecycle.addExpiry(c, cfg, &o, due, now); err != nil {
		return o, err
	}
	o.Record.Value, err = f.value(c, args)
	return o, err
}

// allHeaders returns the headers for --target, --delay and --at, followed by those of --header and --header-binary.
// It also returns the due time that --delay or --at asks for, or zero.
func (f *sendFlags) allHeaders(c *cobra.Command, now time.Time) (headers []delay.Header, due time.Time, err error) {
	add := func(name, value string) {
		headers = append(headers, delay.Header{Key: []byte(name), Value: []byte(value)})
	}
	if f.target != "" {
		add(delay.HeaderTargetTopic, f.target)
	}
	switch {
	case f.delay != "" && f.at != "":
		return nil, due, errors.New("--delay and --at cannot be combined")
	case f.delay != "":
		ms, err := command.ParseDelay(f.delay)
		if err != nil {
			return nil, due, fmt.Errorf("--delay %w", err)
		}
		add(delay.HeaderDelayMS, strconv.FormatInt(ms, 10))
		due = time.UnixMilli(now.UnixMilli() + ms)
	case f.at != "":
		if due, err = command.ParseTime(f.at, now); err != nil {
			return nil, due, fmt.Errorf("--at %w", err)
		}
		add(delay.HeaderDeliverAt, strconv.FormatInt(due.UnixMilli(), 10))
	}
	given, err := f.headers.parse(c)
	return append(headers, given...), due, err
}

// requireHeaders returns an error if a required scheduling header is missing, and names the flag that sets it. The
// headers' values are checked later, by checkOutcome.
func (f *sendFlags) requireHeaders(cfg *config.Config, headers []delay.Header) error {
	if hasHeader(headers, delay.HeaderDelayCancel) {
		return nil
	}
	source, known := cfg.SourceFor(f.topic)
	retries := known && source.Retry != nil
	hint := ""
	if !known {
		hint = "; if the source's configuration sets that, pass the scheduler's file with -c"
	}
	if !retries && !hasHeader(headers, delay.HeaderTargetTopic) {
		return errors.New("--target is missing: the topic where the record goes when it is due" + hint)
	}
	if retries || known && source.Delay > 0 {
		return nil
	}
	if !hasHeader(headers, delay.HeaderDelayMS, delay.HeaderDeliverAt, delay.HeaderNextRetryTime) {
		return errors.New("--delay or --at is missing: when the record is due" + hint)
	}
	return nil
}

// createTopicHint returns a shell command that creates the topic. For a delay or retry topic that "scheduler topics create" would
// create, it suggests that command. For any other topic it suggests kafka-topics.sh.
func createTopicHint(c *cobra.Command, cfg *config.Config, topic string) string {
	business, _ := cfg.Locate(topic)
	if l := cfg.Layout(business); !slices.Contains(slices.Concat(l.Delay, l.Retry, l.Ladder), topic) {
		return fmt.Sprintf("kafka-topics.sh --bootstrap-server %s --create --topic %s --partitions 4 --config message.timestamp.type=LogAppendTime",
			cfg.Kafka.Brokers[0], topic)
	}
	words := []string{os.Args[0], "topics", "create"}
	for _, name := range []string{"config", "brokers", "set"} {
		if f := c.Flags().Lookup(name); f.Changed {
			words = append(words, command.FlagArgs(f)...)
		}
	}
	return strings.Join(append(words, "--topic", business, "--partitions 12 --replication 3"), " ")
}

func runSend(c *cobra.Command, cfg *config.Config, o admin.SendOptions, how admin.Routing, output string) error {
	p := terminal.NewStatusLine(c.ErrOrStderr())
	o.Warn = func(text string) {
		p.Clear()
		command.Warn(c, text)
	}
	how.Progress = func(read, total int64) { p.Show("searching %s %s", o.Topic, terminal.Bar(read, total)) }
	o.Progress = func(at admin.SendProgress) { showSend(p, at, o.Wait, wall.Now()) }
	ctx, _, release := command.Signals(c.Context())
	defer release()
	result, err := admin.SendRouted(ctx, cfg, o, how)
	p.Clear()
	if errors.Is(err, connection.ErrUnknownTopic) {
		return fmt.Errorf("%w: create it first, for instance\n  %s", err, createTopicHint(c, cfg, o.Topic))
	}
	if errors.Is(err, context.Canceled) {
		err = errors.New("interrupted")
	}
	if err != nil && result.Written == 0 {
		return err
	}
	if perr := printSend(c.OutOrStdout(), result, o, output); perr != nil {
		return errors.Join(err, perr)
	}
	if err != nil && result.Failed > 0 {
		return fmt.Errorf("%d of %d records were not written; first error: %w", result.Failed, o.Count, err)
	}
	if err == nil && !result.Done() {
		return command.ErrReported
	}
	return err
}

// checkOutcome returns an error if a scheduler with this configuration would not deliver the record that is about to
// be written. With --force or --wait it only prints a warning.
func (f *sendFlags) checkOutcome(c *cobra.Command, cfg *config.Config, file string, o admin.SendOptions, now time.Time) error {
	rec := unwritten(o, now)
	if hasHeader(rec.Headers, delay.HeaderDelayControl) {
		rec.Offset = math.MaxInt64 // A control record may cancel only offsets below its own, which is not known yet.
	}
	e, err := admin.Explain(cfg, rec)
	if e.Refused != nil {
		err = fmt.Errorf("this will be refused: %s: %s", e.Refused.Reason, e.Refused.Detail)
	}
	switch {
	case err == nil:
		return nil
	case f.force || f.wait || file == "" && errors.Is(err, admin.ErrNoSource): // Without a configuration file (-c), the scheduler's source topics are unknown.
		command.Warn(c, err.Error())
		return nil
	case file == "":
		return fmt.Errorf("%w\nNothing was written. The default configuration was used: pass the scheduler's file with -c, or --force to write anyway", err)
	}
	return fmt.Errorf("%w\nNothing was written. Change the record or %s, or pass --force to write anyway", err, file)
}

// unwritten builds the record that Send would write at the given time. Its offset is -1.
func unwritten(o admin.SendOptions, at time.Time) *delay.Record {
	return &delay.Record{Topic: o.Topic, Offset: -1, Timestamp: at.UnixMilli(), Key: o.Record.Key, Value: o.Record.Value, Headers: o.Record.Headers}
}

func showSend(p *terminal.StatusLine, at admin.SendProgress, wait bool, now time.Time) {
	switch {
	case at.Written < at.Total:
		p.Show("%d of %d written", at.Written, at.Total)
	case wait && at.Due.After(now):
		p.Show("%d of %d arrived, the last is due %s", at.Arrived, at.Total, terminal.Relative(at.Due.Sub(now)))
	case wait:
		p.Show("%d of %d arrived, the last was due %s", at.Arrived, at.Total, terminal.Relative(at.Due.Sub(now)))
	}
}
