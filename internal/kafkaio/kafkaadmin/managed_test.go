package kafkaadmin

import (
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/progresslog"
	"delay-scheduler/internal/testing/testkafka"
)

func onEventHubs(t *testing.T) (*testkafka.FakeCluster, *testkafka.Service) {
	t.Parallel()
	b, service := testkafka.Fake(t), testkafka.EventHubs()
	b.Proxy(0).Play(service)
	t.Cleanup(func() { require.Empty(t, service.Violations()) })
	return b, service
}

func TestThrottledProgressTopicIsAnOutage(t *testing.T) {
	b, service := onEventHubs(t)
	b.CreateTopic("p", 1, nil)
	l, err := progresslog.New(progresslog.Options{Options: connection.Options{Brokers: b.Addrs(), ProduceTimeout: time.Minute}, Topic: "p", DefaultTopic: "p"}, nil)
	require.NoError(t, err)
	defer l.Close()
	at, err := l.AppendProgress(t.Context(), "a", 0, []byte("k"), []byte("first"))
	require.NoError(t, err)

	service.Throttled.Store(true)
	_, err = l.AppendProgress(t.Context(), "a", 0, []byte("k"), []byte("v"))
	require.ErrorContains(t, err, "the cluster throttles")
	require.False(t, Refused(err))

	b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.PolicyViolation, Count: 2})
	value, err := l.ReadProgress(t.Context(), at)
	require.NoError(t, err)
	require.Equal(t, "first", string(value))
}

func TestTopicThatPolicyForbidsIsRefused(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.ControlKey(int16(kmsg.CreateTopics), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
		resp.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: "p", ErrorCode: kerr.PolicyViolation.Code}}
		return resp, nil, true
	})
	require.True(t, Refused(startAdmin(t, b).CreateTopic(t.Context(), "p", 1, 1, nil)))
}

func TestAdminCommitIsSplitAndRetriedOnEventHubs(t *testing.T) {
	b, _ := onEventHubs(t)
	const partitions = 1100
	b.CreateTopic("a", partitions, nil)
	commits := map[string]map[int32]connection.Committed{"a": {}}
	for p := range int32(partitions) {
		commits["a"][p] = connection.Committed{Offset: int64(p), Metadata: strings.Repeat("m", 1024)}
	}
	b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.PolicyViolation, Count: 1})
	admin := startAdmin(t, b)

	require.NoError(t, admin.Commit(t.Context(), "g", commits))

	stored, err := admin.Committed(t.Context(), "g", "a")
	require.NoError(t, err)
	require.Equal(t, commits, stored)
}

func TestMissingDescribeConfigsIsToldFromAnOutage(t *testing.T) {
	t.Parallel()
	answer := func(b *testkafka.FakeCluster, code *kerr.Error) {
		b.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
			b.KeepControl()
			if code == nil {
				return nil, io.ErrUnexpectedEOF, true // closes the connection
			}
			resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
			resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceName: "a", ErrorCode: code.Code}}
			return resp, nil, true
		})
	}
	for name, tt := range map[string]struct {
		arrange     func(*testkafka.FakeCluster)
		unsupported bool
	}{
		"not in ApiVersions": {func(b *testkafka.FakeCluster) { b.Proxy(0).Play(testkafka.EventHubs()) }, true},
		"error code":         {func(b *testkafka.FakeCluster) { answer(b, kerr.InvalidRequest) }, true},
		"closed connection":  {func(b *testkafka.FakeCluster) { answer(b, nil) }, true},
		"throttled":          {func(b *testkafka.FakeCluster) { answer(b, kerr.PolicyViolation) }, false},
		"broker down":        {func(b *testkafka.FakeCluster) { b.Proxy(0).Refuse() }, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := testkafka.Fake(t)
			b.CreateTopic("a", 1, nil)
			tt.arrange(b)
			_, err := startAdmin(t, b).TopicConfigs(t.Context(), "a")
			require.Error(t, err)
			require.Equal(t, tt.unsupported, errors.Is(err, connection.ErrUnsupported), "%v", err)
		})
	}
}

func TestClosedConnectionMeansUnsupportedOnlyIfItRecurs(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	onlyError := func(_ any, err error) error { return err }
	for key, request := range map[kmsg.Key]func(*Admin) error{
		kmsg.DescribeConfigs:         func(a *Admin) error { return onlyError(a.MetadataLimit(ctx)) },
		kmsg.ListGroups:              func(a *Admin) error { return onlyError(a.Groups(ctx)) },
		kmsg.DescribeGroups:          func(a *Admin) error { return onlyError(a.DescribeGroup(ctx, "g")) },
		kmsg.DescribeCluster:         func(a *Admin) error { return onlyError(a.ClusterOperations(ctx)) },
		kmsg.CreateTopics:            func(a *Admin) error { return a.CreateTopic(ctx, "b", 1, 1, nil) },
		kmsg.IncrementalAlterConfigs: func(a *Admin) error { return a.AlterTopic(ctx, "a", map[string]string{"retention.ms": "-1"}) },
	} {
		t.Run(key.Name(), func(t *testing.T) {
			b := testkafka.Fake(t, kfake.SeedTopics(1, "a"))
			proxy := b.Proxy(0)
			admin := startAdmin(t, b)
			closing := func(closes func() bool) error {
				proxy.Play(&testkafka.Service{Before: func(r kmsg.Request) error {
					if r.Key() == key.Int16() && closes() {
						return io.EOF
					}
					return nil
				}})
				proxy.Drop()
				return request(admin)
			}

			err := closing(func() bool { return true })
			require.ErrorIs(t, err, connection.ErrUnsupported)
			require.ErrorContains(t, err, key.Name())
			require.False(t, group.Unanswered(err))
			require.True(t, Refused(err))

			var requests atomic.Int32
			require.NotErrorIs(t, closing(func() bool { return requests.Add(1) <= 2 }), connection.ErrUnsupported)

			err = closing(func() bool {
				proxy.Refuse()
				return true
			})
			require.True(t, group.Unanswered(err), "the broker has stopped: %v", err)
		})
	}
}

func TestSearchForOtherGroupsOutlastsThrottling(t *testing.T) {
	b, _ := onEventHubs(t)
	b.CreateTopic("a", 1, nil)
	admin := commitAs(t, b, "a", map[string]string{"first": metadataWithFingerprint(1)})
	throttled := 0
	b.ControlKey(int16(kmsg.ListGroups), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
		resp.ErrorCode = kerr.PolicyViolation.Code
		throttled++
		return resp, nil, throttled <= 3
	})
	require.Equal(t, map[connection.TopicPartition]string{{Topic: "a"}: "first"}, otherGroupsOf(t, admin, "second", "a"))
}
