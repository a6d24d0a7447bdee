package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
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

// producerState holds the current Producer, and whether it can be used. Forwarder.mu protects it.
type producerState struct {
	log     *zap.Logger
	current kafkaio.Producer // nil until Forwarder.Use
	err     *kafkaio.Error   // the fatal error, if the producer has failed
	closed  bool             // the forwarder is closed
}

// fail records a fatal producer error, which stops all sending.
func (s *producerState) fail(err *kafkaio.Error) {
	if s.err == nil {
		s.log.Error("fatal producer error", zap.Error(err.Err))
	}
	s.err = err
}

func (s *producerState) usable() bool {
	return s.current != nil && s.err == nil && !s.closed
}

func succeeded(a *kafkaio.Ack) bool { return a.Err == nil && !a.Uncertain }

// Ack is the result of producing one record, as the sink of produce.New gets it. Tag is the record's. A nil Err means that all
// in-sync replicas have the record. Otherwise it was certainly not written, unless Uncertain is set.
type Ack = kafkaio.Ack

// Error says why a record was not written.
type Error = kafkaio.Error

// Acks processes the producer's acknowledgements and errors. It is the producer's Sink.
func (f *Forwarder) Acks(acks []kafkaio.Ack) {
	at := f.boot()
	now := f.now().UnixMilli()
	done := make([]success, 0, 8)
	var bad []kafkaio.Ack
	for len(acks) > 0 {
		if !succeeded(&acks[0]) {
			bad = append(bad, acks[0])
			acks = acks[1:]
			continue
		}
		n := successRun(acks)
		done = append(done, f.acknowledged(acks[:n], now))
		acks = acks[n:]
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, d := range done {
		if d.n == 0 {
			continue
		}
		f.admission.release(d.lane, d.second, d.n, d.bytes)
		f.prober.writeSucceeded(d.lane, d.epoch, at)
	}
	for _, a := range bad {
		f.rejected(a, at)
	}
	f.admission.serveAll(at)
}

// success sums up consecutive acknowledged records of one lane, so that the lane is updated once for all of them.
type success struct {
	lane   *sharedLane
	second int32 // when the records were passed to the producer, in whole seconds of boot time
	n      int
	bytes  int64
	epoch  uint32 // the lane's count of outages when the records were sent; the highest, if they differ
}

// successRun returns how many acks at the start of the slice are successful and can be handled as a group. The
// records of a group have the same port and lane, and were sent in the same second.
func successRun(acks []kafkaio.Ack) int {
	s := acks[0].Tag.(*delivery)
	n := 1
	for n < len(acks) && succeeded(&acks[n]) {
		if !s.sentWith(acks[n].Tag.(*delivery)) {
			break
		}
		n++
	}
	return n
}

// acknowledged marks records as sent or dead-lettered in their port. All must have the same port and lane, and
// must have been sent in the same second.
func (f *Forwarder) acknowledged(acks []kafkaio.Ack, now int64) success {
	head := acks[0].Tag.(*delivery)
	p := head.port
	got := success{lane: head.lane, second: head.second}
	forwarded := 0
	p.mu.Lock()
	p.deliveries.results = slices.Grow(p.deliveries.results, len(acks))
	for i := range acks {
		s := acks[i].Tag.(*delivery)
		if s.state.hasAck() {
			continue
		}
		s.state = s.state.afterAck()
		if acks[i].Released {
			s.space.release()
		}
		s.space = nil
		got.n++
		got.bytes += s.bytes
		got.epoch = max(got.epoch, s.epoch)
		o := delay.Sent
		if s.refusal != nil {
			o = delay.DeadLettered
			f.metrics.deadLetter(s.refusal.Reason)
		} else {
			forwarded++
			f.metrics.late(now - s.entry.Due)
		}
		if !s.state.hasOutcome() {
			p.deliveries.end(s, o)
		}
	}
	p.mu.Unlock()
	if meter := head.lane.meter; meter != nil && forwarded > 0 {
		meter.End(forwarded, true)
	}
	p.ready.signal()
	f.metrics.forwarded.Add(float64(forwarded))
	return got
}

// rejected handles a produce error or an uncertain result. Called with mu held.
func (f *Forwarder) rejected(a kafkaio.Ack, at time.Duration) {
	s := a.Tag.(*delivery)
	l := s.lane
	s.port.mu.Lock()
	before := s.state
	s.state = before.afterAck()
	s.space = nil
	s.port.mu.Unlock()
	if before.hasAck() {
		return
	}
	f.admission.release(l, s.second, 1, s.bytes)
	s.endMetering(true)
	current := s.epoch == l.epoch.Load()
	if current && l.state == recovering {
		l.trials--
	}
	if s.txnTrial && a.Uncertain { // A transaction that only tests the target is never committed, so its record was not delivered.
		a = kafkaio.Ack{Tag: s, Err: cmp.Or(a.Err, errProbeUnanswered)}
	}
	aborted := a.Err != nil && a.Err.Class == kafkaio.Aborted
	if a.Err != nil && !aborted {
		l.noteError(a.Err, at)
	}
	h := handlingOf(a, s)
	if h.producerFailed {
		f.producer.fail(a.Err)
	}
	// Stop the lane before handing the record back to its source partition, which could otherwise resend it at once.
	if h.targetFailed && current {
		f.prober.parkFor(s, a.Err, at)
	}
	if h.action == requeueSlowly {
		l.stuckAt = at
		l.stuckErr = a.Err
	}
	if !before.hasOutcome() {
		f.apply(h, s, a.Err, at)
	}
	targetHealthy := !aborted && h.concernsOnlyRecord()
	switch {
	case s.txnTrial:
		f.prober.trialAnswered(s, a.Err, at)
	case current && targetHealthy:
		f.prober.writeSucceeded(l, s.epoch, at)
	}
}

// apply carries out the action that was chosen for a record after a produce error. It hands the record back to
// its port, or queues a dead letter. Called with mu held.
func (f *Forwarder) apply(h handling, s *delivery, err *kafkaio.Error, at time.Duration) {
	p := s.port
	switch h.action {
	case returnRecord:
		p.end(s, delay.Returned)
	case reportInDoubt:
		p.end(s, delay.InDoubt)
	case deadLetter:
		f.queueDeadLetter(s, recordRefusal(h.reason, s, err), 0)
	case requeue:
		f.queueDeadLetter(s, s.refusal, 0)
	case sendPointer:
		s.pointer = true
		f.queueDeadLetter(s, pointerRefusal(s, err), 0)
	case requeueSlowly:
		f.queueDeadLetter(s, s.refusal, at+f.opts.ProbeMax)
	}
}

var (
	errReplaced        = errors.New("the producer was replaced")
	errProbeUnanswered = &kafkaio.Error{Class: kafkaio.Transient, Err: errors.New("no answer to a trial record")}
)

// action is what happens to a record after a produce error.
type action uint8

const (
	// returnRecord: the record was not written, and its source partition sends it again later.
	returnRecord action = iota
	// reportInDoubt: the record may have been written.
	reportInDoubt
	// deadLetter: the target will never accept the record, so it goes to the dead-letter topic.
	deadLetter
	// requeue: the dead-letter topic failed, so the record is queued for it again.
	requeue
	// sendPointer: the record is too large for the dead-letter topic, so only its location is sent there.
	sendPointer
	// requeueSlowly: the dead-letter topic permanently rejects the dead letter, so it is retried every ProbeMax.
	requeueSlowly
)

// handling is what happens to a record, its lane and the producer after a failed or uncertain Ack.
type handling struct {
	action         action
	targetFailed   bool         // the lane is parked
	producerFailed bool         // all sending stops
	reason         delay.Reason // the reason, if action is deadLetter
}

// concernsOnlyRecord reports whether the error is known to lie neither with the target nor with the producer.
func (h handling) concernsOnlyRecord() bool {
	return !h.targetFailed && !h.producerFailed && h.action != reportInDoubt
}

// handlingOf decides what happens to a record, and to its lane, after a failed or uncertain Ack.
func handlingOf(a kafkaio.Ack, s *delivery) handling {
	switch {
	case a.Uncertain:
		// The record may have been written. A resend could duplicate it, and a dead letter could report a delivered
		// record as failed, so leave the decision to the source partition.
		h := handling{action: reportInDoubt}
		if a.Err != nil {
			h.targetFailed = a.Err.Class != kafkaio.Aborted
			h.producerFailed = a.Err.Class == kafkaio.Fatal
		}
		return h
	case a.Err.Class == kafkaio.Fatal:
		// The producer has failed, not the target. The application replaces the producer or exits.
		return handling{action: retryAction(s), producerFailed: true}
	case a.Err.Class == kafkaio.Aborted:
		return handling{action: retryAction(s)}
	case a.Err.Class == kafkaio.TooLarge, a.Err.Class == kafkaio.Rejected:
		// The target is healthy and will always reject this record, so other records must not wait for it.
		return permanentHandling(a.Err.Class, s)
	case a.Err.Class == kafkaio.UnknownTopic, a.Err.Class == kafkaio.NotAuthorized:
		// Retry, because the topic may still be created or authorised. The retries end if it still fails after
		// Options.GiveUpAfter.
		return handling{action: retryAction(s), targetFailed: true}
	}
	// Transient, or a class added later: the record was not written, and can be retried.
	return handling{action: retryAction(s), targetFailed: true}
}

// retryAction returns how to retry a record that was not written. A queued dead letter is queued again: if it
// were handed back, its source partition would send it to the target that already rejected it.
func retryAction(s *delivery) action {
	if s.queued {
		return requeue
	}
	return returnRecord
}

// permanentHandling decides what happens to a record after an error that every further attempt would get too.
func permanentHandling(c kafkaio.Class, s *delivery) handling {
	switch {
	case s.refusal == nil && c == kafkaio.TooLarge:
		return handling{action: deadLetter, reason: delay.ReasonRecordTooLarge}
	case s.refusal == nil:
		return handling{action: deadLetter, reason: delay.ReasonTargetRefused}
	case c == kafkaio.TooLarge && !s.pointer:
		return handling{action: sendPointer}
	}
	// The dead-letter topic is misconfigured: it is compacted, validates records or has a tiny size limit. Keep retrying until
	// an operator fixes that. Do not try without the payload, because only a size error justifies dropping it.
	return handling{action: requeueSlowly}
}

// refusalOf reports whether an error class means that the target itself is missing, forbidden or
// invalid, and returns the dead-letter reason for its records.
func refusalOf(c kafkaio.Class) (delay.Reason, bool) {
	switch c {
	case kafkaio.UnknownTopic:
		return delay.ReasonUnknownTopic, true
	case kafkaio.NotAuthorized:
		return delay.ReasonNotAuthorized, true
	case kafkaio.Rejected:
		return delay.ReasonTargetRefused, true
	case kafkaio.Transient, kafkaio.TooLarge, kafkaio.Fatal, kafkaio.Aborted:
	}
	return "", false
}

func recordRefusal(reason delay.Reason, s *delivery, err *kafkaio.Error) *delay.Refusal {
	return &delay.Refusal{Reason: reason, Detail: fmt.Sprintf(
		"target-topic %q: %v (a record of %d bytes)", s.lane.target, err.Err, len(s.entry.Message))}
}

// pointerRefusal returns the reason for a dead letter that is sent without its payload: the original reason,
// plus the error that the record was too large for the DLQ.
func pointerRefusal(s *delivery, err *kafkaio.Error) *delay.Refusal {
	r := *s.refusal
	r.Detail = fmt.Sprintf("%s; the dead-letter topic answered: %v", r.Detail, err.Err)
	return &r
}

// queueDeadLetter queues a record for its port's dead-letter topic. Called with mu held.
func (f *Forwarder) queueDeadLetter(s *delivery, refusal *delay.Refusal, notBefore time.Duration) {
	f.dlq.add(s, refusal, notBefore, f.lanes.parked(s.port.dlqTopic))
}

// sendDeadLetters produces the queued dead letters that may be sent now. Only the maintenance goroutine calls it.
func (f *Forwarder) sendDeadLetters() {
	f.dlqSending.Lock()
	defer f.dlqSending.Unlock()
	for _, topic := range f.waitingTopics() {
		for f.sendDeadLetterChunk(topic) {
		}
	}
}

func (f *Forwarder) waitingTopics() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	topics := make([]string, 0, len(f.dlq.byTopic))
	for t := range f.dlq.byTopic {
		topics = append(topics, t)
	}
	return topics
}

