package kafka

import (
	"errors"
	"time"

	"github.com/IBM/sarama"
)

// remoteWait limits a read from tiered storage. It is below requestTimeout.
const remoteWait = 8 * time.Second

var errWithheld = errors.New("the broker returned no records although the log has some; if the topic is tiered, check the remote storage and the broker's remote.fetch.max.wait.ms")

// newFetchRequest makes a request that waits that long for new records.
//
// A wait of zero is sent as MinBytes 0, not as MaxWaitTime 0. Kafka 3.7 cancels a read from
// tiered storage after MaxWaitTime (KIP-1018), and a cancelled read can leave the segment
// unreadable on that broker, so even the first request must allow enough time.
func newFetchRequest(isolation sarama.IsolationLevel, wait time.Duration, maxBytes int32) *sarama.FetchRequest {
	minBytes := int32(1)
	if wait == 0 {
		minBytes, wait = 0, remoteWait
	}
	return &sarama.FetchRequest{
		Version: 11, SessionEpoch: -1, Isolation: isolation,
		MinBytes: minBytes, MaxWaitTime: int32(wait / time.Millisecond), MaxBytes: maxBytes,
	}
}

// withheld reports an empty answer for an offset below the end of the log. If the request
// named one partition only, a remote read has timed out.
func withheld(p *part, from int64) bool {
	return errors.Is(p.Err, sarama.ErrNoError) && p.nothing() && from < stableEnd(p)
}
