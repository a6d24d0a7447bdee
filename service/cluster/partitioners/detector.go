// Package partitioners implements forward.partitioner: auto. It samples targets, and package placement chooses their partitioners.
// A Detector owns the choices of one process. They are stored nowhere, because the targets show them.
package partitioners

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/lookup"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/service/cluster/placement"
	"delay-scheduler/service/cluster/setup"
)

const (
	// A target in use is sampled every resampleEvery. Without a proof, the interval begins at firstResample and doubles, because a
	// new topic's producers soon give one.
	firstResample, resampleEvery = time.Second, 10 * time.Minute
	// sampleTimeout leaves time for a second attempt while records wait.
	sampleTimeout = 3 * time.Second
	// samplers is how many samples run at once. A slow one then delays no other, and each holds one fetch response.
	samplers = 2
	// maxTargets bounds the memory, since producers can invent any number of names. To forget a target costs only a sample.
	maxTargets = 10_000
)

// Detector chooses the partitioner of each target in use. It is safe for concurrent use.
type Detector struct {
	sampler Sampler
	sources *setup.Sources
	log     *zap.Logger
	wake    chan struct{}
	stop    context.CancelFunc
	closed  <-chan struct{}
	wg      sync.WaitGroup

	mu      sync.Mutex // guards the fields below and those of the targets
	targets map[string]*target
	queue   []string // the targets whose sample has not begun
}

type target struct {
	partitioner delay.Partitioner
	fixed       bool          // see KeepsMurmur2
	used        time.Time     // when it was last asked for
	waitUntil   time.Time     // until when records wait for a sample; zero once there is one
	sampling    chan struct{} // closed when the queued or running sample ends; nil if there is none
	next        time.Time     // when the next sample is due
	interval    time.Duration
}

func (t *target) sampled(now time.Time) bool { return !now.Before(t.waitUntil) }
func (t *target) inUse(now time.Time) bool   { return now.Sub(t.used) <= resampleEvery }

// NewDetector returns a detector, which the caller must close.
func NewDetector(sampler Sampler, sources *setup.Sources, log *zap.Logger) *Detector {
	ctx, stop := context.WithCancel(context.Background())
	d := &Detector{
		sampler: sampler, sources: sources, log: log, wake: make(chan struct{}, 1), stop: stop, closed: ctx.Done(), targets: map[string]*target{},
	}
	for range samplers {
		d.wg.Go(func() { d.run(ctx) })
	}
	return d
}

// Close ends the samples.
func (d *Detector) Close() {
	d.stop()
	d.wg.Wait()
}

// Detect returns a target's partitioner without blocking. If the target was not in use, sampled is false until it has a new sample,
// but for at most lookup.TrustedWait.
func (d *Detector) Detect(name string) (_ delay.Partitioner, sampled bool) {
	now := time.Now()
	t := d.use(name, now)
	return t.partitioner, t.sampled(now)
}

// Await is like Detect, but waits for a sample that is due, or until ctx ends.
func (d *Detector) Await(ctx context.Context, name string) (delay.Partitioner, error) {
	for {
		now := time.Now()
		t := d.use(name, now)
		var retry <-chan time.Time
		switch {
		case t.sampling == nil && t.sampled(now):
			return t.partitioner, nil
		case t.sampling == nil:
			retry = time.After(min(t.next.Sub(now), t.waitUntil.Sub(now)))
		}
		select {
		case <-t.sampling:
		case <-retry:
		case <-d.closed:
			return 0, context.Canceled
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
}

// Choices returns the name of the partitioner of each sampled target in use.
func (d *Detector) Choices() map[string]string {
	now := time.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	choices := map[string]string{}
	for name, t := range d.targets {
		if !t.fixed && t.inUse(now) && t.sampled(now) {
			choices[name] = placement.Name(t.partitioner)
		}
	}
	return choices
}

// use returns a copy of a target's state, after queueing its sample if that is due.
func (d *Detector) use(name string, now time.Time) target {
	d.mu.Lock()
	defer d.mu.Unlock()
	t := d.targets[name]
	if t == nil {
		if !d.makeRoom() {
			return target{}
		}
		t = &target{fixed: KeepsMurmur2(d.sources, name)}
		d.targets[name] = t
	}
	if t.fixed {
		return *t
	}
	if !t.inUse(now) { // Other members may have switched meanwhile.
		t.waitUntil = now.Add(lookup.TrustedWait)
		t.next = now
	}
	t.used = now
	if t.sampling == nil && !now.Before(t.next) {
		t.sampling = make(chan struct{})
		d.queue = append(d.queue, name)
		wait.Signal(d.wake)
	}
	return *t
}

// makeRoom forgets any one target if there are too many. It fails if all are being sampled.
func (d *Detector) makeRoom() bool {
	if len(d.targets) < maxTargets {
		return true
	}
	for name, t := range d.targets {
		if t.sampling == nil {
			delete(d.targets, name)
			return true
		}
	}
	return false
}

func (d *Detector) run(ctx context.Context) {
	for {
		select {
		case <-d.wake:
			d.sample(ctx, d.take())
		case <-ctx.Done():
			return
		}
	}
}

func (d *Detector) take() (names []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	names = slices.Clone(d.queue[:min(len(d.queue), Together)])
	d.queue = slices.Delete(d.queue, 0, len(names))
	if len(d.queue) > 0 {
		wait.Signal(d.wake)
	}
	return names
}

func (d *Detector) sample(ctx context.Context, names []string) {
	limited, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	results := Sample(limited, d.sampler, names)
	if ctx.Err() != nil {
		return
	}
	var failures []error
	for name, r := range results {
		d.apply(name, r)
		if r.Temporary() {
			failures = append(failures, r.Err)
		}
	}
	if len(failures) > 0 {
		d.log.Info("targets cannot be sampled for their partitioner; trying again later", zap.Int("targets", len(failures)), zap.Error(failures[0]))
	}
}

// apply chooses a target's partitioner, and plans its next sample.
func (d *Detector) apply(name string, r *Result) {
	d.mu.Lock()
	t := d.targets[name]
	was := t.partitioner
	d.mu.Unlock()
	choice := r.Choose(was)
	if choice.Partitioner != was {
		d.log.Info("chose a target's partitioner", zap.String("target", name),
			zap.String("partitioner", placement.Name(choice.Partitioner)), zap.String("because", choice.Because))
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	t.partitioner = choice.Partitioner
	if !r.Temporary() {
		t.waitUntil = time.Time{}
	}
	t.interval = min(max(2*t.interval, firstResample), resampleEvery)
	if settled := choice.Others.Proved && choice.Others.Partitioner == choice.Partitioner; settled && r.Err == nil {
		t.interval = resampleEvery
	}
	t.next = time.Now().Add(t.interval)
	close(t.sampling)
	t.sampling = nil
}
