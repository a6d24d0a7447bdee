package scheduler

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/internal/kafkaio"
)

// fakeLink is the way to a broker. All targets behind it share its bandwidth.
type fakeLink struct {
	bandwidth float64 // bytes a second
	roundTrip time.Duration
	busyUntil time.Time
}

// transfer returns when the answer to a request arrives.
func (l *fakeLink) transfer(bytes int) time.Duration {
	takes := max(time.Until(l.busyUntil), 0) + time.Duration(float64(bytes)/l.bandwidth*float64(time.Second))
	l.busyUntil = time.Now().Add(takes)
	return takes + l.roundTrip
}

// linkProducer is a kafkaio.Producer that writes over fakeLinks.
type linkProducer struct {
	acks kafkaio.Sink

	mu      sync.Mutex // guards the links, missing and the calls of written
	linkTo  func(target string) *fakeLink
	written func(target string, r *delay.Outgoing)
	missing []string // topics that do not exist
}

func (p *linkProducer) setMissing(targets ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.missing = targets
}

func (p *linkProducer) Resolve(_ context.Context, target string) *kafkaio.Error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.errorOf(target)
}

func (p *linkProducer) errorOf(target string) *kafkaio.Error {
	if !slices.Contains(p.missing, target) {
		return nil
	}
	return &kafkaio.Error{Class: kafkaio.UnknownTopic, Err: errors.New("unknown topic")}
}

func (*linkProducer) ResolvePart(context.Context, string, int32) *kafkaio.Error { return nil }

func (p *linkProducer) Produce(target string, records []delay.Outgoing) {
	p.mu.Lock()
	defer p.mu.Unlock()
	acks := make([]kafkaio.Ack, len(records))
	bytes := 0
	for i := range records {
		acks[i] = kafkaio.Ack{Tag: records[i].Tag, Err: p.errorOf(target)}
		if acks[i].Err == nil {
			bytes += len(records[i].Value)
			p.written(target, &records[i])
		}
	}
	afterFunc(p.linkTo(target).transfer(bytes), func() { p.acks(acks) })
}

// forwarderOutlet is the real forwarder as an Outlet.
type forwarderOutlet struct{ *forward.Forwarder }

func (o forwarderOutlet) Open(topic string, partition int32, rules *delay.Rules) Port {
	return o.Forwarder.Open(topic, partition, rules)
}

func (*linkProducer) Throttled(string) bool { return false }
