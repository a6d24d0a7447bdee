package delay

import (
	"bytes"
	"cmp"
	"fmt"
	"time"
)

// Delayed is a record to deliver later. All fields are optional.
//
// Its methods return what a kafka.DelayProducer would write, for a service with its own client, transaction or outbox. The result
// shares no memory with the input. Write it with acks=all and Java's partitioner, murmur2, or cancels miss their records. That is
// franz-go's default, sarama's NewMurmur2Partitioner and kafka-go's Murmur2Balancer.
type Delayed struct {
	Key, Value []byte // nil for a null
	// Name lets a later record with the same key and name replace or cancel this one. It needs a key, and has at most 256 bytes.
	Name string
	// ExpiresAt is when the record is dead-lettered if it has not been sent.
	ExpiresAt time.Time
	// Headers are the application's own. Failure and delivery headers, as on a consumed record, are left out.
	Headers []Header
	// Cause is the record being handled, whose traceparent and tracestate are passed on.
	Cause *Record
	// Source is the delay topic. Default: <target>-delay.
	Source string
}

// RecordAfter returns the record of kafka.DelayProducer.SendAfter, to be partitioned with murmur2.
func (d Delayed) RecordAfter(target string, after time.Duration) (Outgoing, error) {
	h := NewHeaderBuilder(d.Headers, d.Cause)
	h.AddText(HeaderTargetTopic, target)
	h.AddDuration(HeaderDelayMS, after, "")
	return d.record(target, h)
}

// RecordAt returns the record of kafka.DelayProducer.SendAt, to be partitioned with murmur2.
func (d Delayed) RecordAt(target string, at time.Time) (Outgoing, error) {
	h := NewHeaderBuilder(d.Headers, d.Cause)
	h.AddText(HeaderTargetTopic, target)
	h.AddTimeRoundedUp(HeaderDeliverAt, at)
	return d.record(target, h)
}

func (d Delayed) record(target string, h HeaderBuilder) (Outgoing, error) {
	if d.Name != "" {
		h.fail(d.CheckName())
		h.AddText(HeaderDelayName, d.Name)
	}
	if !d.ExpiresAt.IsZero() {
		h.AddTime(HeaderDelayExpiresAt, d.ExpiresAt)
	}
	source := d.source(target)
	if err := cmp.Or(CheckTopics(target, source), h.Err); err != nil {
		return Outgoing{}, fmt.Errorf("delay a record: %w", err)
	}
	return Outgoing{Topic: source, Key: bytes.Clone(d.Key), Value: bytes.Clone(d.Value), Headers: h.Headers}, nil
}

// CancelRecord returns the record of kafka.DelayProducer.Cancel, to be partitioned with murmur2.
func (d Delayed) CancelRecord(target string) (Outgoing, error) {
	source := d.source(target)
	if err := cmp.Or(CheckTopics(target, source), d.CheckName()); err != nil {
		return Outgoing{}, fmt.Errorf("cancel a record: %w", err)
	}
	var h HeaderBuilder
	h.AddText(HeaderDelayCancel, d.Name)
	return Outgoing{Topic: source, Key: bytes.Clone(d.Key), Headers: h.Headers}, nil
}

func (d Delayed) source(target string) string { return cmp.Or(d.Source, target+"-delay") }

// CheckName returns an error unless d has the Key and Name that a replacement or a cancel needs.
func (d Delayed) CheckName() error {
	switch {
	case d.Name == "" || len(d.Name) > MaxName:
		return fmt.Errorf("the record's name %.40q has %d bytes: use 1 to %d", d.Name, len(d.Name), MaxName)
	case d.Key == nil:
		return fmt.Errorf("the name %q needs a key, so that a cancel reaches the record's partition: set Key", d.Name)
	}
	return nil
}

// CheckTopics returns an error for the first name that Kafka does not allow for a topic.
func CheckTopics(topics ...string) error {
	for _, topic := range topics {
		if !ValidTopic(topic) {
			return fmt.Errorf("the topic %q is not valid: use 1 to 249 letters, digits, '.', '_' and '-'", topic)
		}
	}
	return nil
}
