package redelivery

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
)

func TestMain(m *testing.M) { testleak.Main(testkafka.Suite(m)) }

type fixture struct {
	Topic

	t      *testing.T
	broker testkafka.Broker
	admin  *kafkaadmin.Admin
}

func newFixture(t *testing.T, b testkafka.Broker) *fixture {
	name := testkafka.UniqueName(t)
	admin, err := kafkaadmin.New(connection.Options{Brokers: b.Addrs()})
	require.NoError(t, err)
	t.Cleanup(admin.Close)
	b.CreateTopic(name, 1, nil)
	b.CreateTopic(name+Suffix, 1, nil)
	return &fixture{Topic: Topic{Name: name + Suffix, Business: name, Group: name}, t: t, broker: b, admin: admin}
}

func (f *fixture) write(topic string, ages ...time.Duration) {
	for _, age := range ages {
		testkafka.Produce(f.t, f.broker, &kgo.Record{Topic: topic, Timestamp: time.Now().Add(-age)})
	}
}

func (f *fixture) commit(group string, at int64) {
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: f.Name, At: at, LeaderEpoch: -1})
	require.NoError(f.t, testkafka.Admin(f.t, f.broker).CommitAllOffsets(f.t.Context(), group, offsets))
}

// join starts a member of the group that reads one record and commits nothing.
func (f *fixture) join(topic string, opts ...kgo.Opt) {
	client := testkafka.Client(f.t, f.broker, append(opts, kgo.ConsumerGroup(f.Group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())...)
	require.NoError(f.t, client.PollRecords(f.t.Context(), 1).Err())
}

// unread returns the number of records that Examine reports.
func (f *fixture) unread() int64 {
	r := Examine(f.t.Context(), f.admin, []Topic{f.Topic})[0]
	require.NoError(f.t, r.Err)
	if !r.Unread {
		return 0
	}
	require.Positive(f.t, r.Records)
	return r.Records
}

var cases = map[string]struct {
	unread    int64
	badTarget bool
	prepare   func(*fixture)
}{
	"no group, no record": {0, true, func(*fixture) {}},
	"group deleted":       {2, true, func(f *fixture) { f.write(f.Name, 0, 0) }},
	"topic deleted":       {0, false, func(f *fixture) { f.Name += "-deleted" }},
	"deployment": {0, false, func(f *fixture) {
		f.write(f.Business, time.Minute)
		f.write(f.Name, time.Hour, time.Minute)
		f.commit(f.Group, 1)
	}},
	"group left behind": {2, true, func(f *fixture) {
		f.write(f.Name, time.Hour, time.Hour, 0)
		f.commit(f.Group, 1)
	}},
	"group left behind, no retry": {0, true, func(f *fixture) {
		f.write(f.Business, time.Hour)
		f.commit(f.Group, 0)
	}},
	"slow consumer": {0, false, func(f *fixture) {
		f.write(f.Name, time.Hour)
		f.join(f.Name)
	}},
	"slow consumer of KIP-848": {0, false, func(f *fixture) {
		f.write(f.Name, time.Hour)
		f.join(f.Name, kgo.WithContext(context.WithValue(context.Background(), "opt_in_kafka_next_gen_balancer_beta", true))) //nolint:staticcheck // franz-go's key
		group, err := f.admin.DescribeGroup(f.t.Context(), f.Group)
		require.NoError(f.t, err)
		f.t.Log("new protocol:", group.Next) // Brokers before Kafka 4.0 lack it.
	}},
	"consumer does not subscribe": {1, true, func(f *fixture) {
		f.write(f.Name, time.Hour)
		f.write(f.Business, 0)
		f.join(f.Business)
	}},
	"another group reads": {0, false, func(f *fixture) {
		f.write(f.Name, time.Hour, time.Hour)
		f.commit(f.Group, 1)
		f.join(f.Name)
		f.Group += "-old"
	}},
}

func TestTopicIsUnreadOnlyIfItsGroupIsGoneOrStaysAway(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		for name, c := range cases {
			t.Run(name, func(t *testing.T) {
				f := newFixture(t, b)
				c.prepare(f)
				require.Equal(t, c.unread, f.unread())
				target := ExamineTargets(t.Context(), f.admin, []Topic{f.Topic})[0]
				require.NoError(t, target.Err)
				require.Equal(t, c.badTarget, target.Unread)
			})
		}
	})
}

func TestTransactionMarkerIsNoUnreadRecord(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		f := newFixture(t, b)
		w := testkafka.NewTxnWriter(t, b, f.Name)
		w.Begin()
		w.Write(1)
		w.End(kgo.TryCommit)
		testkafka.ReadAll(t, b, f.Name, 1, time.Minute, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		f.commit(f.Group, 1)
		first, err := examiner{admin: f.admin}.firstUnread(t.Context(), f.Name, []string{f.Group})
		require.NoError(t, err)
		require.Empty(t, first)
	})
}

func TestUnreadRecordsAreFoundWithoutReadOnTheTopic(t *testing.T) {
	b := testkafka.Fake(t)
	f := newFixture(t, b)
	b.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: f.Name, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}}}
		return resp, nil, true
	})
	f.write(f.Name, time.Hour, time.Hour, time.Hour)
	require.EqualValues(t, 3, f.unread())
	f.commit(f.Group, 1)
	require.EqualValues(t, 2, f.unread())
	f.commit(f.Group, 2)
	require.Zero(t, f.unread(), "the last offset may be a marker")
}

func TestFailedSearchForOtherGroupsIsNoEvidence(t *testing.T) {
	b := testkafka.Fake(t)
	f := newFixture(t, b)
	f.write(f.Name, time.Hour)
	b.ControlKey(int16(kmsg.ListGroups), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
		resp.ErrorCode = kerr.UnknownServerError.Code
		return resp, nil, true
	})
	r := Examine(t.Context(), f.admin, []Topic{f.Topic})[0]
	require.Error(t, r.Err)
	require.False(t, r.Unread)
}
