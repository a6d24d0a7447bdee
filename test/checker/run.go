package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/testing/testkafka"
)

const (
	targetPartitions = 3
	// recovery is how long after a fault the schedulers may be unable to commit. Records sent in that time may be repeated.
	recovery = 15 * time.Second
)

type run struct {
	o       options
	id      string
	rnd     *rand.Rand
	client  *kgo.Client
	server  *testkafka.Server // nil without -cluster
	procs   []*process
	kills   []time.Time
	exits   int
	pin     *kgo.Record
	log     sourceLog
	group   groupLog
	faults  journal
	commits commitWatch
	changes changeLog
	cancels []cancelAnswer
	began   time.Time // when the workload began
	planned int       // how many records the plan has; higher numbers are written in overtime
	// injected is set when the last fault has ended.
	injected atomic.Bool
	// nextDown is the broker that is restarted next.
	nextDown atomic.Int32
	// ledByDown has the partitions that a restarted broker led, until it is in sync again.
	ledByDown sync.Map
	// detached tells the checker to stop producing. With the flag -attach, it is set when the parent process closes standard input.
	detached atomic.Bool
}

func (r *run) stem() string         { return cmp.Or(r.o.attach, "check-"+r.id) }
func (r *run) source() string       { return r.stem() + "-delay" }
func (r *run) target(i int) string  { return cmp.Or(r.o.attach, fmt.Sprintf("%s-t%d", r.stem(), i)) }
func (r *run) deadLetters() string  { return r.stem() + "-dlq" }
func (r *run) retrySource() string  { return r.stem() + "-retry" }
func (r *run) addedSource() string  { return r.stem() + "-added0" }
func (r *run) replayTarget() string { return r.stem() + "-replayed" }
func (r *run) groupID() string      { return cmp.Or(r.o.group, r.stem()) }

// seeds returns broker addresses that bypass the proxies, so that connection cuts hit only the schedulers.
func (r *run) seeds() []string {
	if r.server != nil {
		return r.server.InternalAddrs()
	}
	return strings.Split(r.o.brokers, ",")
}

func (r *run) sources() []string {
	sources := []string{r.source()}
	if r.o.retries > 0 || r.o.init {
		sources = append(sources, r.retrySource())
	}
	if r.o.rolls > 0 {
		sources = append(sources, r.addedSource())
	}
	return sources
}

func (r *run) targets() (t []string) {
	for i := range r.o.limited() + min(r.o.backlog, 1) {
		t = append(t, r.target(i))
	}
	return t
}

// check creates the topics, runs the schedulers under faults, and returns the verdict.
func check(ctx context.Context, o options) (Result, error) {
	r := &run{o: o, id: strconv.FormatUint(o.seed%1e9, 36) + strconv.FormatInt(time.Now().UnixMilli()%1e6, 36), rnd: rand.New(rand.NewPCG(o.seed, 1))}
	if o.dir == "" {
		dir, err := os.MkdirTemp("", "checker-")
		if err != nil {
			return Result{}, err
		}
		r.o.dir = dir
	}
	if o.cluster {
		if err := r.launch(); err != nil {
			return Result{}, err
		}
		defer func() { _ = r.server.Close() }() // The next launch removes any leftover files.
	}
	v, err := r.supervise(ctx)
	if err == nil && v.Kept() && !o.keep {
		return v, os.RemoveAll(r.o.dir)
	}
	return v, errors.Join(err, r.keepEvidence(v))
}

