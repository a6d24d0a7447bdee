package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"delay-scheduler/deadletter"
	"delay-scheduler/delay"
)

// replayFlags say what is replayed, where to, and how.
type replayFlags struct {
	desk              deskFlags
	selection         selection
	operator          operatorFlags
	to, delay, resume string
	precheck, output  string
	rate              float64
	max               int64
	again, force      bool
	dryRun, yes       bool
	args              []string
}

func newDLQReplay(open deskOpener) *cobra.Command {
	var f replayFlags
	c := &cobra.Command{
		Use:   "replay [GROUP... | RECORD... | TOPIC...]",
		Short: "Send dead letters back for processing",
		Long: `Replay dead letters, oldest first, each one once. After Ctrl-C or a crash, --resume continues without
repeating or skipping a record. Consumers must use isolation.level=read_committed, or they may also
see records from aborted transactions. Keys, values and application headers are unchanged. Records
dead-lettered after the replay starts are not included.

The command shows a plan and asks for confirmation. --dry-run only shows the plan.

Destination (--to):
  (default)         the record's target-topic, else the redelivery topic of its target-group, else
                    its original topic; a record with conflicting headers is skipped
  original          the topic it was originally produced to; every consumer group receives it
  redelivery:GROUP  the redelivery topic of this consumer group; GROUP defaults to --target-group
  retry             the -retry topic of its original topic, due after --delay
  TOPIC             any other topic, for example one for manual review

Records already replayed, resolved or discarded are excluded unless you pass --again. Records that
reached dead_letters.replay_limit are excluded unless you pass --force.

` + selectionUsage + `

--precheck sends only the records that your command approves, for example after a schema change.
The command is started once with sh. It receives one JSON line per record on standard input:
  {"position":"orders-dlq/0/42","topic":"orders","key":"4711","value":"{\"total\":3}","headers":[{"name":"type","value":"order"}]}
position locates the dead letter; topic is its destination. Data that is not UTF-8 is in key_base64
or value_base64; null stays null. The command must write and flush one line per record, in order:
  {"ok":true}
  {"ok":false,"reason":"total must not be negative"}
A rejected record stays open, with the reason as its note. If the command exits, writes anything
else or does not respond for a minute, the replay stops and shows the command's standard error.

--scan has no replay history and may send a record twice, so it requires --again. The replay limit
then relies on the replay-count header alone.

The exit code is 0 if all selected records were sent. It is 1 if any failed, were skipped or remain,
or if a named topic is unknown or has not been read.`,
		Example: `  scheduler dlq replay 3f2a91c0 -c scheduler.yaml --dry-run
  scheduler dlq replay payments-dlq/0/42 payments-dlq/0/43
  scheduler dlq replay --topic payments-dlq --class SocketTimeoutException --since 1h --rate 50 --note OPS-1204
  scheduler dlq replay payments-dlq --to retry --delay 10m --max 1000 --yes
  scheduler dlq replay payments-dlq --precheck ./worth-it --max 500 --yes -o json
  scheduler dlq replay --resume 20260102-0304-k7xqm -c scheduler.yaml`,
	}
	f.add(c, open)
	c.RunE = func(c *cobra.Command, args []string) error {
		f.args = args
		return f.run(c)
	}
	return c
}

func (f *replayFlags) add(c *cobra.Command, open deskOpener) {
	f.desk.add(c, open)
	f.desk.addScan(c)
	f.selection.add(c)
	f.operator.add(c)
	fs := c.Flags()
	fs.StringVar(&f.to, "to", "", "destination: original, redelivery:GROUP, retry or a topic; see above")
	fs.StringVar(&f.delay, "delay", "", "with --to retry: delay before the next attempt, such as 10m")
	fs.Float64Var(&f.rate, "rate", 0, "records per second; 0 is unlimited")
	fs.Int64Var(&f.max, "max", 0, "maximum number to replay, oldest first; 0 replays all")
	fs.BoolVar(&f.again, "again", false, "include records already replayed, resolved or discarded")
	fs.BoolVar(&f.force, "force", false, "include records that reached the replay limit")
	fs.StringVar(&f.precheck, "precheck", "", "shell command that approves or rejects each record; see above")
	fs.StringVar(&f.resume, "resume", "", "resume the replay with this ID, with its original options")
	fs.BoolVar(&f.dryRun, "dry-run", false, "show the plan and send nothing")
	fs.BoolVar(&f.yes, "yes", false, "skip the confirmation prompt")
	outputFlag(c, &f.output)
}

