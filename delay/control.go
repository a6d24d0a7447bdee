package delay

import (
	"encoding/json"
	"errors"
	"fmt"
)

const (
	// MaxControlOffsets is the most offsets that one control record may list for cancelling.
	MaxControlOffsets = 1024
	// controlCancel is the value of a control record's delay-control header: the operation, "cancel", and format version 1.
	controlCancel   = "cancel1"
	maxControlBytes = 32 << 10
	// noTopicID is the all-zero topic id, as Kafka prints it for a topic without an id.
	noTopicID = "AAAAAAAAAAAAAAAAAAAAAA"
)

// Control is the value of a control record, which cancels records of its own partition by offset. The value
// names that partition, so a control record that is mirrored or copied elsewhere cancels nothing.
type Control struct {
	Topic     string  `json:"topic"`
	TopicID   string  `json:"topic_id"` // as Kafka's tools print it
	Partition int32   `json:"partition"`
	Offsets   []int64 `json:"offsets"` // ascending
}

// Record returns the control record that cancels the records at c.Offsets. It must be written to c.Partition.
func (c *Control) Record() Outgoing {
	value, _ := json.Marshal(c) // Marshalling strings and numbers cannot fail.
	return Outgoing{Topic: c.Topic, Value: value, Headers: appendText(nil, HeaderDelayControl, controlCancel)}
}

// ReadControl parses and validates a control record, which cancels records by offset. It does not check the
// topic id; call Control.For for that.
func ReadControl(rec *Record) (*Control, error) {
	if op := Find(rec.Headers, HeaderDelayControl); string(op) != controlCancel {
		return nil, fmt.Errorf("the operation %s is unknown", show(op))
	}
	c := &Control{Partition: -1}
	if len(rec.Value) > maxControlBytes || json.Unmarshal(rec.Value, c) != nil {
		return nil, errors.New("the value is not a list of positions")
	}
	if c.Topic != rec.Topic || c.Partition != rec.Partition {
		return nil, fmt.Errorf("it was written for partition %d of topic %s", c.Partition, show([]byte(c.Topic)))
	}
	if n := len(c.Offsets); n == 0 || n > MaxControlOffsets {
		return nil, fmt.Errorf("it has %d offsets instead of 1 to %d", n, MaxControlOffsets)
	}
	last := int64(-1)
	for _, offset := range c.Offsets {
		if offset <= last || offset >= rec.Offset {
			return nil, fmt.Errorf("offset %d is out of order or not below the control record", offset)
		}
		last = offset
	}
	return c, nil
}

// For reports whether the control record was written for the topic with the given id. If either id is missing, as
// on brokers too old for topic ids, For returns true.
func (c *Control) For(topicID string) bool {
	return c.TopicID == topicID || c.TopicID == noTopicID || topicID == noTopicID
}

func whyControlIsRefused(rec *Record) string {
	why := "it was written for another topic id"
	if _, err := ReadControl(rec); err != nil {
		why = err.Error()
	}
	return HeaderDelayControl + " cancels nothing: " + why + "; cancel by position with scheduler pending cancel"
}
