package kafka

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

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
	l, err := NewProgressLog(ProgressOptions{Options: Options{Brokers: b.Addrs(), ProduceTimeout: time.Minute}, Topic: "p", DefaultTopic: "p"}, nil)
	require.NoError(t, err)
	defer l.Close()
	at := appendProgress(t, l, "first")

	service.Throttled.Store(true)
	_, err = l.AppendProgress(t.Context(), "a", 0, []byte("k"), []byte("v"))
	require.ErrorContains(t, err, "the cluster throttles")
	require.False(t, Refused(err))

	b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.PolicyViolation, Count: 2})
	requireProgress(t, l, at, "first")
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
	commits := map[string]map[int32]Committed{"a": {}}
	for p := range int32(partitions) {
		commits["a"][p] = Committed{Offset: int64(p), Metadata: strings.Repeat("m", 1024)}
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
			require.Equal(t, tt.unsupported, errors.Is(err, ErrUnsupported), "%v", err)
		})
	}
}

func TestSearchForOtherGroupsOutlastsThrottling(t *testing.T) {
	b, _ := onEventHubs(t)
	b.CreateTopic("a", 1, nil)
	commitAs(t, b, "a", map[string]string{"first": metadataWithFingerprint(1)})
	throttled := 0
	b.ControlKey(int16(kmsg.ListGroups), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
		resp.ErrorCode = kerr.PolicyViolation.Code
		throttled++
		return resp, nil, throttled <= 3
	})
	o := groupOptions(b, "second", "a")
	o.FindOtherGroups = true
	require.Equal(t, "first", startMember(t, o).awaitClaims(1)[0].OtherGroup)
}
