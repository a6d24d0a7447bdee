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
		Short: "Sends dead letters again, each of them once",
		Long: `Sends dead letters again, the oldest first, each of them once: neither Ctrl-C nor a crash repeats or
skips one, and --resume goes on. What dies after the replay has begun is not taken. Key, value and
headers of your own are untouched. Consumers need isolation.level=read_committed for it, or they may
also see what a crash has taken back.

What would be sent is counted and shown, and asked about (--yes does not ask, --dry-run only shows it).

Where to (--to):
  without it        the consumers that miss it: the record's target-topic, else the redelivery topic of
                    its target-group, else its original topic; skipped if its headers conflict
  original          the topic where it was born, for all of its consumer groups
  redelivery:GROUP  the redelivery topic of this consumer group; with --target-group its name is enough
  retry             the -retry topic of where it was born, after --delay
  TOPIC             this topic, for instance one where somebody checks them first

Left out is what was replayed, resolved or discarded (--again takes it, too), and what was replayed as
often as dead_letters.replay_limit allows (--force).

` + selectionUsage + `

With --precheck only those records are sent that a command of yours lets pass, for instance because a
schema has moved since. ` + deadletter.PrecheckHelp + `

With --scan nobody knows what was replayed before: that each record is sent once is not promised, which
--again agrees to. The replay limit then depends on the replay-count header alone.

The exit code is 0 if all was sent, and 1 if something failed, was skipped, or is left. A misspelt
or unread topic is a failure.`,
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
	fs.StringVar(&f.to, "to", "", "original, redelivery:GROUP, retry, or a topic; see above")
	fs.StringVar(&f.delay, "delay", "", "with --to retry: how long until they are tried again, such as 10m")
	fs.Float64Var(&f.rate, "rate", 0, "records a second; 0 is as fast as they are taken")
	fs.Int64Var(&f.max, "max", 0, "the oldest so many; 0 is all")
	fs.BoolVar(&f.again, "again", false, "also what was replayed, resolved or discarded")
	fs.BoolVar(&f.force, "force", false, "also what was replayed as often as is allowed")
	fs.StringVar(&f.precheck, "precheck", "", "command that says of each record whether it may go on")
	fs.StringVar(&f.resume, "resume", "", "go on with the replay that has this id, as it was asked for")
	fs.BoolVar(&f.dryRun, "dry-run", false, "show what would be sent, and send nothing")
	fs.BoolVar(&f.yes, "yes", false, "do not ask")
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
		return usageError{fmt.Errorf("--resume goes on with what was selected then: leave out %s", strings.Join(f.args, " "))}
	}
	var other string
	f.desk.flags.Visit(func(flag *pflag.Flag) {
		if !slices.Contains(append([]string{"resume", "yes", "output"}, whereFlags...), flag.Name) {
			other = flag.Name
		}
	})
	if other != "" {
		return usageError{fmt.Errorf("--resume goes on as it was asked for then: leave out --%s", other)}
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
		return r, usageError{fmt.Errorf("which ones? name groups, records or topics, as in %s (--topic '*' is all of them)", f.desk.call("replay", "3f2a91c0"))}
	case f.rate < 0:
		return r, usageError{fmt.Errorf("--rate is %v, must not be negative", f.rate)}
	case f.max < 0:
		return r, usageError{fmt.Errorf("--max is %d, must not be negative", f.max)}
	case f.desk.o.Scan && !f.again && !f.dryRun:
		return r, usageError{errors.New("with --scan nobody knows what was replayed before, so records may go out twice: if that is all right, say --again; else leave out --scan")}
	case f.precheck != "" && f.desk.o.Server != "":
		return r, usageError{errors.New("--precheck runs a command on this machine, and --server replays on another: use one of the two")}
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
			return t, errors.New("--to redelivery: of which consumer group? say --to redelivery:GROUP; without --to each record goes to the consumers that miss it")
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
		return t, errors.New("--delay is for --to retry: only a retry topic keeps records until they are due")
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
	fmt.Fprintf(c.ErrOrStderr(), "Replay %s, begun %s by %s: %s.\n%d sent, %d skipped, %d left.\n",
		was.ID, relative(time.Until(was.Began)), shown(was.Request.By), shown(described(&was.Request.Filter)), was.Sent, was.Skipped, was.Left)
	return confirm(c, fmt.Sprintf("Go on with the %d that are left?", was.Left))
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
			return *last.Load(), errors.New("stopped at once")
		}
	}
}
