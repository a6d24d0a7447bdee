package kafkaadmin

import (
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/lookup"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/internal/testing/testcommit"
	"delay-scheduler/internal/testing/testkafka"
)

func metadataWithFingerprint(fingerprint uint64) string {
	return testcommit.Empty(offset.Options{Fingerprint: fingerprint})
}

// commitAs commits partition 0 of a topic for each group, with that group's metadata.
func commitAs(t *testing.T, b testkafka.Broker, topic string, groups map[string]string) *Admin {
	t.Helper()
	admin, err := New(connection.Options{Brokers: b.Addrs()})
	require.NoError(t, err)
	t.Cleanup(admin.Close)
	for group, metadata := range groups {
		require.NoError(t, admin.Commit(t.Context(), group, map[string]map[int32]connection.Committed{topic: {0: {Metadata: metadata}}}))
	}
	return admin
}

func TestSchedulerGroupsOmitsOrdinaryConsumerGroups(t *testing.T) {
	test := func(t *testing.T, b testkafka.Broker) {
		name := testkafka.UniqueName(t)
		b.CreateTopic(name, 2, nil)
		b.CreateTopic(name+"-other", 1, nil)
		commitAs(t, b, name+"-other", map[string]string{name + "-elsewhere": metadataWithFingerprint(7)})
		admin := commitAs(t, b, name, map[string]string{
			name:                  metadataWithFingerprint(7),
			name + "-scheduler":   metadataWithFingerprint(8),
			name + "-candidate":   offset.Candidate,
			name + "-go-consumer": metadataWithFingerprint(0),
			name + "-accepted":    offset.Decision{Below: 1}.String(),
			name + "-plain":       "",
		})
		for _, n := range []int32{2, group.MaxNamedPartitions + 1} {
			var partitions []int32
			for p := range n {
				partitions = append(partitions, p)
			}
			search, err := admin.SearchSchedulers(t.Context(), name, map[string][]int32{name: partitions})
			require.NoError(t, err)
			require.Equal(t, []group.SchedulerGroup{
				{ID: name + "-candidate", Topics: map[string][]int32{name: nil}},
				{ID: name + "-scheduler", Topics: map[string][]int32{name: {0}}},
			}, search.Groups)
		}
	}
	testkafka.Each(t, test)
	t.Run("three brokers without batched OffsetFetch", func(t *testing.T) {
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(int16(kmsg.OffsetFetch), 7)
		test(t, testkafka.Fake(t, kfake.NumBrokers(3), kfake.MaxVersions(versions)))
	})
}

func TestSearchForSchedulerGroupsBatchesOffsetFetches(t *testing.T) {
	b := testkafka.Fake(t, kfake.SeedTopics(1, "a"))
	groups := map[string]string{"last": metadataWithFingerprint(1)}
	for i := range 149 {
		groups[strconv.Itoa(i)] = ""
	}
	admin := commitAs(t, b, "a", groups)
	var requests atomic.Int32
	b.ControlKey(int16(kmsg.OffsetFetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		requests.Add(1)
		return nil, nil, false
	})
	search, err := admin.SearchSchedulers(t.Context(), "own", map[string][]int32{"a": {0}})
	require.NoError(t, err)
	require.Len(t, search.Groups, 1)
	require.Equal(t, 150, search.Searched)
	require.EqualValues(t, 2, requests.Load())
}

func TestMemberDetectsCommitsOfOtherSchedulerGroup(t *testing.T) {
	b := testkafka.Fake(t, kfake.SeedTopics(2, "new", "candidate", "committed"))
	ours := metadataWithFingerprint(1)
	admin := commitAs(t, b, "new", map[string]string{"first": ours})
	commitAs(t, b, "candidate", map[string]string{"first": ours, "second": offset.Candidate})
	commitAs(t, b, "committed", map[string]string{"first": ours, "second": ours})
	b.ControlKey(int16(kmsg.ListGroups), func(req kmsg.Request) (kmsg.Response, error, bool) { // for one request only
		resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
		resp.ErrorCode = kerr.CoordinatorLoadInProgress.Code
		return resp, nil, true
	})
	others := otherGroupsOf(t, admin, "second", "new", "candidate", "committed")
	require.Equal(t, map[connection.TopicPartition]string{{Topic: "new"}: "first", {Topic: "candidate"}: "first", {Topic: "committed"}: "first"}, others)
}

// otherGroupsOf runs the lookup that a member makes at its start, for the first two partitions of each topic.
func otherGroupsOf(t *testing.T, admin *Admin, own string, topics ...string) map[connection.TopicPartition]string {
	t.Helper()
	var partitions []evidence.Partition
	for _, topic := range topics {
		partitions = append(partitions, evidence.Partition{Topic: topic}, evidence.Partition{Topic: topic, ID: 1})
	}
	search := admin.OtherGroupsLookup(own, zap.NewNop()).Begin(partitions)
	require.NoError(t, lookup.Run(t.Context(), search.Continue, func(error) {}))
	others := map[connection.TopicPartition]string{}
	for _, p := range partitions {
		var facts evidence.Facts
		search.AddTo(&facts, p, nil)
		for _, other := range facts.Others {
			others[connection.TopicPartition{Topic: p.Topic, Partition: p.ID}] += other.Group
		}
	}
	return others
}

func TestSearchForGroupsContinuesAfterFailuresButNotAfterRefusals(t *testing.T) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.OffsetFetch), 7)
	b := testkafka.Fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "a"), kfake.MaxVersions(versions))
	admin := commitAs(t, b, "a", map[string]string{"found": "x", "hidden": "x", "loading": "x"})
	fetch := []kmsg.Key{kmsg.OffsetFetch}
	hidden := b.Fault(kfake.Fault{Keys: fetch, Group: "hidden", Err: kerr.GroupAuthorizationFailed, Count: -1})
	b.Fault(kfake.Fault{Keys: fetch, Group: "loading", Err: kerr.CoordinatorLoadInProgress, Count: 1})

	search := admin.NewCommitSearch("own", map[string][]int32{"a": {0}}, "x")
	require.ErrorContains(t, search.Continue(t.Context()), `"loading"`)
	require.NoError(t, search.Continue(t.Context()))
	require.ErrorIs(t, search.Refusal, connection.ErrForbidden)
	require.EqualValues(t, 1, hidden.Hits())
	require.Equal(t, []evidence.OtherCommit{{Group: "found", Metadata: "x", Stopped: true}, {Group: "loading", Metadata: "x", Stopped: true}},
		search.Found.CommitsOf("a", 0))
}

func TestOnlyARefusalMakesTheRetentionOfOffsetsTheDefault(t *testing.T) {
	b := testkafka.Fake(t, kfake.NumBrokers(1))
	search := commitAs(t, b, "", nil).RetentionLookup(zap.NewNop()).Begin(nil)
	b.Proxy(0).Refuse()
	require.Error(t, search.Continue(t.Context()))
	b.Proxy(0).Resume()
	b.Proxy(0).Play(testkafka.EventHubs())
	require.NoError(t, search.Continue(t.Context()))
	var facts evidence.Facts
	search.AddTo(&facts, evidence.Partition{}, nil)
	require.Equal(t, 7*24*time.Hour, facts.KeptFor)
}
