package forward

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
)

// Options sets the in-flight limits and the timeouts for failing targets.
type Options struct {
	// MaxInFlight limits the unacknowledged bytes of all targets together. One target may use half of it if no other
	// is active, and a quarter otherwise. A higher limit costs memory, a lower one throughput. Default 32 MiB.
	MaxInFlight int64
	// MaxLanes limits how many targets are tracked at the same time. Default 1000.
	MaxLanes int
	// GiveUpAfter is how long a target may be missing or forbidden, counted from the first such error,
	// before its records go to the dead-letter topic. See also Forwarder.UsePauses. Default 10 min.
	GiveUpAfter time.Duration
	// WaitsFor reports whether a target is exempt from GiveUpAfter. It must not block. Default: none is.
	WaitsFor func(target string) bool
	// IdleAfter is how long a target without records is remembered. Default 10 min.
	IdleAfter time.Duration
	// ProbeMin and ProbeMax bound the backoff between probes of a failing target. Defaults 100 ms and 10 s.
	ProbeMin, ProbeMax time.Duration
	// Transactional makes ports collect their records for a transaction instead of producing them; see Port.Batch. The Producer
	// then gets only the few records that test a recovering target. It must never commit them, and must report the error class
	// Aborted for those that the target accepted.
	Transactional bool
}

func (o Options) withDefaults() Options {
	setDefault(&o.MaxInFlight, 32<<20)
	setDefault(&o.MaxLanes, 1000)
	setDefault(&o.GiveUpAfter, 10*time.Minute)
	setDefault(&o.IdleAfter, 10*time.Minute)
	setDefault(&o.ProbeMin, 100*time.Millisecond)
	setDefault(&o.ProbeMax, 10*time.Second)
	o.ProbeMax = max(o.ProbeMax, o.ProbeMin)
	if o.WaitsFor == nil {
		o.WaitsFor = func(string) bool { return false }
	}
	return o
}

func setDefault[T int | int64 | time.Duration](v *T, d T) {
	if *v <= 0 {
		*v = d
	}
}

// Forwarder sends the records of all source partitions through one producer. New starts it and Close stops it.
type Forwarder struct {
	clock
	opts    Options
	metrics *metrics
	history history

	cancel      context.CancelFunc
	running     sync.WaitGroup
	maintenance wakeup

	// dlqSending is held while queued dead letters are built and produced. Port.Withdraw acquires it to wait
	// until the port's dequeued dead letters have reached the producer.
	dlqSending sync.Mutex

	// mu protects the fields below, all lanes, and Port.state.
	mu        sync.Mutex
	producer  producerState
	lanes     laneTable
	admission admission
	prober    prober
	dlq       dlqQueues
	nextSweep time.Duration // when idle lanes are next dropped
}

type clock struct {
	now  func() time.Time     // wall time, for timestamps and status
	boot func() time.Duration // elapsed time including suspension, for all intervals
}

// wall converts a boot time to wall-clock time.
func (c clock) wall(at time.Duration) time.Time { return c.now().Add(at - c.boot()) }

// wakeup is a channel of capacity 1 that wakes a goroutine without blocking the sender.
type wakeup chan struct{}

func (w wakeup) signal() { wait.Signal(w) }

// New starts a forwarder. The producer p may be nil and set later with Use, because creating a producer needs Forwarder.Acks.
// The function boot returns the elapsed time, including any time that the machine was suspended. reg may be nil.
func New(o Options, p kafkaio.Producer, now func() time.Time, boot func() time.Duration, log *zap.Logger, reg prometheus.Registerer) *Forwarder {
	o = o.withDefaults()
	ctx, cancel := context.WithCancel(context.Background())
	log = log.Named("forward")
	f := &Forwarder{clock: clock{now, boot}, opts: o, cancel: cancel, maintenance: make(wakeup, 1)}
	spawn := func(work func(context.Context)) { f.running.Go(func() { work(ctx) }) }
	f.producer = producerState{log: log, current: p}
	f.admission = newAdmission(&o, f.maintenance)
	f.dlq = dlqQueues{limit: o.MaxInFlight, byTopic: map[string]*dlqQueue{}, maintenance: f.maintenance}
	f.lanes = newLaneTable(o.MaxLanes, &f.admission, &f.dlq)
	f.metrics = newMetrics(f, reg)
	f.prober = prober{
		clock: f.clock, mu: &f.mu, opts: &f.opts, producer: &f.producer, lanes: &f.lanes, admission: &f.admission,
		parks: f.metrics.parks, log: laneLog{log: log, limit: newTokenBucket(20, 1)}, spawn: spawn,
	}
	f.history.update(f.metrics, boot())
	spawn(f.maintain)
	return f
}

// Use sets the producer, or replaces a failed one. The old producer must still report its outstanding
// records to Acks.
func (f *Forwarder) Use(p kafkaio.Producer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.producer.current = p
	f.producer.err = nil
	at := f.boot()
	for _, l := range f.lanes.byName {
		if l.state == healthy || l.state == recovering {
			// Treat the target as failing. The probe that follows makes the new producer fetch the topic's metadata.
			f.prober.park(l, &kafkaio.Error{Class: kafkaio.Transient, Err: errReplaced}, at)
			l.nextProbe = at
		}
	}
	f.lanes.wakePorts()
}

// Open returns the Port for a source partition. The port accepts nothing until SetLease is called.
func (f *Forwarder) Open(topic string, partition int32, rules *delay.Rules) *Port {
	return &Port{
		f: f, topic: topic, partition: partition, rules: rules,
		dlqTopic: rules.DeadLetter(topic), ready: make(wakeup, 1), headers: usualHeaders,
		deliveries: deliveryList{metrics: f.metrics},
		lookups:    newTokenBucket(f.opts.MaxLanes, max(float64(f.opts.MaxLanes)/50, 1)),
	}
}

// Close stops the forwarder's goroutines and waits for them. Afterwards ports accept no records, but
// Acks still works. Close is idempotent.
func (f *Forwarder) Close() {
	f.mu.Lock()
	f.producer.closed = true
	f.mu.Unlock()
	f.cancel()
	f.running.Wait()
}

const (
	tick     = time.Second           // interval of lane maintenance
	fastTick = 50 * time.Millisecond // used instead while in-flight capacity is reserved for a port that was told to send
)

// maintain is the maintenance goroutine. It runs until the forwarder is closed.
func (f *Forwarder) maintain(ctx context.Context) {
	timer := time.NewTimer(tick)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.maintenance:
		case <-timer.C:
		}
		wait := f.sweep(f.boot())
		f.sendDeadLetters()
		f.history.update(f.metrics, f.boot())
		timer.Reset(wait)
	}
}

// sweep frees in-flight capacity that was reserved for waiting ports and not used, and periodically drops idle lanes. It returns
// the time until the next sweep.
func (f *Forwarder) sweep(at time.Duration) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	wait := tick
	if f.admission.expireGrants(at) {
		wait = fastTick
	}
	if at >= f.nextSweep {
		f.nextSweep = at + tick
		f.lanes.sweep(at, &f.opts)
	}
	return wait
}
