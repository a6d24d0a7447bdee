// Package testkafka gives tests a Kafka broker: Apache Kafka on a JVM (Start, Shared, Need), an embedded one in
// the test's process (Fake), or both in turn (Each). It can inject faults, and has an independent client
// (franz-go) to check the results.
//
// A broker never outlives its test process, even after SIGKILL. Without Java, tests that need Apache Kafka are
// skipped and listed in the file that TEST_UNPROVEN names.
//
// Brokers and proxies are safe for concurrent use. Helpers that can fail the test must be called from the test's
// goroutine, as testing.TB requires.
package testkafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

// Endpoint is anything that a client can connect to.
type Endpoint interface{ Addrs() []string }

// Only returns an endpoint with the address of one node, so that a client must learn the others from that node.
func Only(e Endpoint, node int32) Endpoint { return Addrs{e.Addrs()[node]} }

// Broker is the interface that the embedded broker and Apache Kafka share. Its methods fail the test on an error.
// They return once every node's metadata shows the change and the leaders serve any new partitions.
type Broker interface {
	Endpoint
	// CreateTopic creates a topic with a replica on every node.
	CreateTopic(name string, partitions int, configs map[string]string)
	DeleteTopic(name string)
	// AddPartitions raises the topic's partition count to total.
	AddPartitions(name string, total int)
	// Real reports whether the broker is Apache Kafka.
	Real() bool
}

// Nodes is a Broker that belongs to one test, which may inject faults into single nodes. With WithBrokers(n), the
// node ids are 0 to n-1.
type Nodes interface {
	Broker
	NodeIDs() []int32
	// CreateTopicOn places partition i on the nodes replicas[i], the leader first. The
	// embedded broker replicates nothing and takes only the leader.
	CreateTopicOn(name string, replicas [][]int32, configs map[string]string)
	// Leader returns the node that leads the partition, or -1 if there is none.
	Leader(topic string, partition int32) int32
	// Coordinator returns the node that coordinates the group, or -1 if there is none.
	Coordinator(group string) int32
	// MoveCoordinator makes another node the group's coordinator.
	MoveCoordinator(group string)
	// Leaderless leaves a single-replica partition without a leader until undo is called. On Apache Kafka it kills
	// the replica's node.
	Leaderless(topic string, partition int32) (undo func())
	// Freeze makes a node accept connections and requests without answering them, until Thaw.
	Freeze(node int32)
	Thaw(node int32)
}

var (
	_ Nodes = (*Cluster)(nil)
	_ Nodes = (*FakeCluster)(nil)
)

// Each runs fn as two subtests: on the embedded broker and on Apache Kafka. Without options, the second subtest uses the broker
// that all tests share. With options, both brokers are started for this test alone and implement the interface Nodes.
func Each(t *testing.T, fn func(t *testing.T, b Broker), opts ...Option) {
	t.Helper()
	t.Run("embedded", func(t *testing.T) {
		s, err := newSettings(opts)
		if err != nil {
			t.Fatal(err)
		}
		fn(t, Fake(t, kfake.NumBrokers(s.brokers), kfake.BrokerConfigs(s.properties)))
	})
	t.Run("real", func(t *testing.T) {
		if len(opts) == 0 {
			fn(t, Need(t))
			return
		}
		fn(t, Start(t, opts...))
	})
}
