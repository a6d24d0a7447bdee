package produce

import (
	"slices"
	"time"
)

const (
	// slowConnections limits the extra connections to one broker that are reserved for slow partitions. If there are more slow
	// partitions than that, they take turns.
	slowConnections = 8
	// connIdle is how long an unused connection stays open. It is below the ten minutes after which brokers close an idle
	// connection, because a request that meets such a close has to be resent.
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
	lingering   bool      // batches are held back until lingerUntil or a response

	dialFailed int // consecutive failed dials
	dialErr    error
	dialAt     time.Time // earliest time of the next dial
	// unreachable means that the last dial failed. Only the producers of a Pool set it,
	// because they must connect to a partition's leader before they add the partition to a transaction.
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
	n.ready, n.slowReady, n.lingerUntil = nil, nil, time.Time{}
	seen := make(map[*partitionState]bool, len(all))
	for _, p := range all {
		if p.ready && p.node == n && !seen[p] {
			seen[p] = true
			n.enqueue(p)
		}
	}
}

// front returns the list's first partition that can send to this broker, or nil. It removes the entries before that one.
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
