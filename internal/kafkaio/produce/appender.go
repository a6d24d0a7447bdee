package produce

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// Appender writes copies of pending records back to their source partitions, so that a record can be delayed for longer than
// its topic's retention (the "carry" feature). It has a producer of its own, so that copies never delay records that are due.
type Appender struct {
	options Options
	log     *zap.Logger

	mu       sync.Mutex
	producer *Producer // nil before the first Append
	closed   bool
	last     map[appendTarget]*appendCall // each partition's latest Append, kept while it is unfinished or if it failed
}

var _ kafkaio.Appender = (*Appender)(nil)

type appendTarget struct {
	topic     string
	partition int32
}

// appendCall is one call of Append. Appender.mu guards the counts and errors.
type appendCall struct {
	appendTarget

	done    chan struct{} // closed after the last acknowledgement
	waiting int
	end     int64
	refused int
	refusal *kafkaio.Error // the error of the first rejected record
	failure *kafkaio.Error // the first error that is not a record's own fault, such as an outage
}

// NewAppender returns an appender. It connects at the first Append, because most processes never make one.
func NewAppender(o Options, log *zap.Logger) (*Appender, error) {
	return &Appender{options: o, log: log.Named("appender"), last: map[appendTarget]*appendCall{}}, nil
}

// open returns the producer, which the first call creates.
func (a *Appender) open() (_ *Producer, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.closed:
		return nil, errors.New("the appender is closed")
	case a.producer == nil:
		a.producer, err = NewTracking(a.options, a.sink)
	}
	return a.producer, err
}

// Append writes records to one partition, waits for the outcome, and returns the offset after the last written record.
// If ctx ends first, the records may still be written. The next Append to that partition then waits for their outcome, so that
// records do not pile up during an outage.
func (a *Appender) Append(ctx context.Context, topic string, partition int32, records []delay.Outgoing) (end int64, err error) {
	if len(records) == 0 {
		return 0, nil
	}
	producer, err := a.open()
	if err != nil {
		return 0, fmt.Errorf("write copies to %s/%d: %w", topic, partition, err)
	}
	call := &appendCall{appendTarget: appendTarget{topic, partition}, done: make(chan struct{}), waiting: len(records)}
	afterFailure, err := a.begin(ctx, call)
	if err != nil {
		return 0, call.timedOut(err)
	}
	if afterFailure {
		_ = producer.Resolve(ctx, topic) // After a failure the producer rejects new records until Resolve.
	}
	tagged := make([]delay.Outgoing, len(records))
	results := make([]Written, len(records))
	for i, r := range records {
		results[i] = Written{Tag: call, Partition: partition, Offset: NoOffset}
		r.Topic = topic
		r.Tag = &results[i]
		tagged[i] = r
	}
	producer.Produce(topic, tagged)
	select {
	case <-call.done:
	case <-ctx.Done():
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if call.waiting > 0 {
		return call.end, call.timedOut(context.Cause(ctx))
	}
	return call.end, call.err()
}

// begin waits until the previous Append to the same partition has finished, and reports whether that Append failed.
func (a *Appender) begin(ctx context.Context, call *appendCall) (afterFailure bool, err error) {
	for ctx.Err() == nil {
		a.mu.Lock()
		previous := a.last[call.appendTarget]
		if previous == nil || previous.waiting == 0 {
			a.last[call.appendTarget] = call
			a.mu.Unlock()
			return previous != nil, nil
		}
		a.mu.Unlock()
		select {
		case <-previous.done:
		case <-ctx.Done():
		}
	}
	return false, context.Cause(ctx)
}

func (a *Appender) sink(acks []kafkaio.Ack) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, ack := range acks {
		result := ack.Tag.(*Written)
		call := result.Tag.(*appendCall)
		call.take(result, ack.Err)
		if call.waiting > 0 {
			continue
		}
		close(call.done)
		if call.failure == nil {
			delete(a.last, call.appendTarget)
		}
	}
}

func (c *appendCall) take(result *Written, err *kafkaio.Error) {
	c.waiting--
	switch {
	case err == nil:
		c.end = max(c.end, result.Offset+1) // The broker may return no offset for a batch that it deduplicated.
	case err.Class == kafkaio.TooLarge || err.Class == kafkaio.Rejected:
		c.refused++
		if c.refusal == nil {
			c.refusal = err
		}
	case c.failure == nil:
		c.failure = err
	}
}

func (c *appendCall) err() error {
	switch {
	case c.failure != nil && c.failure.Class == kafkaio.NotAuthorized:
		return c.wrap(c.failure, "sources[].carry needs the Write ACL on this topic: grant it (scheduler topics acls prints the command)")
	case c.failure != nil:
		return c.wrap(c.failure, "check that the partition exists and has a leader and enough in-sync replicas")
	case c.refusal == nil:
		return nil
	}
	fix := "check the topic's cleanup.policy and message.timestamp.* settings, and this host's clock"
	if c.refusal.Class == kafkaio.TooLarge {
		fix = "a copy is up to 200 bytes larger than its record: raise the topic's max.message.bytes"
	}
	return c.wrap(fmt.Errorf("%w (%d in this batch): %w", kafkaio.ErrCopyRefused, c.refused, c.refusal), fix)
}

func (c *appendCall) timedOut(cause error) error {
	return c.wrap(fmt.Errorf("no acknowledgement: %w", cause), "check that the partition has a leader and enough in-sync replicas")
}

func (c *appendCall) wrap(err error, fix string) error {
	return fmt.Errorf("write copies to %s/%d: %w; %s", c.topic, c.partition, err, fix)
}

// Close stops at once and fails waiting Append calls. Copies that were not written are left to the partition's next owner.
// Close is idempotent.
func (a *Appender) Close() {
	a.mu.Lock()
	a.closed = true
	producer := a.producer
	a.mu.Unlock()
	if producer == nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := producer.Close(ctx); err != nil {
		a.log.Debug("closed with unacknowledged copies", zap.Error(err))
	}
}
