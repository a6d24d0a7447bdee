package cases

import (
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// rearm returns a record that brings got back to a business topic after a wait.
func rearm(got *kgo.Record, topic string, wait time.Duration) *kgo.Record {
	own := []string{"tenant", "traceparent", "tracestate"} // the only headers to keep
	headers := []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte(topic)},
		{Key: "delay-ms", Value: strconv.AppendInt(nil, wait.Milliseconds(), 10)},
	}
	for _, h := range got.Headers {
		if slices.Contains(own, h.Key) {
			headers = append(headers, h)
		}
	}
	return &kgo.Record{Topic: topic + "-delay", Key: got.Key, Value: got.Value, Headers: headers}
}
