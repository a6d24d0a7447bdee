package produce

import (
	"fmt"
	"slices"
	"time"

	"delay-scheduler/forward"
)

// stalledAfter is the age of a batch that shows a problem at a broker that does not throttle. It is
// below the 10 s after which the forwarder reports a target, so a quota does not hide that problem.
const stalledAfter = 5 * time.Second

// Troubles implements kafka.Producer.Troubles.
func (p *Producer) Troubles() []forward.Trouble { return p.loop.throttling.Troubles(time.Now()) }

// Throttled implements kafka.Producer.Throttled.
func (p *Producer) Throttled(topic string) bool {
	topics := p.loop.throttledTopics.Load()
	return topics != nil && (*topics)[topic]
}

// publishThrottled finds the topics whose records wait only because of a quota.
func (l *eventLoop) publishThrottled(now time.Time) {
	if !l.anyThrottled(now) {
		l.throttledTopics.Store(nil)
		return
	}
	throttled := func(p *partitionState) bool {
		return p.node != nil && p.failure.since.IsZero() && l.throttling.Reported(p.node.addr, now)
	}
	stalled := func(p *partitionState) bool {
		return p.busy() && now.Sub(p.oldest().first) >= stalledAfter && !throttled(p)
	}
	topics := map[string]bool{}
	for name, t := range l.topics {
		topics[name] = slices.ContainsFunc(t.parts, throttled) && !slices.ContainsFunc(t.parts, stalled)
	}
	l.throttledTopics.Store(&topics)
}

func (l *eventLoop) anyThrottled(now time.Time) bool { return len(l.throttling.Troubles(now)) > 0 }

// withQuota adds the quota to the error of a timeout that it may have caused.
func (l *eventLoop) withQuota(err error, now time.Time) error {
	if l.anyThrottled(now) {
		return fmt.Errorf("%w; %s", err, l.throttling.Explanation())
	}
	return err
}

// awaitGoroutines follows the end of the loop. sarama may be sleeping through a throttle before a
// write, and cannot be woken. That can take minutes, so such a goroutine is left to end by itself;
// its socket is closed.
func (l *eventLoop) awaitGoroutines() {
	if !l.anyThrottled(time.Now()) {
		l.wg.Wait()
		return
	}
	ended := make(chan struct{})
	go func() {
		l.wg.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(shutdownTimeout):
	}
}
