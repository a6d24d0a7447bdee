package measure

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/service/dev/load"
)

// Options configure Run.
type Options struct {
	Cluster connection.Options
	// Compression and Linger configure the producer. They should match the scheduler's.
	Compression string
	Linger      time.Duration

	Topics      Topics
	Partitions  int32 // the partition count of each topic
	Replication int16 // the replication factor of each topic; -1: the cluster's default

	Count      int           // the records to write; 0: limited only by Duration
	Duration   time.Duration // how long to write; 0: until Count are written
	Rate       float64       // records per second; 0: unlimited
	Delays     Delays
	ValueBytes int // the size of each record's value; at least LeastValue

	// Appear is how long to wait for a scheduler to discover the new source topic and start forwarding from it.
	Appear time.Duration
	// Patience is how long to wait for missing records, counted from the last due time or the last delivery.
	Patience time.Duration

	// Start, if not nil, is called once the topics exist. It starts a scheduler and returns a function that stops the scheduler.
	// Leave Start nil if a scheduler is already running.
	Start func(ctx context.Context) (stop func() error, err error)
	// Memory returns the scheduler's resident memory in bytes. It is nil if that cannot be measured.
	Memory func(ctx context.Context) (int64, error)
	// Progress is called about four times a second, never concurrently. It must not block for long.
	Progress func(PhaseStatus)
}

// Planned returns the number of records that will be written, or 0 if it is unknown.
func (o *Options) Planned() int {
	if o.Rate == 0 || o.Duration == 0 {
		return o.Count
	}
	n := int(o.Rate * o.Duration.Seconds())
	if o.Count > 0 {
		n = min(n, o.Count)
	}
	return n
}

// PhaseStatus is the current phase of a run and how far it has come.
type PhaseStatus struct {
	Phase       string
	Done, Total int           // records in this phase; Total is 0 if unknown
	Left        time.Duration // time left in this phase; negative if unknown
}

// ErrNobody means that no scheduler forwarded the benchmark's first test records within Options.Appear.
var ErrNobody = errors.New("no scheduler forwards records of the new topic")

// pollInterval is the time between two reads of the targets' end offsets, and between two progress reports.
const pollInterval = 250 * time.Millisecond

// run is the state of one call of Run. Only memory sampling and topic scans use other goroutines.
type run struct {
	reporting sync.Mutex // serialises the calls of Progress

	Options
	admin  *kafkaadmin.Admin
	result Result
	tally  *tally

	warmUps  int
	began    time.Time
	firstDue time.Time
	lastDue  time.Time
	timedOut bool // no record arrived within Patience
}

// Run creates the topics, writes the records, waits for their delivery and checks them. As a baseline, it then
// copies the records without a scheduler. It deletes the topics at the end, also after a failure or when ctx ends.
//
// Cancelling hurry aborts the deletion of the topics. The error then names the topics that remain.
func Run(ctx, hurry context.Context, o Options) (result Result, err error) {
	admin, err := kafkaadmin.New(o.Cluster)
	if err != nil {
		return result, err
	}
	defer admin.Close()
	r := &run{Options: o, admin: admin, began: time.Now()}
	r.result = Result{
		Delays: o.Delays.String(), Rate: o.Rate, ValueBytes: o.ValueBytes,
		Partitions: int(o.Partitions), Targets: len(o.Topics.Targets),
	}
	r.report("creating topics", 0, 0, -1)
	remove, err := o.Topics.create(ctx, hurry, admin, o.Partitions, o.Replication)
	if err == nil {
		err = r.withScheduler(ctx)
	}
	r.report("removing topics", 0, 0, -1)
	return r.result, errors.Join(err, remove())
}

// report calls Progress under a lock, because the goroutines that scan a topic report concurrently.
func (r *run) report(phase string, done, total int, left time.Duration) {
	r.reporting.Lock()
	defer r.reporting.Unlock()
	if r.Progress != nil {
		r.Progress(PhaseStatus{Phase: phase, Done: done, Total: total, Left: left})
	}
}

