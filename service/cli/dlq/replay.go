package dlq

import (
	"cmp"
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

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/deadletter"
)

type replayFlags struct {
	backend           backendFlags
	filters           filterFlags
	operator          operatorFlags
	to, delay, resume string
	precheck, output  string
	rate              float64
	limit             int
	again, force      bool
	stale             bool
	dryRun, yes       bool
	args              []string
	warned            []string            // the warnings that have been printed
	doubtful          *deadletter.Request // the replay's request, if its filter may have left out unreadable dead letters
	warnMissed        func()              // see backendFlags.showProgress
}

const scanReplayWarning = "the incident store will not learn of a replay with --scan: these dead letters stay open there, " +
	"and a later replay sends them again. Remove --scan to replay each once"

func newReplay(open Opener) *cobra.Command {
	var f replayFlags
	c := &cobra.Command{
		Use:   "replay [GROUP... | RECORD... | TOPIC...]",
		Short: "Send dead letters back for processing",
		Long: `Replay dead letters, oldest first, each one once. After Ctrl-C or a crash, --resume continues without
repeating or skipping a record. Keys, values and application headers are unchanged, unless
--precheck edits them. Records dead-lettered after the replay starts are not included.

Within a batch, a key's records go in their original order, and identical dead letters of one
record are merged. Delayed records keep their dead-letter order, and lose their names. One that failed
on sending is due at once.

Resume a crashed replay within the brokers' offsets.retention.minutes and the target's retention.
After that, Kafka no longer tells what it had sent, and --resume requires --again.

The command shows a plan and asks for confirmation. --dry-run only shows the plan. It warns of records
that are reordered or out of order, as --rate can cause, are repeated, wait again or lose their names.

A replay skips stale records, which stay open: expired ones, and named ones that never fell due and so
may have been cancelled or replaced since. --stale sends only those.

A replay to a paused target is refused, and a pause stops one that is running. A replay shares a
target's rate limit (targets.limits) with the schedulers.

Destination (--to):
  (default)         the record's target-topic, else the redelivery topic of its target-group, else
                    its original topic; a record with conflicting headers is skipped
  original          the topic it was originally produced to; every consumer group receives it
  redelivery:GROUP  the redelivery topic of this consumer group; GROUP defaults to --consumer-group
  retry             the -retry topic of its original topic, due after --delay
  TOPIC             any other topic, for example one for manual review

Records already replayed, resolved or discarded are excluded unless you pass --again. Records that
reached dead_letters.replay_limit are excluded unless you pass --force. Skipped records do not count
towards --limit, except those that --precheck or the target rejects. A later replay takes these last.

` + filterHelp + `

--precheck sends only the records that your command approves, for example after a schema change.
The command is started once with sh. It receives one JSON line per record on standard input:
  {"position":"orders-dlq/0/42","topic":"orders","key":"4711","value":"{\"total\":3}","headers":[{"name":"type","value":"order"}]}
position locates the dead letter; topic is its destination. Data that is not UTF-8 is in key_base64
or value_base64; null stays null. The command must write and flush one line per record, in order:
  {"ok":true}
  {"ok":false,"reason":"total must not be negative"}
  {"edit":{"value_json":{"total":4},"headers":{"type":"order.v2","legacy":null}}}
An edit needs dead_letters.allow_edits. It may have one of value, value_json and
value_base64; null removes a header. A value with a schema is in value_json too, and is encoded with it.
A rejected record stays open, with the reason as its note. If the command exits, writes anything
else or does not respond for a minute, the replay stops and shows the command's standard error.

--scan has no replay history and may send a record twice, so it requires --again. The replay limit
then relies on the replay-count header alone. A store does not learn of such a replay.

The exit code is 0 if all selected records were sent or have expired. It is 1 if any others failed, were
skipped or remain, if the filter could not read one, or if a named topic is unknown or has not been read.`,
		Example: `  scheduler dlq replay 3f2a91c0 -c scheduler.yaml --dry-run
  scheduler dlq replay 3f2a91c0 --field channel=sms
  scheduler dlq replay payments-dlq/0/42 payments-dlq/0/43
  scheduler dlq replay --topic payments-dlq --class SocketTimeoutException --since 1h --rate 50 --note OPS-1204
  scheduler dlq replay payments-dlq --to retry --delay 10m --limit 1000 --yes
  scheduler dlq replay payments-dlq --precheck ./worth-it --limit 500 --yes -o json
  scheduler dlq replay --resume 20260102-0304-k7xqm -c scheduler.yaml`,
	}
	f.add(c, open)
	c.RunE = func(c *cobra.Command, args []string) error {
		f.args = args
		return f.run(c)
	}
	return c
}

