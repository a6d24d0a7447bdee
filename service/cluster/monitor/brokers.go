package monitor

import (
	"context"
	"sync"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/service/cluster/inspect"
)

const (
	probeInterval = 2 * time.Second
	// probeTimeout limits the first request that tests whether a broker answers. It is short because the connection is
	// already open. A second attempt may have to log in to another broker, and gets the longer checkTimeout.
	probeTimeout = 2 * time.Second
	// maxSilence is how long all brokers may be silent before Kafka counts as unreachable. It leaves time
	// to retry a request that has timed out.
	maxSilence = 6 * time.Second
)

// Contact says whether any broker answers.
type Contact struct {
	Lost bool
	Last time.Time // when a broker last answered; zero: never
	Why  string    // the error of the last finished probe; may be empty while a probe hangs
}

// BrokerProbe notices within seconds that no broker answers. The consumer group would take a session timeout
// to notice, and a process without partitions has no fetch that could fail.
type BrokerProbe struct {
	ask     func(context.Context) error
	created time.Time

	mu   sync.Mutex // guards what follows
	last time.Time
	took time.Duration // how long the last answer took; it extends the limits, so that slow brokers are no outage
	err  error
}

// NewBrokerProbe returns a probe that tests the brokers by calling ask. That function must send a
// cheap request that any broker answers from memory.
func NewBrokerProbe(ask func(context.Context) error) *BrokerProbe {
	return &BrokerProbe{ask: ask, created: time.Now()}
}

// Run tests repeatedly whether a broker answers, until ctx ends.
func (p *BrokerProbe) Run(ctx context.Context) {
	for {
		took, err := p.try(ctx, probeTimeout+p.took) // Only this goroutine writes p.took.
		if err != nil {
			took, err = p.try(ctx, checkTimeout)
		}
		if ctx.Err() != nil {
			return
		}
		p.mu.Lock()
		p.err = err
		if err == nil {
			p.last = time.Now()
			p.took = took
		}
		p.mu.Unlock()
		wait.Sleep(ctx, probeInterval)
	}
}

func (p *BrokerProbe) try(ctx context.Context, timeout time.Duration) (took time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began := time.Now()
	err = p.ask(ctx)
	return time.Since(began), err
}

// Contact reports whether the brokers answer. It does not block.
func (p *BrokerProbe) Contact() Contact {
	p.mu.Lock()
	defer p.mu.Unlock()
	silence := min(time.Since(p.last), time.Since(p.created))
	return Contact{Lost: p.err != nil || silence > maxSilence+2*p.took, Last: p.last, Why: inspect.ErrText(p.err)}
}
