package fetch

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/kafka/internal/connection"
)

// maxShrink keeps limits at 1/64 of what is configured, 16 KiB of 1 MiB.
const maxShrink = 6

// errUndecodable says that a response came and made no sense to the client library. A
// partition's log may be damaged, and the response of all its neighbours with it.
var errUndecodable = errors.New("the response cannot be decoded")

// poller makes one request after the other over one connection.
type poller struct {
	node    *node
	name    string // a label of metrics
	tail    bool
	conn    *Conn
	metrics *metrics
	wake    chan struct{}
	maxWait time.Duration
	// shrink halves the limits that often. A response that does not arrive within the
	// timeout would not arrive the next time either.
	shrink int

	// Guarded by the node's mu.
	waiting []*partitionRequest
	named   map[connection.TopicPartition]struct{} // what the last request was for
	sent    time.Time                              // of the request under way; zero: none
}

func newPoller(n *node, name string, conf *sarama.Config, m *metrics) *poller {
	p := &poller{
		node: n, name: name, tail: name == "tail", metrics: m, wake: make(chan struct{}, 1),
		named: make(map[connection.TopicPartition]struct{}), conn: NewConn(conf, n.addr),
	}
	if p.tail {
		p.maxWait = n.opts.MaxWait
	}
	return p
}

func (p *poller) run(ctx context.Context) {
	defer p.conn.Close()
	for {
		requests, wait := p.next(ctx)
		if requests == nil {
			return
		}
		resp, err := p.fetch(ctx, requests, wait)
		p.distribute(requests, resp, err, time.Now())
	}
}

// next waits for wishes to fetch and says how long the broker may wait; nil when ctx
// ended. A long poll lets partitions join that are in motion, for joinWait.
func (p *poller) next(ctx context.Context) ([]*partitionRequest, time.Duration) {
	n := p.node
	var held *time.Timer
	due := false
	for {
		var expired <-chan time.Time
		n.mu.Lock()
		now := time.Now()
		p.sent = time.Time{}
		if len(p.waiting) > 0 {
			rejoining := 0
			if p.tail {
				rejoining = n.countRejoining(now)
			}
			if rejoining == 0 || due {
				p.sent = now
				requests := p.take()
				n.mu.Unlock()
				if rejoining > 0 {
					return requests, min(shortWait, p.maxWait)
				}
				return requests, p.maxWait
			}
			if held == nil {
				held = time.NewTimer(joinWait)
				defer held.Stop()
			}
			expired = held.C
		}
		n.mu.Unlock()
		select {
		case <-p.wake:
		case <-expired:
			due = true
		case <-ctx.Done():
			return nil, 0
		}
	}
}

// take picks the wishes of the next request: all for a long poll; for a quick one, in
// the order they came, one that wants to be alone, or as many as can have their full
// share of the response: brokers fill responses from the front, and the rest of a
// longer list would go empty. A request names a partition once, so another stream of the
// same one waits for the next request. The caller holds the node's mu.
func (p *poller) take() []*partitionRequest {
	clear(p.named)
	room := int64(p.node.opts.MaxBytes)
	if p.tail {
		room = math.MaxInt64
	}
	alone := p.waiting[0].poll == pollAlone
	var taken, left []*partitionRequest
	for _, w := range p.waiting {
		at := connection.TopicPartition{Topic: w.topic, Partition: w.partition}
		_, named := p.named[at]
		if len(taken) == 0 || !named && !alone && w.poll != pollAlone && int64(w.bytes) <= room {
			taken = append(taken, w)
			p.named[at] = struct{}{}
			room -= int64(w.bytes)
		} else {
			left = append(left, w)
		}
	}
	p.waiting = left
	return taken
}

// fetch makes one request for all wishes.
func (p *poller) fetch(ctx context.Context, requests []*partitionRequest, wait time.Duration) (*response, error) {
	req := newFetchRequest(sarama.ReadCommitted, wait, p.node.opts.MaxBytes>>p.shrink)
	for _, w := range requests {
		// Leader epoch unknown: a broker that is not the leader says so anyhow, and an
		// epoch remembered across the deletion of a topic would be refused for ever.
		req.AddBlock(w.topic, w.partition, w.from, w.bytes>>p.shrink, -1)
		req.MaxBytes = max(req.MaxBytes, w.bytes>>p.shrink)
	}
	resp, err := p.conn.fetch(ctx, wait+connection.RequestTimeout, req)
	p.metrics.requests.WithLabelValues(p.name).Inc()
	switch {
	case err == nil && resp.ErrorCode != 0:
		err = sarama.KError(resp.ErrorCode)
	case err == nil:
		p.shrink = max(0, p.shrink-1)
	case !connection.IsTransport(err):
		err = fmt.Errorf("%w: %w", errUndecodable, err)
	case connection.IsTimeout(err):
		p.shrink = min(maxShrink, p.shrink+1)
	}
	return resp, err
}

// distribute hands each wish its part, or puts it back into the long poll if there is
// nothing to tell.
func (p *poller) distribute(requests []*partitionRequest, resp *response, err error, now time.Time) {
	n := p.node
	var done []*partitionRequest
	var results []result
	n.mu.Lock()
	for _, w := range requests {
		if w.cancelled {
			continue
		}
		a := result{err: err}
		if err == nil {
			a.part = resp.partition(w.topic, w.partition)
			if p.unchanged(w, a.part, resp, now) {
				p.waiting = append(p.waiting, w)
				continue
			}
			if a.part == nil {
				a.err = sarama.ErrIncompleteResponse
			} else if w.poll == pollAlone && withheld(a.part, w.from) {
				a.err = errWithheld
			}
			if !w.refetch {
				n.rejoining[w] = now
			}
		}
		done, results = append(done, w), append(results, a)
	}
	n.mu.Unlock()
	// Only now: the stream may ask again at once, and ask takes the lock.
	for i, w := range done {
		w.reply <- results[i]
	}
}

// unchanged says that a wish need not be answered.
func (p *poller) unchanged(w *partitionRequest, part *partitionData, resp *response, now time.Time) bool {
	if part == nil {
		// A throttled response is empty.
		return resp.ThrottleTime > 0
	}
	return p.tail && errors.Is(part.Err, sarama.ErrNoError) && part.empty() &&
		stableEnd(part) == w.end && stableEnd(part) <= w.from && part.LogStartOffset == w.start &&
		now.Sub(w.lastDelivery) < statusInterval
}