func (f *replayFlags) add(c *cobra.Command, open Opener) {
	f.backend.add(c, open)
	f.backend.addExplicitScan(c)
	f.filters.add(c)
	f.operator.add(c)
	fs := c.Flags()
	fs.StringVar(&f.to, "to", "", "destination: original, redelivery:GROUP, retry or a topic; see above")
	fs.StringVar(&f.delay, "delay", "", "with --to retry: delay before the next attempt, such as 10m")
	fs.Var((*notation.RateFlag)(&f.rate), "rate", "records per second, or a rate such as 30/m; 0 is unlimited")
	command.LimitFlag(c, &f.limit, 0, "maximum number to send, oldest first")
	command.Alias(c, "limit", "max")
	fs.BoolVar(&f.again, "again", false, "include records already replayed, resolved or discarded; with --resume, accept duplicates")
	fs.BoolVar(&f.force, "force", false, "include records that reached the replay limit")
	fs.BoolVar(&f.stale, "stale", false, "send only the records that have expired, or may have been cancelled or replaced")
	fs.StringVar(&f.precheck, "precheck", "", "shell command that approves, rejects or edits each record; see above")
	fs.StringVar(&f.resume, "resume", "", "resume the replay with this ID, with its original options")
	command.DryRunFlag(c, &f.dryRun)
	command.YesFlag(c, &f.yes)
	command.OutputFlag(c, &f.output)
}

func (f *replayFlags) run(c *cobra.Command) error {
	if f.resume != "" {
		f.backend.notFoundHint = f.backend.replaysHint
		if err := f.validateResume(); err != nil {
			return err
		}
	}
	r, err := f.request(wall.Now())
	if err != nil {
		return err
	}
	ctx, abort, release := command.Signals(c.Context())
	defer release()
	f.warnMissed = f.backend.showProgress(c)
	backend, err := f.backend.open(ctx)
	if err != nil {
		return f.backend.withHint(ctx, err)
	}
	if f.precheck != "" && f.backend.o.Server != "" {
		return errors.Join(command.Usagef("--precheck runs locally, but dead_letters.server is %s: run the command where the incident store is, "+
			"with --server=''", f.backend.o.Server), backend.Close())
	}
	f.backend.warnIngest(c)
	if f.backend.o.Scan && f.backend.hasStore {
		command.Warn(c, scanReplayWarning)
	}
	err = f.backend.withHint(ctx, f.replay(ctx, abort, c, backend, r))
	if err == nil && !f.dryRun {
		err = f.requireSearched(ctx, backend)
	}
	if abort.Err() != nil {
		return err // skip Close after a second signal, because it would wait for in-flight records
	}
	return errors.Join(err, backend.Close())
}

func (f *replayFlags) replay(ctx, abort context.Context, c *cobra.Command, backend deadletter.Operations, r deadletter.Request) error {
	begin := func(ctx context.Context, watch func(deadletter.Replay)) (deadletter.Replay, error) {
		return backend.Replay(ctx, r, watch)
	}
	if f.resume != "" {
		begin = func(ctx context.Context, watch func(deadletter.Replay)) (deadletter.Replay, error) {
			return backend.Resume(ctx, f.resume, f.again, watch)
		}
		if err := f.confirmResume(ctx, c, backend); err != nil {
			return err
		}
	} else {
		plan, err := backend.Plan(ctx, r)
		if err != nil {
			return err
		}
		f.warnMissed()
		if matchesNothing(&plan) && !r.Stale {
			explainMiss(ctx, c, backend, r.Filter)
		}
		f.warned = plan.Warnings
		if plan.Unreadable > 0 {
			f.doubtful = &r
		}
		if proceed, err := f.confirm(ctx, c, backend, &r, &plan); !proceed || err != nil {
			return err
		}
	}
	done, err := f.runWithProgress(ctx, abort, c.ErrOrStderr(), begin)
	if done.ID == "" {
		return err
	}
	return f.report(ctx, c, backend, &done, err)
}

