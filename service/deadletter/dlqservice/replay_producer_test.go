package dlqservice

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/deadletter"
)

// committed reads n records of a topic with read_committed isolation.
func committed(t *testing.T, b testkafka.Broker, topic string, n int) []*kgo.Record {
	t.Helper()
	return testkafka.ReadAll(t, b, topic, n, timeout, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
}

func TestReplayCommitsRecordsAndProgressInOneTransaction(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		origin := testkafka.UniqueName(t)
		letters := origin + "-dlq"
		b.CreateTopic(origin, 1, map[string]string{"max.message.bytes": "2000"})
		b.CreateTopic(letters, 2, nil)
		c := settings(t, b.Addrs()...)
		c.Delivery = "exactly-once"
		cluster, err := replayCluster(c, setup.ReplayGroup(c), zaptest.NewLogger(t))
		require.NoError(t, err)
		defer cluster.Close()
		open := func() deadletter.Producer {
			o, err := cluster.Outlets.Open(letters)
			require.NoError(t, err)
			t.Cleanup(func() { _ = o.Close(t.Context()) })
			return o
		}
		record := func(topic, value string) delay.Outgoing {
			return delay.Outgoing{Topic: topic, Value: []byte(value), Tag: new(delay.Position)}
		}
		mark := deadletter.Checkpoint{Partition: 1, Below: 7, Replay: "r", TopicID: offset.TopicID{1}}

		first := open()
		marks, err := first.Own(t.Context())
		require.NoError(t, err)
		require.Empty(t, marks)
		require.NoError(t, first.Send(t.Context(), []delay.Outgoing{record(origin, "1")}, mark))

		further := mark
		further.Below++
		large := string(incompressible(5000))
		var refused *deadletter.RefusedError
		err = first.Send(t.Context(), []delay.Outgoing{record(origin, "x"), record(origin, large), record(origin, "y"), record(origin, large)}, further)
		require.ErrorAs(t, err, &refused)
		require.Len(t, refused.Why, 2)
		require.Contains(t, refused.Why[3], "exceeds the target's size limit")
		require.ErrorIs(t, first.Send(t.Context(), []delay.Outgoing{record(origin+"-nowhere", "x")}, further), deadletter.ErrStuck)

		second := open()
		marks, err = second.Own(t.Context())
		require.NoError(t, err)
		require.Equal(t, []deadletter.Checkpoint{mark}, marks)
		require.ErrorIs(t, first.Send(t.Context(), []delay.Outgoing{record(origin, "x")}, further), deadletter.ErrReplaced)
		_, err = first.Own(t.Context())
		require.ErrorIs(t, err, deadletter.ErrReplaced)
		require.Len(t, committed(t, b, origin, 1), 1)
	})
}
