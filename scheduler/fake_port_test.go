package scheduler

import (
	"slices"
	"sync"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// sent is a record that was delivered.
type sent struct {
	offset, due int64
	target      string
	at          time.Time // when the port took it
	message     delay.Message
	port        *fakePort
}

// fakeOut is an Outlet that stands for all targets. It acknowledges records after a configurable delay.
type fakeOut struct {
	clock     *fakeClock
	mu        sync.Mutex
	ack       time.Duration
	slow      map[string]time.Duration
	refuse    map[string]bool // targets that accept no records, like a parked lane
	bounce    map[string]int  // how many records each target returns unsent
	silent    bool            // never acknowledges
	rejecting map[string]bool // targets that reject every record permanently
	// ordered makes ports accept no records until those returned unsent are drained, as the real port does.
	ordered bool
	// isolated lists the failing partitions of otherwise healthy targets.
	isolated    map[string][]delay.Part
	partitioner delay.Partitioner
	// arrive, if set, is called under the lock for each delivered record.
	arrive func(target string, e bucket.Entry)
	sent   []sent
	// expected records the calls of Expect.
	expected []sent
	ports    []*fakePort
	opening  func() // if set, called before a port is opened
	// batchSize, if above 0, makes the next ports collect records for transactions, up to that many.
	batchSize int
	// capacity, if above 0, is how many records of one lane may be in flight.
	capacity int
	// stoppedWaiting has the target of each call of StopWaiting.
	stoppedWaiting []string
}

func newFakeOut(c *fakeClock) *fakeOut {
	return &fakeOut{clock: c, slow: map[string]time.Duration{}, refuse: map[string]bool{}, bounce: map[string]int{}, rejecting: map[string]bool{}}
}

// Open implements Outlet.
func (o *fakeOut) Open(topic string, partition int32, _ *delay.Rules) Port {
	if o.opening != nil {
		o.opening()
	}
	p := &fakePort{topic: topic, partition: partition, out: o, ready: make(chan struct{}, 1), flying: map[int64]bucket.Entry{}, sentAt: map[int64]int64{}, opened: o.clock.wall()}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ports = append(o.ports, p)
	p.room = o.batchSize
	return p
}

func (o *fakeOut) all() []sent {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.sent)
}

func (o *fakeOut) offsets() []int64 {
	var out []int64
	for _, s := range o.all() {
		out = append(out, s.offset)
	}
	return out
}

func (o *fakeOut) set(f func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	f()
}

type fakePort struct {
	out    *fakeOut
	ready  chan struct{}
	mu     sync.Mutex
	flying map[int64]bucket.Entry
	sentAt map[int64]int64 // by offset, in epoch ms; only the loop uses it
	ended  []result
	lease  time.Duration
	shut   bool // true between Withdraw and Resume

	topic     string
	partition int32
	opened    time.Time

	returning int // returned records that are not drained

	// The fields below are used only when the port collects records for transactions.
	room    int
	waiting []batched
	listed  int // number of waiting records that the last call of Batch returned
	full    bool
}

type result struct {
	e bucket.Entry
	o delay.Outcome
}

func (p *fakePort) Send(target string, entries []bucket.Entry) int {
	refused := entries[0].Message.Refused()
	if end := slices.IndexFunc(entries, func(e bucket.Entry) bool { return e.Message.Refused() != refused }); end > 0 {
		if n := p.Send(target, entries[:end]); n < end {
			return n
		}
		return end + p.Send(target, entries[end:])
	}
	switch {
	case !refused:
		return p.take(target, entries, delay.Sent)
	case p.out.isRefusing("dlq"): // Like the real port, report AwaitingDLQ while the DLQ is down.
		return p.take("condemned", entries, delay.AwaitingDLQ)
	}
	return p.SendDeadLetters(entries)
}

func (o *fakeOut) isRefusing(target string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.refuse[target]
}

// EachInFlight implements Port.
func (p *fakePort) EachInFlight(report func(int64)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for at := range p.flying {
		report(at)
	}
	for _, r := range p.ended {
		report(r.e.Offset)
	}
}

// EachSendTime implements Port.
func (p *fakePort) EachSendTime(report func(int64)) {
	for _, at := range p.sentAt {
		report(at)
	}
}

// Parked implements Port. The fake tells that a target refuses records only when it is offered some.
func (*fakePort) Parked(string) bool { return false }

// StopWaiting implements Port.
func (p *fakePort) StopWaiting(target string) {
	p.out.set(func() { p.out.stoppedWaiting = append(p.out.stoppedWaiting, target) })
}

// Apart implements Port.
func (p *fakePort) Apart(target string) []delay.Part {
	p.out.mu.Lock()
	defer p.out.mu.Unlock()
	return p.out.isolated[target]
}