func (f *replayFlags) run(c *cobra.Command) error {
	if f.resume != "" {
		f.desk.unknown = f.desk.listReplays
		if err := f.aloneWithResume(); err != nil {
			return err
		}
	}
	r, err := f.request(time.Now())
	if err != nil {
		return err
	}
	ctx, hurry, release := signals(c.Context())
	defer release()
	desk, err := f.desk.open(ctx)
	if err != nil {
		return f.desk.advise(ctx, err)
	}
	err = f.desk.advise(ctx, f.replay(ctx, hurry, c, desk, r))
	if hurry.Err() != nil {
		return err // what is under way would have to be waited for
	}
	return errors.Join(err, desk.Close())
}

func (f *replayFlags) replay(ctx, hurry context.Context, c *cobra.Command, desk deadletter.Desk, r deadletter.Request) error {
	begin := func(ctx context.Context, watch func(deadletter.Replay)) (deadletter.Replay, error) {
		return desk.Replay(ctx, r, watch)
	}
	if f.resume != "" {
		begin = func(ctx context.Context, watch func(deadletter.Replay)) (deadletter.Replay, error) {
			return desk.Resume(ctx, f.resume, watch)
		}
		if err := f.agreeToResume(ctx, c, desk); err != nil {
			return err
		}
	} else {
		plan, err := desk.Plan(ctx, r)
		if err != nil {
			return err
		}
		if goOn, err := f.agree(c, &r, &plan); !goOn || err != nil {
			return err
		}
	}
	done, err := f.watched(ctx, hurry, c.ErrOrStderr(), begin)
	if done.ID == "" {
		return err
	}
	return f.report(ctx, c, desk, &done, err)
}

// aloneWithResume refuses what a replay that goes on cannot take any more.
func (f *replayFlags) aloneWithResume() error {
	if len(f.args) > 0 {
		return usageError{fmt.Errorf("--resume uses the original selection: remove %s", strings.Join(f.args, " "))}
	}
	var other string
	f.desk.flags.Visit(func(flag *pflag.Flag) {
		if !slices.Contains(append([]string{"resume", "yes", "output"}, whereFlags...), flag.Name) {
			other = flag.Name
		}
	})
	if other != "" {
		return usageError{fmt.Errorf("--resume uses the original options: remove --%s", other)}
	}
	return nil
}

// request is what the flags ask for. Every error is one of usage.
func (f *replayFlags) request(now time.Time) (deadletter.Request, error) {
	r := deadletter.Request{
		Again: f.again, Force: f.force, Max: f.max, Rate: f.rate, Precheck: f.precheck, By: f.operator.name(), Note: f.operator.note,
	}
	var err error
	if r.Filter, err = f.selection.filter(f.args, f.desk.o.Scan, now); err != nil {
		return r, err
	}
	if r.To, err = f.target(); err != nil {
		return r, usageError{err}
	}
	switch {
	case f.resume == "" && selectsAll(&r.Filter):
		return r, usageError{fmt.Errorf("nothing selected: name error groups, records or topics, as in %s (--topic '*' selects all)", f.desk.call("replay", "3f2a91c0"))}
	case f.rate < 0:
		return r, usageError{fmt.Errorf("--rate is %v, must not be negative", f.rate)}
	case f.max < 0:
		return r, usageError{fmt.Errorf("--max is %d, must not be negative", f.max)}
	case f.desk.o.Scan && !f.again && !f.dryRun:
		return r, usageError{errors.New("--scan has no replay history, so records may be sent twice: pass --again to accept that, or remove --scan")}
	case f.precheck != "" && f.desk.o.Server != "":
		return r, usageError{errors.New("--precheck runs locally and cannot be combined with --server")}
	}
	return r, nil
}