// supervise starts the scheduler processes and the topic readers, executes the run, and stops them all.
func (r *run) supervise(ctx context.Context) (v Result, err error) {
	if r.client, err = r.connectProducer(); err != nil {
		return v, err
	}
	defer r.client.Close()
	prepare := r.createTopics
	if r.o.attach != "" {
		prepare = r.useTopics
	}
	if err := prepare(ctx); err != nil {
		return v, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watchers sync.WaitGroup
	defer watchers.Wait()
	defer cancel(nil)
	for _, watch := range []func(context.Context) error{r.watchSources, r.watchLogStarts, r.watchGroup, r.watchCommits} {
		watchers.Go(func() {
			if err := watch(ctx); err != nil {
				cancel(err)
			}
		})
	}
	defer func() {
		for _, p := range r.procs {
			p.usage.sample(p)
			if !p.end(syscall.SIGTERM) {
				v.fault(&v.Exits, "process %d did not end well, see %s", p.index, r.o.dir)
			}
		}
		r.checkUsage(&v)
	}()
	for i := range r.o.processes {
		p := &process{o: r.o, run: r.id, index: i}
		if err := p.start(r.bootstrap()); err != nil {
			return v, err
		}
		r.procs = append(r.procs, p)
	}
	// Wait until all processes have joined, because duplicates from the initial rebalances would count as violations.
	if err := r.allReady(ctx); err != nil {
		return v, err
	}
	if why := r.awaitProgress(ctx, r.o.partitions); why != "" {
		return v, errors.New(why)
	}
	v, err = r.execute(ctx)
	return v, errors.Join(err, context.Cause(ctx))
}

func (r *run) allReady(ctx context.Context) error {
	for _, p := range r.procs {
		if err := p.ready(ctx); err != nil {
			return err
		}
	}
	return nil
}

// checkUsage checks that peak memory stayed within the flag -rss, and that the metric named by the flag -used is above 0.
func (r *run) checkUsage(v *Result) {
	for _, p := range r.procs {
		v.ResidentMiB = max(v.ResidentMiB, int(p.usage.resident>>20))
		v.Used += p.usage.used
	}
	if r.o.resident > 0 && v.ResidentMiB > r.o.resident {
		v.fault(&v.Fat, "a process had %d MiB resident, %d are allowed", v.ResidentMiB, r.o.resident)
	}
	if r.o.used != "" && v.Used == 0 {
		v.fault(&v.Unused, "%s has counted nothing", r.o.used)
	}
}

func (r *run) execute(ctx context.Context) (Result, error) {
	produced := make(chan error, 1)
	var acked []int64
	r.began = time.Now()
	r.faults.extend(r.began.Add(r.o.span()))
	go func() {
		var err error
		acked, err = r.produce(ctx)
		produced <- err
	}()
	r.awaitDelivery(ctx)
	// Inject the faults, then wait until all processes are ready, so that duplicates from the last restart are seen.
	if err := errors.Join(r.disturb(ctx), r.allReady(ctx)); err != nil {
		return Result{}, err
	}
	if err := <-produced; err != nil {
		return Result{}, fmt.Errorf("produce: %w", err)
	}
	if r.o.trim {
		if err := r.cancelPin(ctx); err != nil {
			return Result{}, err
		}
	}
	if err := r.endFarRecords(ctx); err != nil {
		return Result{}, err
	}
	want, err := r.readSources(ctx, acked)
	if err != nil {
		return Result{}, err
	}
	written := len(want)
	if err := r.readAnswers(ctx, want); err != nil {
		return Result{}, err
	}
	last := time.Now().UnixMilli()
	for _, w := range want {
		last = max(last, w.lastDue())
	}
	deadline := time.UnixMilli(last).Add(r.o.grace)
	unfinished := r.awaitCommits(ctx, deadline)
	got, unread, err := r.readTargets(ctx, want, deadline)
	if err != nil {
		return Result{}, err
	}
	if why := r.awaitProgress(ctx, r.o.partitions*len(r.sources())); why != "" {
		unfinished = append(unfinished, why)
	}
	r.log.annotate(want)
	rules := r.rules()
	if len(rules.kills) > 0 {
		rules.sends, err = r.readLastSends(ctx, got)
		if err != nil {
			return Result{}, err
		}
		rules.warnings, err = r.readWarnings()
		if err != nil {
			return Result{}, err
		}
	}
	v := judge(want, got, rules)
	v.Replaced = written - len(want)
	if v.ProgressRecords, err = r.progressRecords(ctx); err != nil {
		return v, fmt.Errorf("read the progress topic: %w", err)
	}
	v.Seed, v.Faults = r.o.seed, r.faults.tally
	v.Faults.Rebalances = r.group.rebalances(r.began, r.faults.until)
	for range r.exits {
		v.fault(&v.Exits, "a process crashed or did not end well, see %s", r.o.dir)
	}
	for _, why := range append(unfinished, unread...) {
		v.fault(&v.Unfinished, "%s", why)
	}
	for _, c := range got[unnumbered] {
		v.fault(&v.Leaked, "%s/%d has a record at %d that nobody asked for: %s", c.topic, c.partition, c.offset, c.record.Headers)
	}
	if r.o.replay {
		r.replay(ctx, &v, want, got)
	}
	v.checkExercised(r.o)
	return v, nil
}

func (r *run) rules() rules {
	rules := rules{window: r.o.commitInterval + time.Second, murmur: javaPartition, partitions: targetPartitions, dlq: r.deadLetters()}
	if r.o.attach != "" {
		rules.partitions = int32(r.o.partitions)
	}
	if r.o.delivery == atLeastOnce {
		rules.kills, rules.commits = r.kills, r.commits.snapshot()
		if r.o.freezes+r.o.restarts+r.o.cuts > 0 { // These faults delay commits, so they allow more duplicates.
			rules.outages = r.faults.outages
		}
	}
	return rules
}

// awaitCommits waits for the committed offsets to reach the ends of the sources, to check that no cancelled or copied record holds
// them back. It returns a description of each partition that is still behind at the deadline.
func (r *run) awaitCommits(ctx context.Context, deadline time.Time) (behind []string) {
	if (r.o.named == 0 && r.o.retention == 0 && r.o.pendingCancels == 0) || r.o.pin {
		return nil
	}
	adm := kadm.NewClient(r.client)
	await(ctx, time.Until(deadline), func() bool {
		// Fetch the commits before the end offsets. A scheduler may append a copy of a pending record at any time, so
		// end offsets that are older than the commits could make a partition look finished too early.
		commits, fetchErr := adm.FetchOffsets(ctx, r.groupID())
		ends, err := adm.ListEndOffsets(ctx, r.sources()...)
		if err = errors.Join(fetchErr, err, ends.Error()); err != nil {
			behind = []string{"compare the commits with the ends of the sources: " + err.Error()}
			return false
		}
		behind = nil
		ends.Each(func(end kadm.ListedOffset) {
			if commit, _ := commits.Lookup(end.Topic, end.Partition); end.Offset > max(commit.At, 0) {
				behind = append(behind, fmt.Sprintf("%s/%d is committed at %d of %d", end.Topic, end.Partition, commit.At, end.Offset))
			}
		})
		return behind == nil
	})
	return behind
}

func await(ctx context.Context, within time.Duration, condition func() bool) bool {
	for deadline := time.Now().Add(within); !condition(); {
		if time.Now().After(deadline) || !wait.Sleep(ctx, 200*time.Millisecond) {
			return false
		}
	}
	return true
}

func (r *run) replicas() int16 {
	if r.o.cluster {
		return brokers
	}
	return 1
}

func appendTimes() map[string]*string {
	return map[string]*string{"message.timestamp.type": new("LogAppendTime")}
}

func (r *run) createTopics(ctx context.Context) error {
	adm := kadm.NewClient(r.client)
	source := appendTimes()
	if r.o.producerTimes() {
		clear(source)
	}
	if r.o.retention > 0 {
		source["retention.ms"] = new(fmt.Sprint(r.o.retention.Milliseconds()))
		source["segment.ms"] = new(fmt.Sprint(r.o.retention.Milliseconds() / 6))
	}
	create := func(partitions int, configs map[string]*string, topics ...string) error {
		resp, err := adm.CreateTopics(ctx, int32(partitions), r.replicas(), configs, topics...)
		if err != nil {
			return fmt.Errorf("create topics: %w", err)
		}
		return resp.Error()
	}
	var targets []string
	for i, target := range r.targets() {
		if !r.o.missing(i) {
			targets = append(targets, target)
		}
	}
	if r.o.replay {
		targets = append(targets, r.replayTarget())
	}
	return errors.Join(create(r.o.partitions, source, r.sources()...), create(targetPartitions, appendTimes(), targets...), create(1, appendTimes(), r.deadLetters()))
}

// awaitDelivery waits for the first record on a target. On a slow broker every kill might
// otherwise come before anything was sent.
func (r *run) awaitDelivery(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, r.o.delay+r.o.grace)
	defer cancel()
	seen := false
	// Ignore a timeout here: records that never arrive are reported as lost at the end of the run.
	_ = r.consume(ctx, r.targets()[:r.o.targets], func(*kgo.Record) { seen = true }, func() bool { return seen })
}