// sendDeadLetterChunk produces up to 512 of a topic's queued dead letters, and reports whether there may be more.
func (f *Forwarder) sendDeadLetterChunk(topic string) bool {
	records, r := f.reserveQueued(topic, f.boot())
	if len(records) == 0 {
		return false
	}
	defer r.submitting.Add(-1)
	b := builder{now: f.now().UnixMilli()}
	for _, s := range records {
		b.add(s)
	}
	if !r.batched() {
		r.producer.Produce(topic, b.out)
		return true
	}
	for i, s := range records {
		s.port.addToBatch(b.out[i : i+1])
	}
	return true
}

// reserveQueued reserves in-flight capacity for a topic's queued dead letters, and dequeues those that fit. The caller must hold
// f.dlqSending until it has produced them, so that a concurrent Port.Withdraw waits for that.
func (f *Forwarder) reserveQueued(topic string, at time.Duration) ([]*delivery, reservation) {
	f.mu.Lock()
	defer f.mu.Unlock()
	records, sizes := f.dlq.sendable(topic, at)
	if len(records) == 0 {
		return nil, reservation{}
	}
	l := f.lane(topic, nil, at)
	if l == nil {
		return nil, reservation{} // The dead-letter topic cannot get a lane now; the maintenance goroutine retries later.
	}
	l.isDLQ = true
	r := f.reserveIn(l, nil, sizes, at)
	records = records[:r.n]
	for i, s := range records {
		r.assign(s, sizes[i])
		if r.batched() {
			l.batched.add(s.port, s.bytes)
		}
	}
	f.dlq.remove(topic, records)
	if r.batched() {
		f.admission.serve(l, at)
	}
	return records, r
}

