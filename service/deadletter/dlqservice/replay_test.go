package dlqservice

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/store"
)

// letters produces dead letters of a business topic and adds them to a store.
func letters(t *testing.T, b testkafka.Broker, s *store.Store, topic, origin string, values ...string) {
	t.Helper()
	records := make([]*kgo.Record, len(values))
	for i, v := range values {
		records[i] = &kgo.Record{Topic: topic, Key: []byte(strconv.Itoa(i)), Value: []byte(v), Headers: []kgo.RecordHeader{
			{Key: "type", Value: []byte("order")}, {Key: "original-topic", Value: []byte(origin)}, {Key: "retry-count", Value: []byte("5")},
		}}
	}
	testkafka.Produce(t, b, records...)
	id := topicID(t, b, topic)
	pages := map[int32]*deadletter.Page{}
	slices.SortFunc(records, func(a, b *kgo.Record) int { return int(a.Offset - b.Offset) })
	for _, r := range records {
		log := deadletter.Log{Cluster: "c", TopicID: id, Topic: topic, Partition: r.Partition}
		if pages[r.Partition] == nil {
			pages[r.Partition] = &deadletter.Page{Log: log, From: -1}
		}
		rec := delay.Record{Topic: topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			rec.Headers = append(rec.Headers, delay.Header{Key: []byte(h.Key), Value: h.Value})
		}
		p := pages[r.Partition]
		p.Incidents, p.Next = append(p.Incidents, deadletter.NewIncident(log, &rec)), r.Offset+1
	}
	for _, p := range pages {
		_, err := s.Add(t.Context(), []deadletter.Page{*p})
		require.NoError(t, err)
	}
}

func topicID(t *testing.T, b testkafka.Broker, topic string) offset.TopicID {
	t.Helper()
	found, err := testkafka.Admin(t, b).ListTopics(t.Context(), topic)
	require.NoError(t, err)
	return offset.TopicID(found[topic].ID)
}

// replayOperations returns Operations on an SQLite store.
func replayOperations(t *testing.T, b testkafka.Broker) (deadletter.Operations, *store.Store) {
	t.Helper()
	log := zaptest.NewLogger(t)
	c := settings(t, b.Addrs()...)
	c.Group.ID = testkafka.UniqueName(t)
	s, err := store.Open(t.Context(), store.Options{URL: filepath.Join(t.TempDir(), "letters.db")}, log)
	require.NoError(t, err)
	cluster, err := replayCluster(c, setup.ReplayGroup(c), log)
	require.NoError(t, err)
	d := deadletter.NewOperations(deadletter.Options{ReplayerOptions: deadletter.ReplayerOptions{Batch: 50}}, s, cluster, log)
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d, s
}

func TestReplaySendsDeadLetters(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		origin := testkafka.UniqueName(t)
		b.CreateTopic(origin, 2, nil)
		b.CreateTopic(origin+"-dlq", 3, nil)
		d, s := replayOperations(t, b)
		var values []string
		for i := range 400 {
			values = append(values, fmt.Sprint(i))
		}
		letters(t, b, s, origin+"-dlq", origin, values...)

		plan, err := d.Plan(t.Context(), deadletter.Request{})
		require.NoError(t, err)
		require.Equal(t, []deadletter.Tally{{Name: origin, Count: 400}}, plan.Targets)
		require.Empty(t, plan.Problems)
		for n, again := range []bool{false, true} {
			done, err := d.Replay(t.Context(), deadletter.Request{Again: again}, nil)
			require.NoError(t, err)
			require.Equal(t, deadletter.ReplayDone, done.State)
			require.EqualValues(t, 400, done.Sent)
			seen := map[string]int{}
			for _, r := range committed(t, b, origin, 400*(n+1)) {
				seen[string(r.Value)]++
				require.Contains(t, r.Headers, kgo.RecordHeader{Key: "type", Value: []byte("order")})
				require.Contains(t, r.Headers, kgo.RecordHeader{Key: "replay-count", Value: []byte("1")})
				require.False(t, slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == "retry-count" }))
			}
			require.Len(t, seen, 400)
			for v, times := range seen {
				require.Equal(t, n+1, times, v)
			}
		}
		nothing, err := d.Replay(t.Context(), deadletter.Request{}, nil)
		require.NoError(t, err)
		require.Zero(t, nothing.Selected)
	})
}

