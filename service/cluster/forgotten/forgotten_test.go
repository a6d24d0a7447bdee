package forgotten

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
)

func timer(topic string) *kgo.Record {
	return &kgo.Record{Topic: topic, Headers: []kgo.RecordHeader{{Key: "target-topic", Value: []byte("invoices")}}}
}

// newCluster returns a cluster in which invoices-delay is forgotten.
func newCluster(t *testing.T) (*testkafka.FakeCluster, *config.Config) {
	t.Helper()
	fake := testkafka.Fake(t)
	for _, topic := range []string{"orders-delay", "invoices-delay"} {
		fake.CreateTopic(topic, 1, nil)
		testkafka.Produce(t, fake, timer(topic))
	}
	c, err := config.LoadChosen("", map[string]string{"kafka.brokers": fake.Addrs()[0]}, "orders")
	require.NoError(t, err)
	return fake, c
}

func commit(t *testing.T, fake *testkafka.FakeCluster, group, topic string) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, 0, -1)
	require.NoError(t, testkafka.Admin(t, fake).CommitAllOffsets(t.Context(), group, offsets))
}

func TestOnlyCommitsOfOtherGroupsShowAReader(t *testing.T) {
	t.Parallel()
	fake, c := newCluster(t)
	commit(t, fake, "other", "orders-delay")
	commit(t, fake, c.Group.ID, "invoices-delay")
	require.Equal(t, []string{"invoices-delay"}, Find(t.Context(), c), "the topic was removed from sources")

	commit(t, fake, "other", "invoices-delay")
	require.Empty(t, Find(t.Context(), c))
}

func TestMemberWithoutCommitIsAReader(t *testing.T) {
	t.Parallel()
	for _, group := range []string{"other", "orders-scheduler"} {
		fake, c := newCluster(t)
		member := testkafka.Client(t, fake, kgo.ConsumerGroup(group), kgo.ConsumeTopics("invoices-delay"), kgo.DisableAutoCommit())
		require.Len(t, member.PollFetches(t.Context()).Records(), 1)
		require.Empty(t, Find(t.Context(), c), group)
	}
}

func TestOldestOrNewestRecordMustHaveOurHeaders(t *testing.T) {
	t.Parallel()
	fake, c := newCluster(t)
	for topic, records := range map[string]string{"new-delay": "--xx", "old.retry.5m": "x---", "foreign-retry": "----", "business": "xxxx", "spring-retry": "s"} {
		fake.CreateTopic(topic, 1, nil)
		for _, kind := range records {
			rec := timer(topic)
			switch kind {
			case '-':
				rec.Headers = nil
			case 's':
				rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: "retry_topic-attempts", Value: []byte{0, 0, 0, 1}})
			}
			testkafka.Produce(t, fake, rec)
		}
	}
	require.Equal(t, []string{"invoices-delay", "new-delay", "old.retry.5m"}, Find(t.Context(), c))
}

func TestSearchIsSilentWithoutProof(t *testing.T) {
	t.Parallel()
	const onlyCreate = 1 << 5
	for name, answer := range map[string]struct {
		key    kmsg.Key
		change func(kmsg.Response)
	}{
		"some groups may be hidden": {kmsg.DescribeCluster, func(r kmsg.Response) {
			r.(*kmsg.DescribeClusterResponse).ClusterAuthorizedOperations = onlyCreate
		}},
		"the groups cannot be listed": {kmsg.ListGroups, func(r kmsg.Response) {
			r.(*kmsg.ListGroupsResponse).ErrorCode = kerr.ClusterAuthorizationFailed.Code
		}},
		"a group cannot be described": {kmsg.DescribeGroups, func(r kmsg.Response) {
			r.(*kmsg.DescribeGroupsResponse).Groups = []kmsg.DescribeGroupsResponseGroup{{Group: "other", ErrorCode: kerr.GroupAuthorizationFailed.Code}}
		}},
		"commits cannot be read": {kmsg.OffsetFetch, func(r kmsg.Response) {
			resp := r.(*kmsg.OffsetFetchResponse)
			resp.ErrorCode = kerr.GroupAuthorizationFailed.Code
			resp.Groups = []kmsg.OffsetFetchResponseGroup{{Group: "other", ErrorCode: resp.ErrorCode}}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fake, c := newCluster(t)
			commit(t, fake, "other", "orders-delay")
			require.NotEmpty(t, Find(t.Context(), c))
			fake.ControlKey(int16(answer.key), func(req kmsg.Request) (kmsg.Response, error, bool) {
				fake.KeepControl()
				resp := req.ResponseKind()
				answer.change(resp)
				return resp, nil, true
			})
			require.Empty(t, Find(t.Context(), c))
		})
	}
}

func TestSampleIsBoundedWhateverTheNumberOfPartitions(t *testing.T) {
	t.Parallel()
	const partitions = 50
	fake, c := newCluster(t)
	fake.CreateTopic("wide-delay", partitions, nil)
	var records []*kgo.Record
	for p := range int32(partitions) {
		records = append(records, &kgo.Record{Topic: "wide-delay", Partition: p})
	}
	testkafka.ProduceTo(t, fake, records...)
	var fetched atomic.Int64
	fake.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		for _, topic := range req.(*kmsg.FetchRequest).Topics {
			fetched.Add(int64(len(topic.Partitions)))
		}
		return nil, nil, false
	})

	require.Equal(t, []string{"invoices-delay"}, Find(t.Context(), c))
	require.EqualValues(t, 1+2*maxPartitions, fetched.Load())
}
