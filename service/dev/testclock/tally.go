package testclock

import (
	"maps"
	"sync"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/scheduler"
)

// Tally counts the records that the scheduler has delivered, by topic. The zero value is ready, and safe for concurrent use.
type Tally struct {
	mu     sync.Mutex // guards counts
	counts map[string]int
}

func (t *Tally) add(topic string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = map[string]int{}
	}
	t.counts[topic]++
}

func (t *Tally) of(topic string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.counts[topic]
}

// take returns the counts and starts again from zero.
func (t *Tally) take() map[string]int {
	t.mu.Lock()
	defer t.mu.Unlock()
	counts := maps.Clone(t.counts)
	clear(t.counts)
	return counts
}

// Outlet returns the forwarder as a scheduler.Outlet whose deliveries are counted.
func (t *Tally) Outlet(f *forward.Forwarder) scheduler.Outlet { return outlet{f, t} }

type outlet struct {
	forwarder *forward.Forwarder
	tally     *Tally
}

func (o outlet) Open(topic string, partition int32, rules *delay.Rules) scheduler.Port {
	return &port{Port: o.forwarder.Open(topic, partition, rules), tally: o.tally, dlq: rules.DeadLetter(topic), targets: map[uint32]string{}}
}

type port struct {
	*forward.Port

	tally   *Tally
	dlq     string
	targets map[uint32]string // by lane; a lane keeps its number while it has records in flight
}

func (p *port) Send(target string, entries []bucket.Entry) int {
	p.note(target, entries)
	return p.Port.Send(target, entries)
}

func (p *port) SendPart(target string, part delay.Part, entries []bucket.Entry) int {
	p.note(target, entries)
	return p.Port.SendPart(target, part, entries)
}

func (p *port) note(target string, entries []bucket.Entry) {
	for i := range entries {
		p.targets[entries[i].Lane] = target
	}
}

func (p *port) Drain(report func(bucket.Entry, delay.Outcome)) {
	p.Port.Drain(func(e bucket.Entry, o delay.Outcome) {
		switch o {
		case delay.Sent:
			p.tally.add(p.targets[e.Lane])
		case delay.DeadLettered:
			p.tally.add(p.dlq)
		case delay.Returned, delay.AwaitingDLQ, delay.InDoubt:
		}
		report(e, o)
	})
}
