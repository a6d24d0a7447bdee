package produce

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

// A broker that has just started, or is cut off, may know no topics. Believing it would fail deliverable
// records, and report batches in doubt as unwritten.
func TestMissingTopicIsCheckedWithSecondBroker(t *testing.T) {
	c := testkafka.Fake(t, kfake.NumBrokers(3), kfake.SeedTopics(1, "here", "there"))
	c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Nodes: []int32{0}, Topic: "there", Err: kerr.UnknownTopicOrPartition, Count: -1})
	p, acks := testProducer(t, testkafka.Addrs{c.Proxy(0).Addr()}, nil)
	require.Nil(t, p.Resolve(t.Context(), "here")) // The first broker is connected.
	produceNumbered(p, "there", 0, 10, 1)
	require.Equal(t, map[kafkaio.Class]int{0: 10}, classes(acks.wait(t, 10)))
}
