package kafka

import (
	"errors"
	"time"

	"github.com/IBM/sarama"
)

// With tiered storage, Kafka 3.6 and 3.7 cancel a remote read when the fetch's wait ends
// (KIP-1018), and serve one remote partition per request. Both look the same to a client:
// no records and no error. A partition that gets this answer to a request of its own moves
// to the node's remote poller, which asks for one partition at a time and lets the broker wait.
const (
	// remoteWait limits one remote read. The broker answers as soon as it has the records.
	remoteWait = 10 * time.Second
	// remoteFetches is how many fetches use the remote poller before one tests whether the
	// partition has reached local segments. Each test may cost the broker a cancelled read.
	remoteFetches = 16
)

var errWithheld = errors.New("the broker returned no records although the log has some; if the topic is tiered, check the remote storage and the broker's remote.fetch.max.wait.ms")

// withheld reports an empty answer for an offset below the end of the log.
func withheld(p *part, from int64) bool {
	return p != nil && errors.Is(p.Err, sarama.ErrNoError) && p.nothing() && from < stableEnd(p)
}
