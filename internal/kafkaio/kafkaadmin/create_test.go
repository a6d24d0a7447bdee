package kafkaadmin

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/testing/testkafka"
)

// inMemoryCluster starts an embedded broker without sockets, for use under synctest.
func inMemoryCluster(t *testing.T) (*kfake.Cluster, connection.Options) {
	var network kfake.VirtualNetwork
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(9092), kfake.ListenFn(network.Listen))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	dial := func(kind, address string) (net.Conn, error) { return network.DialContext(t.Context(), kind, address) }
	return cluster, connection.Options{Brokers: cluster.ListenAddrs(), Dialer: testkafka.DialFunc(dial)}
}

func TestCreateTopicWaitsHalfAMinuteForLeaders(t *testing.T) {
	for name, fault := range map[string]kfake.Fault{
		"unknown to the brokers": {Keys: []kmsg.Key{kmsg.Metadata}, Err: kerr.UnknownTopicOrPartition},
		"leader is not ready":    {Keys: []kmsg.Key{kmsg.ListOffsets}, Err: kerr.NotLeaderForPartition},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, o := inMemoryCluster(t)
				admin, err := New(o)
				require.NoError(t, err)
				defer admin.Close()
				create := func(topic string, takes time.Duration) error {
					fault.Topic = topic
					fault.Count = -1
					defer time.AfterFunc(takes, cluster.Fault(fault).Remove).Stop()
					return admin.CreateTopic(t.Context(), topic, 1, 1, nil)
				}

				require.NoError(t, create("slow", 29*time.Second))

				err = create("too-slow", 31*time.Second)
				require.ErrorContains(t, err, "the topic was created, but is not ready")
				require.True(t, group.Unanswered(err))
				require.False(t, Refused(err), "a member would stop trying to use its topic")
			})
		})
	}
}