// SendPart implements Port.
func (p *fakePort) SendPart(target string, part delay.Part, entries []bucket.Entry) int {
	if slices.Contains(p.Apart(target), part) {
		return 0
	}
	for _, e := range entries {
		if !e.Message.Place(p.out.partitioner, target).In(part, e.Message.Key()) {
			panic("a record of another partition")
		}
	}
	return p.Send(target, entries)
}

func (p *fakePort) SendDeadLetters(entries []bucket.Entry) int {
	return p.take("dlq", entries, delay.DeadLettered)
}

func (p *fakePort) take(target string, entries []bucket.Entry, o delay.Outcome) int {
	p.out.mu.Lock()
	defer p.out.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.shut || p.out.refuse[target] || p.out.clock.boot() >= p.lease {
		return 0
	}
	entries = p.withinCapacity(entries)
	if len(entries) == 0 {
		return 0
	}
	if p.room > 0 && o != delay.AwaitingDLQ {
		return p.keep(target, entries, o)
	}
	wait := p.out.ack
	if d, ok := p.out.slow[target]; ok {
		wait = d
	}
	entries = slices.Clone(entries)
	outcome := o
	if p.out.rejecting[target] {
		target, outcome = "dlq", delay.DeadLettered
	}
	switch {
	case p.out.bounce[target] > 0:
		p.out.bounce[target]--
		outcome = delay.Returned
		p.returning += len(entries)
	case p.out.ordered && p.returning > 0:
		return 0
	case p.out.refuse[target]: // dead letters of rejected records, while the DLQ is unavailable
		outcome = delay.AwaitingDLQ
	case outcome == delay.AwaitingDLQ:
	default:
		for _, e := range entries {
			p.delivered(target, e, p.out.clock.wall())
		}
	}
	for _, e := range entries {
		p.flying[e.Offset] = e
		if outcome == delay.Sent {
			p.sentAt[e.Offset] = p.out.clock.wall().UnixMilli()
		}
	}
	if !p.out.silent {
		flying := p.flying
		afterFunc(wait, func() { p.end(flying, entries, outcome) })
	}
	return len(entries)
}

// withinCapacity returns the first entries that may be in flight. The caller holds both locks.
func (p *fakePort) withinCapacity(entries []bucket.Entry) []bucket.Entry {
	free := p.out.capacity
	if free == 0 {
		return entries
	}
	for _, e := range p.flying {
		if e.Lane == entries[0].Lane {
			free--
		}
	}
	p.full = p.full || len(entries) >= free
	return entries[:min(len(entries), free)]
}

// afterFunc is time.AfterFunc, but arms no timer with zero, which can crash the race detector (see wait.Reset).
func afterFunc(d time.Duration, f func()) {
	if d <= 0 {
		go f()
		return
	}
	time.AfterFunc(d, f)
}

// delivered is called under the lock of out.
func (p *fakePort) delivered(target string, e bucket.Entry, at time.Time) {
	p.out.sent = append(p.out.sent, sent{e.Offset, e.Due, target, at, slices.Clone(e.Message), p})
	if p.out.arrive != nil {
		p.out.arrive(target, e)
	}
}

// end reports the outcome o for each entry that is still in flight.
func (p *fakePort) end(flying map[int64]bucket.Entry, entries []bucket.Entry, o delay.Outcome) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range entries {
		if _, ok := flying[e.Offset]; ok {
			delete(flying, e.Offset)
			p.ended = append(p.ended, result{e, o})
		}
	}
	p.signal()
}

// Expect implements Port.
func (p *fakePort) Expect(target string) {
	p.out.set(func() { p.out.expected = append(p.out.expected, sent{target: target, at: p.out.clock.wall()}) })
}

func (p *fakePort) signal() {
	select {
	case p.ready <- struct{}{}:
	default:
	}
}

func (p *fakePort) Drain(f func(bucket.Entry, delay.Outcome)) {
	p.mu.Lock()
	ended := p.ended
	p.ended = nil
	for _, r := range ended {
		if r.o == delay.Returned {
			p.returning--
		}
	}
	p.mu.Unlock()
	for _, r := range ended {
		delete(p.sentAt, r.e.Offset)
		f(r.e, r.o)
	}
}

func (p *fakePort) Ready() <-chan struct{} { return p.ready }

func (p *fakePort) InFlight() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.flying) + len(p.ended)
}

func (p *fakePort) Held() int { return 0 }

func (p *fakePort) SetLease(until time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lease = until
}

func (p *fakePort) Withdraw() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.shut = true
	p.returnWaiting(func(batched) bool { return true })
}

func (p *fakePort) Resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.shut = false
}

func (p *fakePort) Abandon() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range p.flying {
		p.ended = append(p.ended, result{e, delay.InDoubt})
	}
	clear(p.flying)
	p.waiting, p.listed, p.full = nil, 0, false
	p.flying = map[int64]bucket.Entry{} // The same offsets may be sent again before the old answers come.
}

func (p *fakePort) Close() {}
