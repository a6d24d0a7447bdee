package produce

import (
	"slices"
	"time"

	"delay-scheduler/internal/kafkaio"
)

// stalledAfter is how long a batch may go unacknowledged, without a quota to explain it, before it counts as stuck.
// A topic with a stuck batch is not reported as throttled, so that one broker's quota does not hide another broker's failure.
// Keep the value below the 10 s after which the forwarder reports a topic as failing.
const stalledAfter = 5 * time.Second

// Troubles lists the brokers that throttle the producer because of a quota.
func (p *Producer) Troubles() []kafkaio.Trouble { return p.loop.throttling.Troubles(time.Now()) }

// Throttled reports whether a quota is the only reason why a topic's records are unacknowledged.
func (p *Producer) Throttled(topic string) bool {
	topics := p.loop.topics.throttled.Load()
	return topics != nil && (*topics)[topic]
}

// publishThrottled tells Producer.Throttled which topics have records that wait only because of a quota.
func (tt *topicTable) publishThrottled(now time.Time) {
	if !tt.anyThrottled(now) {
		tt.throttled.Store(nil)
		return
	}
	throttled := func(p *partitionState) bool {
		return p.node != nil && p.failure.since.IsZero() && tt.throttling.Reported(p.node.addr, now)
	}
	stalled := func(p *partitionState) bool {
		return p.busy() && now.Sub(p.oldest().first) >= stalledAfter && !throttled(p)
	}
	topics := map[string]bool{}
	for name, t := range tt.byName {
		topics[name] = slices.ContainsFunc(t.parts, throttled) && !slices.ContainsFunc(t.parts, stalled)
	}
	tt.throttled.Store(&topics)
}
