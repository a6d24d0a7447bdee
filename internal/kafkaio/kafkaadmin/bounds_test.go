package kafkaadmin

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

func TestOffsetLookupReturnsStartAndEndOfEachPartition(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		a, one, two := startAdmin(t, b), testkafka.UniqueName(t), testkafka.UniqueName(t)
		b.CreateTopic(one, 2, nil)
		b.CreateTopic(two, 1, nil)
		testkafka.WriteBatch(t, b, testkafka.Numbered(one, 1, 0, 5)...)

		all, why, err := a.AllBounds(t.Context(), one, two)

		require.NoError(t, err)
		require.Empty(t, why)
		require.Equal(t, map[string]map[int32]Bounds{one: {0: {}, 1: {End: 5, Stable: 5}}, two: {0: {}}}, all)
		none, _, err := a.AllBounds(t.Context())
		require.NoError(t, err)
		require.Empty(t, none)
	})
}

func TestOffsetLookupOmitsFailingTopicAndSaysWhy(t *testing.T) {
	fake := testkafka.Fake(t)
	fake.CreateTopic("a", 2, nil)
	fake.CreateTopic("b", 1, nil)
	defer fake.Leaderless("a", 1)()

	all, why, err := startAdmin(t, fake).AllBounds(t.Context(), "a", "b", "none")

	require.NoError(t, err)
	require.Equal(t, map[string]map[int32]Bounds{"b": {0: {}}}, all)
	require.ErrorContains(t, why["a"], "partition 1")
	require.ErrorIs(t, why["none"], connection.ErrUnknownTopic)
}

func TestAdminReturnsConsumerGroupLagPerTopic(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		a, topic, other, group := startAdmin(t, b), testkafka.UniqueName(t), testkafka.UniqueName(t), testkafka.UniqueName(t)
		b.CreateTopic(topic, 3, nil)
		b.CreateTopic(other, 1, nil)
		for p := range int32(3) {
			testkafka.WriteBatch(t, b, testkafka.Numbered(topic, p, 0, 5)...)
		}
		bounds, _, err := a.AllBounds(t.Context(), topic, other)
		require.NoError(t, err)
		none, err := a.Lags(t.Context(), group, bounds)
		require.NoError(t, err)
		require.Empty(t, none, "who has committed nothing is not behind")

		var read kadm.Offsets
		read.Add(kadm.Offset{Topic: topic, Partition: 0, At: 5, LeaderEpoch: -1})
		read.Add(kadm.Offset{Topic: topic, Partition: 1, At: 2, LeaderEpoch: -1})
		require.NoError(t, testkafka.Admin(t, b).CommitAllOffsets(t.Context(), group, read))
		lags, err := a.Lags(t.Context(), group, bounds)
		require.NoError(t, err)
		require.Equal(t, map[string]Lag{topic: {Offsets: 3, Next: map[int32]int64{1: 2}}}, lags)
		groups, err := a.Groups(t.Context())
		require.NoError(t, err)
		require.Contains(t, groups, group)
	})
}

func TestOffsetLookupFindsFirstRecordAtOrAfterTimestamp(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		a, topic := startAdmin(t, b), testkafka.UniqueName(t)
		b.CreateTopic(topic, 2, nil)
		at := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
		for i := range 5 {
			testkafka.WriteBatch(t, b, &kgo.Record{Topic: topic, Timestamp: at.Add(time.Duration(i) * time.Minute)})
		}
		for _, c := range []struct {
			since time.Time
			start int64
		}{{time.Time{}, 0}, {at.Add(-time.Minute), 0}, {at.Add(2 * time.Minute), 2}, {at.Add(2*time.Minute + time.Millisecond), 3}, {at.Add(time.Hour), 5}} {
			all, why, err := a.BoundsSince(t.Context(), c.since, topic)

			require.NoError(t, err)
			require.Empty(t, why)
			require.Equal(t, map[int32]Bounds{0: {Start: c.start, End: 5, Stable: 5}, 1: {}}, all[topic], "since %v", c.since)
		}
	})
}