func TestDeadLetterStaysOpenIfTargetRejectsItsReplay(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		origin := testkafka.UniqueName(t)
		b.CreateTopic(origin, 1, map[string]string{"max.message.bytes": "2000"})
		b.CreateTopic(origin+"-dlq", 1, nil)
		d, s := replayOperations(t, b)
		large := incompressible(5000)
		letters(t, b, s, origin+"-dlq", origin, "1", string(large), "2", string(large), "3")
		done, err := d.Replay(t.Context(), deadletter.Request{}, nil)
		require.NoError(t, err)
		require.Equal(t, []int64{3, 2, 0}, []int64{done.Sent, done.Skipped, done.Left})
		require.Len(t, committed(t, b, origin, 3), 3)
		open, err := d.List(t.Context(), deadletter.Filter{States: []deadletter.State{deadletter.Open}}, deadletter.Order{})
		require.NoError(t, err)
		require.Len(t, open.Incidents, 2)
		require.Contains(t, open.Incidents[0].Note, "exceeds the target's size limit")
	})
}

func TestReplayToMissingTopicIsRefused(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		origin := testkafka.UniqueName(t)
		b.CreateTopic(origin+"-dlq", 1, nil)
		d, s := replayOperations(t, b)
		letters(t, b, s, origin+"-dlq", origin, "1")
		_, err := d.Replay(t.Context(), deadletter.Request{}, nil)
		require.ErrorIs(t, err, deadletter.ErrRequest)
		require.ErrorContains(t, err, origin+" does not exist")
		all, err := d.Replays(t.Context(), 10)
		require.NoError(t, err)
		require.Empty(t, all)
	})
}

func TestIncidentIsShownAsGoneFromKafkaIfDLQWasRecreated(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		origin := testkafka.UniqueName(t)
		topic := origin + "-dlq"
		b.CreateTopic(origin, 1, nil)
		b.CreateTopic(topic, 1, nil)
		d, s := replayOperations(t, b)
		letters(t, b, s, topic, origin, "hello")
		at := delay.Position{Topic: topic}
		shown, err := d.Show(t.Context(), at)
		require.NoError(t, err)
		require.Equal(t, "hello", shown.Value.Text)

		b.DeleteTopic(topic)
		b.CreateTopic(topic, 1, nil)
		testkafka.Produce(t, b, &kgo.Record{Topic: topic, Value: []byte("another")})
		shown, err = d.Show(t.Context(), at)
		require.NoError(t, err)
		require.Contains(t, shown.Gone, "recreated")
		done, err := d.Replay(t.Context(), deadletter.Request{}, nil)
		require.NoError(t, err)
		require.EqualValues(t, 1, done.Skipped)
	})
}

func TestReplayRetriesProduceErrorsAndCompresses(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, map[string]string{"max.message.bytes": "2000"})
		b.CreateTopic(topic+"-dlq", 1, nil)
		if fake, ok := b.(*testkafka.FakeCluster); ok {
			fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: topic, Err: kerr.PolicyViolation, Count: 3})
		}
		d, s := replayOperations(t, b)
		values := []string{"1", strings.Repeat("line ", 2000), "2"}
		letters(t, b, s, topic+"-dlq", topic, values...)
		done, err := d.Replay(t.Context(), deadletter.Request{}, nil)
		require.NoError(t, err)
		require.Equal(t, []int64{3, 0, 0}, []int64{done.Sent, done.Skipped, done.Left})
		var got []string
		for _, r := range committed(t, b, topic, 3) {
			got = append(got, string(r.Value))
		}
		require.Equal(t, values, got)
	})
}

func incompressible(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}
