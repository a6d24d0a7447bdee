package produce

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

var errNoOffset = errors.New("the record was written, but the broker returned no offset")

const (
	writeRetryTimeout = 5 * time.Second
	// writeDrainTimeout is the minimum timeout with which Writer.Finish waits for outstanding acknowledgements.
	writeDrainTimeout = 30 * time.Second
	// writeBytes and maxPendingWrites limit the size and number of records whose result the caller has not received yet.
	writeBytes       = 32 << 20
	maxPendingWrites = 10_000
)

// Writer produces to one topic and reports each record's offset. It is meant for tools: it bounds the
// records in flight and gives up after a few seconds. One goroutine writes while another reads
// Results.
type Writer struct {
	topic    string
	drain    time.Duration // how long Finish waits; long enough for one request timeout and a resend
	producer *Producer
	slots    chan struct{} // a semaphore with one token for each record in flight
	acked    chan *Written // has the capacity of slots, so the producer never blocks on reporting a result
	stopped  chan struct{} // closed when the producer has ended
	results  chan Written

	finish  sync.Once
	abandon sync.Once
	closing chan struct{}
}

// NewWriter returns a writer after checking that the topic exists. largest is the size in bytes of the
// largest record that will be written.
func NewWriter(ctx context.Context, o connection.Options, topic string, largest int) (*Writer, error) {
	cluster := o.WithClient()
	if err := cluster.Validate(); err != nil {
		return nil, err
	}
	if err := topicExists(ctx, cluster, topic); err != nil {
		return nil, err
	}
	room := min(max(writeBytes/(largest+RecordOverhead), 1), maxPendingWrites)
	w := &Writer{
		topic: topic, slots: make(chan struct{}, room), acked: make(chan *Written, room),
		stopped: make(chan struct{}), results: make(chan Written), closing: make(chan struct{}),
		drain: max(writeDrainTimeout, 2*o.ProduceTimeout),
	}
	producer, err := NewTracking(Options{Options: cluster, Patience: writeRetryTimeout}, w.sink)
	if err != nil {
		return nil, err
	}
	w.producer = producer
	go w.collect()
	return w, nil
}

func topicExists(ctx context.Context, o connection.Options, topic string) error {
	h := o.Open(connection.Delivery)
	defer h.Close()
	m, err := h.Metadata(ctx, topic)
	if err != nil {
		return err
	}
	switch err := m.Topics[topic].Err; {
	case errors.Is(err, sarama.ErrUnknownTopicOrPartition):
		return fmt.Errorf("topic %s: %w", topic, connection.ErrUnknownTopic)
	case err != nil:
		return fmt.Errorf("look up topic %s: %w", topic, connection.Needs(err, acl.Write, acl.Topic, topic))
	}
	return nil
}

// Write queues a record for the writer's topic, and blocks while the queue is full. It must not be
// called after Finish or Close.
func (w *Writer) Write(ctx context.Context, r delay.Outgoing) error { return w.WriteTo(ctx, -1, r) }

// WriteTo is like Write, but writes to the given partition. If partition is negative, the record's key chooses it.
func (w *Writer) WriteTo(ctx context.Context, partition int32, r delay.Outgoing) error {
	select {
	case <-w.closing:
		return ErrClosed
	default:
	}
	select {
	case w.slots <- struct{}{}:
	case <-w.closing:
		return ErrClosed
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	r.Topic = w.topic
	r.Tag = &Written{Tag: r.Tag, Partition: max(partition, -1), Offset: NoOffset}
	w.producer.Produce(w.topic, []delay.Outgoing{r})
	return nil
}

func (w *Writer) sink(acks []kafkaio.Ack) {
	for _, a := range acks {
		r := a.Tag.(*Written)
		switch {
		case a.Uncertain:
			r.Err = fmt.Errorf("write to topic %s: it may or may not have been written: %w", w.topic, a.Err)
		case a.Err != nil && a.Err.Class == kafkaio.NotAuthorized:
			// A principal that may write no topic at all is refused its producer id, with the cluster's error code.
			r.Err = acl.Name(connection.WrapForbidden(a.Err), acl.Write, acl.Topic, w.topic)
		case a.Err != nil:
			r.Err = fmt.Errorf("write to topic %s: %w", w.topic, a.Err)
		case r.Offset == NoOffset:
			r.Err = fmt.Errorf("write to topic %s: %w", w.topic, errNoOffset)
		}
		w.acked <- r
	}
}

// Finish ends writing without blocking. Results closes after the last record's result.
func (w *Writer) Finish() { w.finish.Do(func() { go w.closeProducer(w.drain) }) }

func (w *Writer) closeProducer(within time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	stop := make(chan struct{})
	defer close(stop)
	go func() {
		select {
		case <-w.closing:
			cancel()
		case <-stop:
		}
	}()
	_ = w.producer.Close(ctx) // Failed records are reported through Results.
	close(w.stopped)
}

// Results yields one result per record, and closes after Finish or Close.
func (w *Writer) Results() <-chan Written { return w.results }

// Close stops at once. Unacknowledged records may or may not be written. Close is idempotent.
func (w *Writer) Close() {
	w.abandon.Do(func() { close(w.closing) })
	w.Finish()
	for range w.results {
		continue // Drop the unread result.
	}
}

func (w *Writer) collect() {
	defer close(w.results)
	for {
		select {
		case r := <-w.acked:
			w.emit(r)
		case <-w.stopped:
			for len(w.acked) > 0 {
				w.emit(<-w.acked)
			}
			return
		}
	}
}

func (w *Writer) emit(r *Written) {
	select {
	case w.results <- *r:
	case <-w.closing:
	}
	<-w.slots
}