// answerLife is how long the brokers' answer that a target is missing or forbidden stays valid. After that, the brokers are asked
// again before any record is dead-lettered. It therefore also limits how often waiting records trigger that request.
const answerLife = time.Second

// UsePauses sets the function that reports whether an operator has paused a target. A pause resets the
// target's Options.GiveUpAfter timer, so records for a missing target are not dead-lettered while it is
// paused. The function must not block.
func (f *Forwarder) UsePauses(paused func(target string) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lanes.paused = paused
}

// noteRefusal tracks how long a target has been missing or forbidden. After Options.GiveUpAfter, its records are
// dead-lettered, unless Options.WaitsFor exempts it. A successful write resets the timer. A successful metadata probe does
// not, because a topic may be visible and still deny writes.
func (pr *prober) noteRefusal(l *sharedLane, err *kafkaio.Error, at time.Duration) {
	reason, refuses := refusalOf(err.Class)
	if !refuses || pr.lanes.paused(l.target) {
		return
	}
	r := &l.refused
	over := r.probeOKAt != notYet && at-r.probeOKAt > pr.opts.GiveUpAfter
	if !r.ongoing() || over {
		*r = noRefusals()
		r.firstAt = at
	}
	r.lastAt = at
	r.probeOKAt = notYet
	lasted := at - r.firstAt
	// An invalid topic name never becomes valid, so its records are dead-lettered without waiting for GiveUpAfter.
	waits := lasted < pr.opts.GiveUpAfter || pr.opts.WaitsFor(l.target)
	if waits && err.Class != kafkaio.Rejected {
		return
	}
	first := r.reason == nil
	r.reason = &delay.Refusal{Reason: reason, Detail: fmt.Sprintf(
		"target-topic %q: %v; refused since %s, given up after %v",
		l.target, err.Err, pr.wall(r.firstAt).UTC().Format(time.RFC3339), lasted.Round(time.Millisecond))}
	if first && !l.isDLQ {
		pr.log.write(at, "giving up on target: its records go to the dead-letter topic", l, err)
	}
	l.waiting.flush(pr.admission.wake)
}

// mayGiveUp reports whether a lane's records may be dead-lettered now, because their target has long been missing or forbidden.
// If the brokers last confirmed that more than answerLife ago, it returns false and triggers a new probe at once. The probe's
// result wakes the waiting ports.
func (pr *prober) mayGiveUp(l *sharedLane, at time.Duration) bool {
	if !l.givenUp() {
		return false
	}
	if pr.opts.WaitsFor(l.target) && l.err.Class != kafkaio.Rejected { // It became exempt after it was given up.
		l.refused.reason = nil
		l.refused.diverted = false
		return false
	}
	if at-l.refused.lastAt <= answerLife {
		return true
	}
	if !l.probing && pr.lanes.lookups.take(at) {
		l.probing = true
		l.nextProbe = at
		l.hurry.signal()
	}
	return false
}
