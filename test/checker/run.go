package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/wait"
)

const (
	targetPartitions = 3
	// slack: a produce request under way when its sender is killed is still appended.
	slack = time.Second
)

// run is one check under way.
type run struct {
	o      options
	id     string
	rnd    *rand.Rand
	client *kgo.Client
	procs  []*process
	kills  []time.Time
	exits  int
}

func (r *run) source() string      { return "check-" + r.id + "-delay" }
func (r *run) target(i int) string { return fmt.Sprintf("check-%s-t%d", r.id, i) }
func (r *run) deadLetters() string { return "check-" + r.id + "-dlq" }
func (r *run) seeds() []string     { return strings.Split(r.o.brokers, ",") }
func (r *run) targets() (t []string) {
	for i := range r.o.targets {
		t = append(t, r.target(i))
	}
	return t
}

// check makes topics, runs and disturbs the processes, and judges.
func check(ctx context.Context, o options) (Verdict, error) {
	r := &run{o: o, id: strconv.FormatUint(o.seed%1e9, 36) + strconv.FormatInt(time.Now().UnixMilli()%1e6, 36), rnd: rand.New(rand.NewPCG(o.seed, 1))}
	if o.dir == "" {
		dir, err := os.MkdirTemp("", "checker-")
		if err != nil {
			return Verdict{}, err
		}
		r.o.dir = dir
	}
	var err error
	r.client, err = kgo.NewClient(kgo.SeedBrokers(r.seeds()...), kgo.MaxBufferedRecords(100_000))
	if err != nil {
		return Verdict{}, fmt.Errorf("connect to %s: %w", o.brokers, err)
	}
	defer r.client.Close()
	if err := r.createTopics(ctx); err != nil {
		return Verdict{}, err
	}
	for i := range o.processes {
		p := &process{o: r.o, run: r.id, index: i}
		if err := p.start(); err != nil {
			return Verdict{}, err
		}
		r.procs = append(r.procs, p)
	}
	// A join moves partitions, and what is being sent while the group re-forms may
	// come twice. That is promised otherwise than what is judged here.
	for _, p := range r.procs {
		if err := p.ready(ctx); err != nil {
			return Verdict{}, err
		}
	}
	v, err := r.carryOut(ctx)
	for _, p := range r.procs {
		if !p.end(syscall.SIGTERM) {
			v.fault(&v.Exits, "process %d did not end well, see %s", p.index, r.o.dir)
		}
	}
	r.weigh(&v)
	if err == nil && v.Kept() {
		err = os.RemoveAll(r.o.dir)
	} else {
		fmt.Fprintln(os.Stderr, "logs are in", r.o.dir)
	}
	return v, err
}

// weigh judges what was seen of the processes.
func (r *run) weigh(v *Verdict) {
	for _, p := range r.procs {
		v.ResidentMiB = max(v.ResidentMiB, int(p.seen.resident>>20))
		v.Used += p.seen.used
	}
	if r.o.resident > 0 && v.ResidentMiB > r.o.resident {
		v.fault(&v.Fat, "a process had %d MiB resident, %d are allowed", v.ResidentMiB, r.o.resident)
	}
	if r.o.used != "" && v.Used == 0 {
		v.fault(&v.Unused, "%s has counted nothing", r.o.used)
	}
}

func (r *run) carryOut(ctx context.Context) (Verdict, error) {
	produced := make(chan error, 1)
	var acked []int64
	go func() {
		var err error
		acked, err = r.produce(ctx)
		produced <- err
	}()
	r.awaitDelivery(ctx)
	if err := r.disturb(ctx); err != nil {
		return Verdict{}, err
	}
	// The last process to restart must get its chance to repeat records.
	for _, p := range r.procs {
		if err := p.ready(ctx); err != nil {
			return Verdict{}, err
		}
	}
	if err := <-produced; err != nil {
		return Verdict{}, fmt.Errorf("produce: %w", err)
	}
	want, err := r.readSource(ctx, acked)
	if err != nil {
		return Verdict{}, err
	}
	last := int64(0)
	for _, w := range want {
		last = max(last, w.due)
	}
	deadline := time.UnixMilli(last).Add(r.o.grace)
	got, err := r.readTargets(ctx, want, deadline)
	if err != nil {
		return Verdict{}, err
	}
	v := judge(want, got, rules{kills: r.kills, window: r.o.commitInterval + time.Second, slack: slack, murmur: javaPartition, partitions: targetPartitions})
	v.Seed = r.o.seed
	for range r.exits {
		v.fault(&v.Exits, "a process crashed or did not end well, see %s", r.o.dir)
	}
	return v, errors.Join(r.judgeCommits(ctx, &v, deadline), r.judgeDeadLetters(ctx, &v))
}

// judgeCommits waits for the commits to reach the end of the source: a cancelled record must
// not hold them back.
func (r *run) judgeCommits(ctx context.Context, v *Verdict, deadline time.Time) error {
	if r.o.named == 0 || r.o.pin {
		return nil
	}
	adm := kadm.NewClient(r.client)
	ends, err := adm.ListEndOffsets(ctx, r.source())
	if err = errors.Join(err, ends.Error()); err != nil {
		return fmt.Errorf("list the offsets of %s: %w", r.source(), err)
	}
	for partition, end := range ends[r.source()] {
		for end.Offset > 0 {
			commits, err := adm.FetchOffsets(ctx, "check-"+r.id)
			if err != nil {
				return fmt.Errorf("fetch the commits: %w", err)
			}
			commit, _ := commits.Lookup(r.source(), partition)
			if commit.At >= end.Offset {
				break
			}
			if time.Now().After(deadline) || !wait.Sleep(ctx, 200*time.Millisecond) {
				v.fault(&v.Unfinished, "partition %d is committed at %d of %d", partition, commit.At, end.Offset)
				break
			}
		}
	}
	return nil
}