// target reads --to and --delay.
func (f *replayFlags) target() (t deadletter.Target, err error) {
	name, group, _ := strings.Cut(f.to, ":")
	switch {
	case f.to == "":
	case f.to == "original":
		t.Original = true
	case f.to == "retry":
		t.Retry = true
	case name == "redelivery":
		if t.Redelivery = group; group == "" {
			t.Redelivery = f.selection.targetGroup
		}
		if t.Redelivery == "" {
			return t, errors.New("--to redelivery requires a consumer group: use --to redelivery:GROUP, or omit --to to route each record by its headers")
		}
	case !delay.ValidTopic(f.to):
		return t, fmt.Errorf("--to is %q, must be original, redelivery:GROUP, retry, or a topic", f.to)
	default:
		t.Topic = f.to
	}
	if f.delay == "" {
		return t, nil
	}
	if !t.Retry {
		return t, errors.New("--delay requires --to retry")
	}
	ms, err := parseDelay(f.delay)
	if err != nil {
		return t, fmt.Errorf("--delay %w", err)
	}
	t.Delay = deadletter.Span(time.Duration(ms) * time.Millisecond)
	return t, nil
}

// agree shows what would be done, and asks. False: there is nothing to do, or nothing
// more than to show it.
func (f *replayFlags) agree(c *cobra.Command, r *deadletter.Request, plan *deadletter.Plan) (bool, error) {
	view := c.OutOrStdout()
	if f.output == "json" {
		if f.dryRun {
			return false, errors.Join(printJSON(view, plan), problemsOf(plan))
		}
		view = c.ErrOrStderr() // standard output is for the result alone
	}
	if err := printReplayPlan(view, plan, r); err != nil {
		return false, err
	}
	if err := problemsOf(plan); err != nil {
		return false, err
	}
	if plan.Total+plan.Taken+plan.Limited == 0 {
		fmt.Fprintln(view, f.desk.whatThereIs())
	}
	if f.dryRun {
		return false, nil
	}
	if plan.Total == 0 {
		if f.output == "json" {
			return false, printJSON(c.OutOrStdout(), deadletter.Replay{Request: *r, State: deadletter.ReplayDone})
		}
		return false, nil
	}
	if f.yes {
		return true, nil
	}
	fmt.Fprintln(view)
	if err := confirm(c, fmt.Sprintf("Replay %s?", counted(int(plan.Total), "dead letter"))); err != nil {
		return false, err
	}
	// What has died since the plan was made was not agreed to.
	r.Max = plan.Total
	return true, nil
}

// agreeToResume says what is left, and asks.
func (f *replayFlags) agreeToResume(ctx context.Context, c *cobra.Command, desk deadletter.Desk) error {
	was, err := desk.ReplayOf(ctx, f.resume)
	if err != nil {
		return err
	}
	if was.State == deadletter.ReplayDone {
		return fmt.Errorf("replay %s is done: %d sent, %d skipped; nothing is left to resume", was.ID, was.Sent, was.Skipped)
	}
	if f.yes {
		return nil
	}
	fmt.Fprintf(c.ErrOrStderr(), "Replay %s, started %s by %s: %s.\n%d sent, %d skipped, %d left.\n",
		was.ID, relative(time.Until(was.Began)), shown(was.Request.By), shown(described(&was.Request.Filter)), was.Sent, was.Skipped, was.Left)
	return confirm(c, fmt.Sprintf("Replay the remaining %d?", was.Left))
}

// watched shows how a replay stands until it ends. The first signal stops it clean; the
// next one does not wait for that: what is under way then is settled when it is resumed.
func (f *replayFlags) watched(ctx, hurry context.Context, stderr io.Writer,
	begin func(context.Context, func(deadletter.Replay)) (deadletter.Replay, error),
) (deadletter.Replay, error) {
	type end struct {
		replay deadletter.Replay
		err    error
	}
	bar := newReplayBar(stderr)
	seen := make(chan deadletter.Replay, 1)
	ended := make(chan end, 1)
	var last atomic.Pointer[deadletter.Replay] // seen may still be unread when the replay ends
	last.Store(&deadletter.Replay{})
	go func() {
		r, err := begin(ctx, func(r deadletter.Replay) {
			last.Store(&r)
			select {
			case seen <- r:
			default: // what comes next says more
			}
		})
		ended <- end{r, err}
	}()
	for {
		select {
		case r := <-seen:
			bar.show(r, time.Now())
		case e := <-ended:
			bar.clear()
			if e.replay.ID == "" {
				e.replay = *last.Load()
			}
			return e.replay, e.err
		case <-hurry.Done():
			bar.clear()
			return *last.Load(), errors.New("aborted by a second signal")
		}
	}
}
