package targets

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
)

func TestMemberCreatesNoStateTopicThatItCouldNotUse(t *testing.T) {
	const read, write, create = 1 << 3, 1 << 4, 1 << 5
	b := testkafka.Fake(t)
	c := config.Default()
	c.Kafka.Brokers = b.Addrs()
	service, err := NewService(c, zap.NewNop())
	require.NoError(t, err)
	defer service.Close()
	require.NoError(t, service.Ping(t.Context()))
	m := NewMember(c, service.topic.Cluster, service.topic.Admin, alone{}, zap.NewNop())
	broker := netip.MustParseAddrPort(b.Addrs()[0])
	for _, allowed := range []int32{create, create | read, create | write} {
		b.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
			resp := req.ResponseKind().(*kmsg.MetadataResponse)
			resp.Brokers = []kmsg.MetadataResponseBroker{{Host: broker.Addr().String(), Port: int32(broker.Port())}}
			resp.Topics = []kmsg.MetadataResponseTopic{{Topic: &m.topic.Name, ErrorCode: kerr.UnknownTopicOrPartition.Code, AuthorizedOperations: allowed}}
			return resp, nil, req.(*kmsg.MetadataRequest).IncludeTopicAuthorizedOperations
		})
		require.Contains(t, m.createTopic(t.Context()), "do not confirm READ and WRITE")
		require.Nil(t, b.TopicInfo(m.topic.Name))
	}
	require.Empty(t, m.createTopic(t.Context()))
	require.NotNil(t, b.TopicInfo(m.topic.Name))
}
