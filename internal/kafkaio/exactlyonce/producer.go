package exactlyonce

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/produce"
)

// ackChunk is the most acknowledgements that are passed to the kafkaio.Sink in one call.
const ackChunk = 4096

var (
	errNoSession = errors.New("no transactional id is available outside the group")
	aborted      = &kafkaio.Error{Class: kafkaio.Aborted, Err: errors.New("the transaction was aborted")}
	ackBuffers   = sync.Pool{New: func() any { return new([ackChunk]kafkaio.Ack) }}
)

// Producer implements exactlyonce.Producer.
type Producer struct {
	client  *produce.PoolClient
	sink    kafkaio.Sink
	recycle func([]delay.Outgoing) // may be nil
	log     *zap.Logger

	// members are the group's member ids in the previous generation. The next session uses them to find the transactional ids
	// that have no owner since the group shrank. Sessions run one after another, so no lock is needed.
	members []string

	ctx  context.Context //nolint:containedctx // Close cancels it
	stop context.CancelFunc
	wake chan struct{} // signals that Produce has queued test records in probes; capacity 1
	wg   sync.WaitGroup

	mu     sync.Mutex // guards the fields below
	probes []delay.Outgoing
	closed bool
}

var _ group.Transactions = (*Producer)(nil)

// New returns a producer without waiting for a broker. o.ID is the prefix of all transactional ids.
// o.ID begins every transactional id: all members of a group must use the same, and no other group may. recycle, if set, receives
// the records of each Transact call once they are no longer used.
func New(o produce.TransactorOptions, sink kafkaio.Sink, recycle func([]delay.Outgoing), log *zap.Logger, reg prometheus.Registerer) (*Producer, error) {
	log = log.Named("transactions")
	client, err := produce.NewPoolClient(o, log, reg)
	if err != nil {
		return nil, err
	}
	p := &Producer{client: client, sink: sink, recycle: recycle, log: log, wake: make(chan struct{}, 1)}
	p.ctx, p.stop = context.WithCancel(context.Background())
	p.wg.Go(p.runProbes)
	return p, nil
}

// Client returns the produce.PoolClient, which checks whether topics are writable and reports throttling by brokers.
func (p *Producer) Client() *produce.PoolClient { return p.client }

// Check verifies that the cluster accepts transactions. It implements group.Transactions.
func (p *Producer) Check(ctx context.Context) error {
	if err := p.client.Check(ctx, "start"); err != nil {
		return fmt.Errorf("exactly-once delivery cannot start: %w", err)
	}
	return nil
}

// Err returns why no transaction can start, or nil if one can.
func (p *Producer) Err() error {
	if pool := p.client.Current(); pool != nil {
		return pool.Err()
	}
	return nil
}

// Produce tests whether a target topic accepts records, by writing them in a transaction that is always aborted.
func (p *Producer) Produce(topic string, records []delay.Outgoing) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range records {
		r.Topic = topic
		p.probes = append(p.probes, r)
	}
	if p.closed {
		go p.probe() // Use a goroutine, because the caller may hold a lock that the sink needs.
	}
	wait.Signal(p.wake)
}

func (p *Producer) runProbes() {
	for p.ctx.Err() == nil {
		select {
		case <-p.wake:
		case <-p.ctx.Done():
		}
		p.probe()
	}
	p.probe()
}

func (p *Producer) probe() {
	p.mu.Lock()
	records := p.probes
	p.probes = nil
	p.mu.Unlock()
	if len(records) == 0 {
		return
	}
	var refusals []*kafkaio.Error
	err := errNoSession
	if pool := p.client.Current(); pool != nil {
		refusals, err = pool.Probe(p.ctx, records)
	}
	rest := kafkaio.Ack{Err: aborted}
	if err != nil {
		// The test write did not run, so report a Transient error. Aborted would be wrong: the forwarder takes it to mean that the
		// test write succeeded and the topic has recovered.
		rest.Err = &kafkaio.Error{Class: kafkaio.Transient, Err: fmt.Errorf("probe the target: %w", err)}
	}
	p.report(records, refusals, rest)
}

// report tells the forwarder the outcome of each record. A rejected record i gets refusals[i], and every other record gets rest.
// Rejections go first, so that the forwarder stops sending to a failing topic before it retries that topic's other records.
func (p *Producer) report(records []delay.Outgoing, refusals []*kafkaio.Error, rest kafkaio.Ack) {
	buffer := ackBuffers.Get().(*[ackChunk]kafkaio.Ack)
	defer ackBuffers.Put(buffer)
	acks := buffer[:0]
	flush := func() {
		if len(acks) > 0 {
			p.sink(acks)
			clear(acks)
			acks = acks[:0]
		}
	}
	add := func(a kafkaio.Ack) {
		acks = append(acks, a)
		if len(acks) == ackChunk {
			flush()
		}
	}
	for i, err := range refusals {
		if err != nil {
			add(kafkaio.Ack{Tag: records[i].Tag, Err: err})
		}
	}
	flush()
	for i := range records {
		if refusals == nil || refusals[i] == nil {
			rest.Tag = records[i].Tag
			add(rest)
		}
	}
	flush()
}

// Close stops the producer. Call it after the group's Run has returned. It is idempotent.
func (p *Producer) Close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.stop()
	p.wg.Wait()
	p.client.Close()
}

// Resolve implements kafkaio.Producer: it returns why a topic cannot be written, or nil.
// Partitions below min.insync.replicas count as leaderless.
func (p *Producer) Resolve(ctx context.Context, topic string) *kafkaio.Error {
	return p.client.Resolve(ctx, topic)
}

// ResolvePart implements kafkaio.Producer: it returns why one partition cannot be written, or nil.
func (p *Producer) ResolvePart(ctx context.Context, topic string, partition int32) *kafkaio.Error {
	return p.client.ResolvePart(ctx, topic, partition)
}

// Troubles lists the brokers that are throttling this producer's requests because of a quota.
func (p *Producer) Troubles() []kafkaio.Trouble { return p.client.Troubles() }

// Throttled reports whether a quota is the only reason why records for a topic are unacknowledged.
func (p *Producer) Throttled(topic string) bool { return p.client.Throttled(topic) }