// judgeDeadLetters allows none: every record that the checker writes is valid.
func (r *run) judgeDeadLetters(ctx context.Context, v *Verdict) error {
	ends, err := kadm.NewClient(r.client).ListEndOffsets(ctx, r.deadLetters())
	if err = errors.Join(err, ends.Error()); err != nil {
		return fmt.Errorf("list the offsets of %s: %w", r.deadLetters(), err)
	}
	end, _ := ends.Lookup(r.deadLetters(), 0)
	for range end.Offset {
		v.fault(&v.DeadLetters, "%s is not empty", r.deadLetters())
	}
	return nil
}

func (r *run) createTopics(ctx context.Context) error {
	adm := kadm.NewClient(r.client)
	appendTime := "LogAppendTime"
	cfg := map[string]*string{"message.timestamp.type": &appendTime}
	create := func(partitions int, topics ...string) error {
		resp, err := adm.CreateTopics(ctx, int32(partitions), 1, cfg, topics...)
		if err != nil {
			return fmt.Errorf("create topics: %w", err)
		}
		return resp.Error()
	}
	return errors.Join(create(r.o.partitions, r.source()), create(targetPartitions, r.targets()...), create(1, r.deadLetters()))
}

// awaitDelivery waits for the first record on a target. On a slow broker every kill might
// otherwise come before anything was sent.
func (r *run) awaitDelivery(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, r.o.delay+r.o.grace)
	defer cancel()
	seen := false
	// If none arrives, the verdict counts them as lost.
	_ = r.consume(ctx, r.targets(), func(*kgo.Record) { seen = true }, func() bool { return seen })
}

// disturb kills and stops processes at random moments and starts them again.
func (r *run) disturb(ctx context.Context) error {
	total := r.o.kills + r.o.terms
	span := r.o.span()
	var moments []time.Duration
	for range total {
		moments = append(moments, time.Duration(r.rnd.Int64N(int64(span)*9/10))+span/20)
	}
	slices.Sort(moments)
	order := r.rnd.Perm(total)
	began := time.Now()
	for i, at := range moments {
		if !wait.Sleep(ctx, time.Until(began.Add(at))) {
			return ctx.Err()
		}
		p := r.procs[r.rnd.IntN(len(r.procs))]
		sig := syscall.SIGTERM
		if order[i] < r.o.kills {
			sig = syscall.SIGKILL
			r.kills = append(r.kills, time.Now())
		} else if err := p.ready(ctx); err != nil {
			// A SIGTERM in the first milliseconds of a process ends it before it has a
			// handler for signals, or anything to drain.
			return err
		}
		if !p.end(sig) {
			r.exits++
		}
		time.Sleep(r.o.pause)
		if err := p.start(); err != nil {
			return err
		}
	}
	return nil
}

// readSource reads back what was asked for, with the broker's append times.
func (r *run) readSource(ctx context.Context, acked []int64) (map[int]asked, error) {
	want := make(map[int]asked, len(acked))
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	err := r.consume(ctx, []string{r.source()}, func(rec *kgo.Record) {
		n, ok := r.number(rec)
		if !ok {
			return
		}
		delay, _ := strconv.ParseInt(value(rec, "delay-ms"), 10, 64)
		want[n] = asked{partition: rec.Partition, offset: rec.Offset, due: rec.Timestamp.UnixMilli() + delay, target: value(rec, "target-topic"), record: rec, acked: acked[n]}
	}, func() bool { return len(want) == len(acked) })
	if err != nil {
		return nil, fmt.Errorf("read back %s: %d of %d records: %w", r.source(), len(want), len(acked), err)
	}
	link(want)
	return want, nil
}

// readTargets reads until the deadline, or until all that must arrive has, every cancelled
// record has been due, and nothing has arrived for a while.
func (r *run) readTargets(ctx context.Context, want map[int]asked, deadline time.Time) (map[int][]arrived, error) {
	missing, lastCancelled := 0, int64(0)
	for _, w := range want {
		if w.duty() == deliver {
			missing++
		} else {
			lastCancelled = max(lastCancelled, w.due)
		}
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	got := make(map[int][]arrived, missing)
	quiet := time.Now()
	err := r.consume(ctx, r.targets(), func(rec *kgo.Record) {
		quiet = time.Now()
		n, ok := r.number(rec)
		if !ok {
			return
		}
		if len(got[n]) == 0 && want[n].duty() == deliver {
			missing--
		}
		got[n] = append(got[n], arrived{rec.Topic, rec.Partition, rec.Offset, rec.Timestamp.UnixMilli(), rec})
	}, func() bool {
		return missing == 0 && min(time.Since(quiet), time.Since(time.UnixMilli(lastCancelled))) > 4*time.Second
	})
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return nil, fmt.Errorf("read the targets: %w", err)
	}
	for _, copies := range got {
		slices.SortFunc(copies, func(a, b arrived) int { return int(a.at - b.at) })
	}
	return got, nil
}

// consume reads topics from their start, as a reader of committed records, until
// done says so or ctx ends.
func (r *run) consume(ctx context.Context, topics []string, each func(*kgo.Record), done func() bool) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(r.seeds()...), kgo.ConsumeTopics(topics...),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer c.Close()
	for !done() {
		poll, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		fs := c.PollFetches(poll)
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		fs.EachRecord(each)
	}
	return nil
}

func (r *run) number(rec *kgo.Record) (int, bool) {
	f := strings.SplitN(string(rec.Value[:min(len(rec.Value), 64)]), " ", 3)
	if len(f) < 3 || f[0] != r.id {
		return 0, false
	}
	n, err := strconv.Atoi(f[1])
	return n, err == nil
}
