package produce

import (
	"slices"
	"time"
)

const (
	// slowConnections limits the extra connections to one broker that are reserved for slow partitions. If there are more slow
	// partitions than that, they take turns.
	slowConnections = 8
	// connIdle is how long an unused connection stays open. Brokers close idle connections after ten minutes. Closing ours earlier
	// avoids sending a request just as the broker closes the connection, which would force a resend.
	connIdle = 4 * time.Minute
	slowIdle = 30 * time.Second
)

type node struct {
	id   int32
	addr string

	fast    *conn   // the main connection, shared by all partitions that are not slow; may be nil
	slow    []*conn // connections reserved for slow partitions; each carries one request at a time
	retired []*conn // connections with an overdue response; they get no new requests

	ready     []*partitionState // partitions with a batch to send on the main connection
	slowReady []*partitionState // slow partitions with a batch to send on a reserved connection

	lingerUntil time.Time // when waiting batches are sent even if the connection is busy
	lingering   bool      // the next request is delayed to collect records, until lingerUntil or a response

	dialFailed int // consecutive failed dials
	dialErr    error
	// unreachable means that the last dial to this broker failed. It is set only under exactly-once delivery (Pool), where a
	// partition is added to a transaction only after its leader is connected.
	unreachable bool
	// downSince is when partitions began to wait for this broker's main connection to open, or zero if none is waiting.
	// slowDownSince is the same for the connections that are reserved for slow partitions.
	downSince, slowDownSince time.Time

	throttledUntil time.Time
	slowTopics     map[*topicState]*isolation
	baseline       latencyBaseline
	lastFast       time.Time // when the main connection last got a response
	lastRetire     time.Time
	recheckAt      time.Time
}

func (n *node) conns() []*conn {
	all := slices.Concat(n.slow, n.retired)
	if n.fast != nil {
		all = append(all, n.fast)
	}
	return all
}

func (n *node) waiting() bool { return len(n.ready)+len(n.slowReady) > 0 }

func (n *node) enqueue(p *partitionState) {
	p.ready = true
	if n.isolated(p) {
		n.slowReady = append(n.slowReady, p)
	} else {
		n.ready = append(n.ready, p)
	}
}

func (n *node) isolated(p *partitionState) bool {
	h := n.slowTopics[p.topic]
	return p.isolation.slow || h != nil && h.slow
}

// requeue sorts a broker's waiting partitions into n.ready and n.slowReady again, after one of them became slow or recovered.
func (n *node) requeue() {
	all := slices.Concat(n.slowReady, n.ready)
	n.ready = nil
	n.slowReady = nil
	n.lingerUntil = time.Time{}
	seen := make(map[*partitionState]bool, len(all))
	for _, p := range all {
		if p.ready && p.node == n && !seen[p] {
			seen[p] = true
			n.enqueue(p)
		}
	}
}

// front returns the first partition in the list that has a batch ready for this broker, or nil.
// It drops the earlier partitions from the list.
func (n *node) front(list *[]*partitionState) *partitionState {
	for len(*list) > 0 {
		p := (*list)[0]
		if p.ready && p.node == n && p.nextBatch() != nil {
			return p
		}
		if p.node == n {
			p.ready = false
		}
		popFront(list)
	}
	*list = nil
	return nil
}

func popFront(list *[]*partitionState) {
	(*list)[0] = nil
	*list = (*list)[1:]
}

func (n *node) updateDownSince(now time.Time) {
	note := func(since *time.Time, down bool) {
		switch {
		case !down:
			*since = time.Time{}
		case since.IsZero():
			*since = now
		}
	}
	isUp := func(c *conn) bool { return c.up }
	note(&n.downSince, len(n.ready) > 0 && (n.fast == nil || !n.fast.up))
	note(&n.slowDownSince, len(n.slowReady) > 0 && !slices.ContainsFunc(n.slow, isUp))
}