// requireSearched returns command.ErrUnsearched if the filter could not read a dead letter that the replay might have sent.
func (f *replayFlags) requireSearched(ctx context.Context, backend deadletter.Operations) error {
	switch {
	case f.backend.scanMissed:
		return command.ErrUnsearched
	case f.doubtful == nil:
		return nil
	}
	states := []deadletter.State{deadletter.Open}
	if f.doubtful.Again {
		states = append(states, deadletter.Replayed, deadletter.Resolved, deadletter.Discarded)
	}
	return requireSearched(ctx, backend, f.doubtful.Filter, states)
}

// validateResume rejects arguments and flags that would change a resumed replay.
func (f *replayFlags) validateResume() error {
	if len(f.args) > 0 {
		return command.Usagef("--resume uses the original selection: remove %s", strings.Join(f.args, " "))
	}
	var other string
	f.backend.flags.Visit(func(flag *pflag.Flag) {
		if !slices.Contains(append([]string{"resume", "again", "yes", "output"}, backendFlagNames...), flag.Name) {
			other = flag.Name
		}
	})
	if other != "" {
		return command.Usagef("--resume uses the original options: remove --%s", other)
	}
	return nil
}

// request builds the replay request from the flags. Every error is a usage error.
func (f *replayFlags) request(now time.Time) (deadletter.Request, error) {
	r := deadletter.Request{
		Again: f.again, Force: f.force, Stale: f.stale, Max: int64(f.limit), Rate: f.rate,
		Precheck: f.precheck, By: f.operator.name(), Note: f.operator.note,
	}
	var err error
	if r.Filter, err = f.filters.filter(f.args, f.backend.o.Scan, now); err != nil {
		return r, err
	}
	if r.To, err = f.target(); err != nil {
		return r, command.Usage(err)
	}
	switch {
	case f.resume == "" && selectsAll(&r.Filter):
		return r, command.Usagef("nothing selected: name error groups, records or topics, as in %s (--topic '*' selects all)", f.backend.commandLine("replay", "3f2a91c0"))
	case f.rate < 0:
		return r, command.Usagef("--rate is %v, must not be negative", f.rate)
	case f.backend.o.Scan && !f.again && !f.dryRun:
		return r, command.Usagef("--scan has no replay history, so records may be sent twice: pass --again to accept that, or remove --scan")
	case f.precheck != "" && f.backend.o.Server != "":
		return r, command.Usagef("--precheck runs locally and cannot be combined with --server")
	}
	return r, nil
}

