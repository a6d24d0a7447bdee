package cases

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// putOff returns a record that brings got back to one consumer group of a business topic after a wait.
func putOff(got *kgo.Record, topic, group string, wait time.Duration) *kgo.Record {
	r := rearm(got, topic, wait)
	r.Headers[0] = kgo.RecordHeader{Key: "target-topic", Value: []byte(topic + "-" + group + "-redelivery")}
	return r
}