// withScheduler runs the measurement. If Options.Start is set, it starts a scheduler first and stops it afterwards.
func (r *run) withScheduler(ctx context.Context) (err error) {
	if r.Start != nil {
		var stop func() error
		if stop, err = r.Start(ctx); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, stop()) }()
	}
	if err := r.measure(ctx); err != nil {
		return err
	}
	r.conclude()
	return nil
}

func (r *run) measure(ctx context.Context) error {
	s, err := r.sender()
	if err != nil {
		return err
	}
	defer func() { _ = s.Close(cancelled()) }() // Only matters after an error; otherwise s is already closed.
	if err := r.wake(ctx, s); err != nil {
		return err
	}
	sampled := r.sample(ctx)
	err = r.write(ctx, s)
	want := r.result.Records + r.warmUps
	if err == nil {
		want, err = r.await(ctx, want)
	}
	r.result.Memory.Most = sampled()
	if err == nil {
		err = r.settle(ctx, want)
	}
	if err == nil {
		err = r.copy(ctx)
	}
	return err
}

// settle reads the targets and counts the delivered records. Duplicates can make the end offsets look complete while
// other records are still missing. In that case settle waits for the missing records and counts again.
func (r *run) settle(ctx context.Context, out int) error {
	for {
		if err := r.judge(ctx); err != nil {
			return err
		}
		missing := r.result.Records - r.tally.late.Count() - r.result.DeadLetters
		if missing <= 0 || r.timedOut {
			return nil
		}
		var err error
		if out, err = r.await(ctx, out+missing); err != nil {
			return err
		}
	}
}

// cancelled returns a context that has ended, to close a sender without waiting.
func cancelled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func (r *run) sender() (*load.Sender, error) {
	return load.NewSender(produce.Options{Options: r.Cluster, Compression: r.Compression, Linger: r.Linger})
}

// sample reads the scheduler's memory every second. The returned function stops it and returns the peak.
func (r *run) sample(ctx context.Context) (most func() int64) {
	m := &r.result.Memory
	if r.Memory == nil {
		return func() int64 { return 0 }
	}
	var err error
	if m.Before, err = r.Memory(ctx); err != nil {
		m.Why = err.Error()
		return func() int64 { return 0 }
	}
	ctx, cancel := context.WithCancel(ctx)
	peak := m.Before
	var wg sync.WaitGroup
	wg.Go(func() {
		for wait.Sleep(ctx, time.Second) {
			if now, err := r.Memory(ctx); err == nil {
				peak = max(peak, now)
			}
		}
	})
	return func() int64 {
		cancel()
		wg.Wait()
		return peak
	}
}

// await waits until the given number of records are delivered or dead-lettered, and a little longer to notice
// duplicates. It gives up if no record arrives within Options.Patience. It returns the number that arrived.
func (r *run) await(ctx context.Context, want int) (n int, err error) {
	moved := time.Now()
	last := -1
	for {
		if n, err = r.out(ctx); err != nil {
			return n, err
		}
		now := time.Now()
		if n != last {
			moved = now
			last = n
		}
		left := r.lastDue.Sub(now)
		r.report("until the last is due", max(n-r.warmUps, 0), r.result.Records, max(left, 0))
		quiet := now.Sub(latest(moved, r.lastDue))
		r.timedOut = quiet > r.Patience
		if n >= want && quiet > quietFor || r.timedOut {
			return n, nil
		}
		if !wait.Sleep(ctx, pollInterval) {
			return n, context.Cause(ctx)
		}
	}
}

// quietFor is how long to wait for duplicates after all records have arrived.
const quietFor = time.Second

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// out returns the number of records in the targets and the dead-letter topic.
func (r *run) out(ctx context.Context) (n int, err error) {
	for _, topic := range append([]string{r.Topics.DeadLetters}, r.Topics.Targets...) {
		bounds, err := r.admin.Bounds(ctx, topic)
		if err != nil {
			return 0, fmt.Errorf("list the offsets of %s: %w", topic, err)
		}
		for _, b := range bounds {
			n += int(b.Stable - b.Start)
		}
	}
	return n, nil
}
