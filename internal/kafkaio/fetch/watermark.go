package fetch

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
)

var errClosed = errors.New("the fetcher is closed")

// HighWatermark asks a partition's leader for its high watermark. After a failure, the next call looks up the leader again.
// It implements kafkaio.Log.
func (f *Fetcher) HighWatermark(ctx context.Context, topic string, partition int32, id offset.TopicID) (int64, error) {
	f.mu.Lock()
	closed := f.closed
	if !closed {
		f.wg.Add(1) // Close must wait for this call, which may start a broker's fetch goroutines.
		defer f.wg.Done()
	}
	f.mu.Unlock()
	if closed {
		return 0, errClosed
	}
	scope, cancel := f.scope()
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	high, err := f.askLeader(scope, connection.TopicPartition{Topic: topic, Partition: partition}, id)
	if err != nil {
		f.leaders.invalidate(topic)
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return 0, fmt.Errorf("request the high watermark of %s/%d: %w", topic, partition, err)
	}
	return high, nil
}

func (f *Fetcher) askLeader(ctx context.Context, at connection.TopicPartition, id offset.TopicID) (int64, error) {
	l, err := f.leaders.find(ctx, at.Topic, at.Partition, time.Time{})
	if err != nil {
		return 0, err
	}
	if !l.id.Matches(id) {
		return 0, errRecreated
	}
	n := f.attach(l.addr)
	defer f.detach(n)
	round := n.watermarks.join(at)
	select {
	case <-round.done:
		wait.Signal(n.tail.hurry) // Poll now: the caller will next wait for all records below the high watermark.
		return connection.ListedOffset(round.response, round.err, at)
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// watermarkPoller requests high watermarks from one broker. It sends one ListOffsets request at a time, for
// all partitions that were asked for since the previous request.
type watermarkPoller struct {
	handle *connection.Handle
	addr   string
	wake   chan struct{}

	mu   sync.Mutex
	next *watermarkRound // the next ListOffsets request, which callers can still join, or nil
}

// watermarkRound is one ListOffsets request that several callers share. Its result is valid once done is closed.
type watermarkRound struct {
	request  *sarama.OffsetRequest
	done     chan struct{}
	response *sarama.OffsetResponse
	err      error
}

// join adds a partition to the next ListOffsets request. It never uses the request that is already in flight, whose answer
// could predate this call.
func (p *watermarkPoller) join(at connection.TopicPartition) *watermarkRound {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next == nil {
		p.next = &watermarkRound{request: sarama.NewOffsetRequest(p.handle.Config.Version), done: make(chan struct{})}
		p.next.request.IsolationLevel = sarama.ReadUncommitted
		wait.Signal(p.wake)
	}
	p.next.request.AddBlock(at.Topic, at.Partition, sarama.OffsetNewest, 1)
	return p.next
}

func (p *watermarkPoller) run(ctx context.Context) {
	for {
		select {
		case <-p.wake:
		case <-ctx.Done():
			return
		}
		p.mu.Lock()
		r := p.next
		p.next = nil
		p.mu.Unlock()
		r.err = p.handle.Do(ctx, p.addr, connection.RequestTimeout, connection.Call((*sarama.Broker).GetAvailableOffsets, r.request, &r.response))
		close(r.done)
	}
}