func (f *replayFlags) target() (t deadletter.Target, err error) {
	name, group, _ := strings.Cut(f.to, ":")
	switch {
	case f.to == "":
	case f.to == "original":
		t.Original = true
	case f.to == "retry":
		t.Retry = true
	case name == "redelivery":
		t.Redelivery = group
		if group == "" {
			t.Redelivery = f.filters.form.TargetGroup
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
	ms, err := command.ParseDelay(f.delay)
	if err != nil {
		return t, fmt.Errorf("--delay %w", err)
	}
	t.Delay = deadletter.Span(time.Duration(ms) * time.Millisecond)
	return t, nil
}

// confirm prints the plan and asks whether to replay. It returns false for a dry run or an empty plan.
func (f *replayFlags) confirm(ctx context.Context, c *cobra.Command, backend deadletter.Operations, r *deadletter.Request, plan *deadletter.Plan) (bool, error) {
	if f.output == "json" && f.dryRun {
		if !r.Filter.Since.IsZero() || !r.Filter.Until.IsZero() {
			fmt.Fprintln(c.ErrOrStderr(), "note: the plan is for", terminal.Escape(describeFilter(&r.Filter)))
		}
		return false, errors.Join(safejson.Encode(c.OutOrStdout(), plan), planError(plan))
	}
	view := command.MessageWriter(c, f.output)
	if err := printReplayPlan(view, plan, r); err != nil {
		return false, err
	}
	if err := planError(plan); err != nil {
		return false, err
	}
	if matchesNothing(plan) {
		fmt.Fprintln(view, f.backend.groupsHint())
	}
	if f.dryRun {
		return false, nil
	}
	// A script that asks for all records must learn from the exit code that some are lost.
	reportsDeleted := f.yes && r.Max == 0 && plan.Deleted > 0
	if plan.Total == 0 && !reportsDeleted {
		if f.output == "json" {
			return false, safejson.Encode(c.OutOrStdout(), deadletter.Replay{Request: *r, State: deadletter.ReplayDone})
		}
		return false, nil
	}
	if f.yes {
		return true, nil
	}
	sending := plan.Sending()
	if sending == 0 {
		return false, f.reportAllStale(c, r, plan)
	}
	fmt.Fprintln(view)
	amount := terminal.Count(int(sending), "dead letter")
	if plan.AtMost {
		amount = "at most " + amount
	}
	ask := func() error { return command.Confirm(c, "Replay "+amount+"?") }
	// Replay no more than the user confirms, even if more records are dead-lettered meanwhile.
	if f.backend.o.Scan {
		r.Max = sending
		return true, ask()
	}
	// A limit of sending would make the replay read all records twice, and not report the skipped ones after the last that it sends.
	r.Max = min(cmp.Or(r.Max, plan.Total), plan.Total)
	return true, excludeArrivals(ctx, backend, &r.Filter, ask)
}

// excludeArrivals calls ask, and narrows the filter if newer dead letters arrive meanwhile. A limit alone would prefer
// those to confirmed ones that an earlier replay skipped.
func excludeArrivals(ctx context.Context, backend deadletter.Operations, f *deadletter.Filter, ask func() error) error {
	before, err := newestTime(ctx, backend, *f)
	if err != nil {
		return err
	}
	if err := ask(); err != nil {
		return err
	}
	after, err := newestTime(ctx, backend, *f)
	if after.After(before) {
		f.Until = before.Add(time.Millisecond)
	}
	return err
}

func newestTime(ctx context.Context, backend deadletter.Operations, f deadletter.Filter) (time.Time, error) {
	// The newest candidate is at least as new as the newest match, which could take a search of all records to find.
	f.Fields = nil
	f.Headers = nil
	f.Payload = ""
	l, err := backend.List(ctx, f, deadletter.Order{Most: 1})
	if err != nil || len(l.Incidents) == 0 {
		return time.Time{}, err
	}
	return l.Incidents[0].Died, nil
}

func matchesNothing(p *deadletter.Plan) bool { return p.Total+p.Taken+p.Limited+p.Deleted == 0 }

func (f *replayFlags) confirmResume(ctx context.Context, c *cobra.Command, backend deadletter.Operations) error {
	was, err := backend.ReplayOf(ctx, f.resume)
	if err != nil {
		return err
	}
	if was.State == deadletter.ReplayDone {
		return fmt.Errorf("replay %s is done: %d sent, %d skipped; nothing is left to resume", was.ID, was.Sent, was.Skipped)
	}
	if was.Request.Filter.Searches() {
		f.doubtful = &was.Request
	}
	if f.yes {
		return nil
	}
	fmt.Fprintf(c.ErrOrStderr(), "Replay %s, started %s by %s: %s.\n%d sent, %d skipped, %d left.\n",
		was.ID, terminal.Relative(wall.Until(was.Began)), terminal.Escape(was.Request.By), terminal.Escape(describeSelection(&was.Request)), was.Sent, was.Skipped, was.Left)
	if was.MayRepeat != "" {
		fmt.Fprintln(c.ErrOrStderr(), "warning:", terminal.Escape(was.MayRepeat))
	}
	return command.Confirm(c, fmt.Sprintf("Replay the remaining %d?", was.Left))
}

// runWithProgress runs a replay and shows its progress. The first SIGINT or SIGTERM stops the replay gracefully. A
// second one returns at once, and leaves the in-flight records to a later --resume.
func (f *replayFlags) runWithProgress(ctx, abort context.Context, stderr io.Writer,
	begin func(context.Context, func(deadletter.Replay)) (deadletter.Replay, error),
) (deadletter.Replay, error) {
	type end struct {
		replay deadletter.Replay
		err    error
	}
	bar := newReplayBar(stderr)
	seen := make(chan deadletter.Replay, 1)
	ended := make(chan end, 1)
	var last atomic.Pointer[deadletter.Replay] // the latest progress update, kept here because the channel may drop it
	last.Store(&deadletter.Replay{})
	go func() {
		r, err := begin(ctx, func(r deadletter.Replay) {
			last.Store(&r)
			select {
			case seen <- r:
			default: // drop this update; a newer one follows
			}
		})
		ended <- end{r, err}
	}()
	for {
		select {
		case r := <-seen:
			f.warn(stderr, bar, r.Warnings)
			bar.show(r, time.Now())
		case e := <-ended:
			bar.Clear()
			f.warn(stderr, bar, e.replay.Warnings)
			if e.replay.ID == "" {
				e.replay = *last.Load()
			}
			return e.replay, e.err
		case <-abort.Done():
			bar.Clear()
			return *last.Load(), errors.New("aborted by a second signal")
		}
	}
}
