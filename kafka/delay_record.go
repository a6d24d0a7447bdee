package kafka

import (
	"bytes"
	"cmp"
	"fmt"
	"time"

	"delay-scheduler/delay"
)

// Delayed is a record to deliver later. All fields are optional.
//
// Its methods return what a DelayProducer would write, for a service with its own client, transaction or outbox. The result shares
// no memory with the input. Write it with acks=all and Java's partitioner, murmur2, or cancels miss their records. That is
// franz-go's default, sarama's NewMurmur2Partitioner and kafka-go's Murmur2Balancer.
type Delayed struct {
	Key, Value []byte // nil for a null
	// Name lets a later record with the same key and name replace or cancel this one. It needs a key, and has at most 256 bytes.
	Name string
	// ExpiresAt is when the record is dead-lettered if it has not been sent.
	ExpiresAt time.Time
	// Headers are the application's own. Failure and delivery headers, as on a consumed record, are left out.
	Headers []delay.Header
	// Cause is the record being handled, whose traceparent and tracestate are passed on.
	Cause *delay.Record
	// Source is the delay topic. Default: <target>-delay.
	Source string
}

// RecordAfter returns the record of DelayProducer.SendAfter, to be partitioned with murmur2.
func (d Delayed) RecordAfter(target string, after time.Duration) (delay.Outgoing, error) {
	h := ownHeaders(d.Headers, d.Cause)
	h.addText(delay.HeaderTargetTopic, target)
	h.addDuration(delay.HeaderDelayMS, after, "")
	return d.record(target, h)
}

// RecordAt returns the record of DelayProducer.SendAt, to be partitioned with murmur2.
func (d Delayed) RecordAt(target string, at time.Time) (delay.Outgoing, error) {
	h := ownHeaders(d.Headers, d.Cause)
	h.addText(delay.HeaderTargetTopic, target)
	h.addTime(delay.HeaderDeliverAt, roundUp(at))
	return d.record(target, h)
}

func (d Delayed) record(target string, h headerBuilder) (delay.Outgoing, error) {
	if d.Name != "" {
		h.fail(d.checkName())
		h.addText(delay.HeaderDelayName, d.Name)
	}
	if !d.ExpiresAt.IsZero() {
		h.addTime(delay.HeaderDelayExpiresAt, d.ExpiresAt)
	}
	source := d.source(target)
	if err := cmp.Or(checkTopics(target, source), h.err); err != nil {
		return delay.Outgoing{}, fmt.Errorf("delay a record: %w", err)
	}
	return delay.Outgoing{Topic: source, Key: bytes.Clone(d.Key), Value: bytes.Clone(d.Value), Headers: h.headers}, nil
}

// CancelRecord returns the record of DelayProducer.Cancel, to be partitioned with murmur2.
func (d Delayed) CancelRecord(target string) (delay.Outgoing, error) {
	source := d.source(target)
	if err := cmp.Or(checkTopics(target, source), d.checkName()); err != nil {
		return delay.Outgoing{}, fmt.Errorf("cancel a record: %w", err)
	}
	var h headerBuilder
	h.addText(delay.HeaderDelayCancel, d.Name)
	return delay.Outgoing{Topic: source, Key: bytes.Clone(d.Key), Headers: h.headers}, nil
}

func (d Delayed) source(target string) string { return cmp.Or(d.Source, target+"-delay") }

func (d Delayed) checkName() error {
	switch {
	case d.Name == "" || len(d.Name) > delay.MaxName:
		return fmt.Errorf("the record's name %.40q has %d bytes: use 1 to %d", d.Name, len(d.Name), delay.MaxName)
	case d.Key == nil:
		return fmt.Errorf("the name %q needs a key, so that a cancel reaches the record's partition: set Key", d.Name)
	}
	return nil
}

func checkTopics(topics ...string) error {
	for _, topic := range topics {
		if !delay.ValidTopic(topic) {
			return fmt.Errorf("the topic %q is not valid: use 1 to 249 letters, digits, '.', '_' and '-'", topic)
		}
	}
	return nil
}
