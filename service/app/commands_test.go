package app

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/dev/measure"
)

// ordersDueAt starts a broker with a record in orders-delay for each due time. A record's value is its offset.
func ordersDueAt(t *testing.T, dues ...time.Time) (testkafka.Broker, *config.Config) {
	t.Helper()
	b := testkafka.Fake(t)
	for _, topic := range []string{"orders", "orders-delay", "orders-dlq"} {
		b.CreateTopic(topic, 1, nil)
	}
	for i, due := range dues {
		testkafka.Produce(t, b, &kgo.Record{
			Topic: "orders-delay", Key: []byte("order"), Value: []byte(strconv.Itoa(i)), Timestamp: time.Now().Add(-time.Hour),
			Headers: []kgo.RecordHeader{
				{Key: delay.HeaderTargetTopic, Value: []byte("orders")},
				{Key: delay.HeaderDeliverAt, Value: strconv.AppendInt(nil, due.UnixMilli(), 10)},
			},
		})
	}
	return b, testConfig(t, b.Addrs()...)
}

func TestExplainGivesDueTimeOrRefusal(t *testing.T) {
	written := time.Now().UnixMilli()
	explain := func(topic, ms string) (admin.Explanation, error) {
		return admin.Explain(config.Default(), &delay.Record{Topic: topic, Offset: -1, Timestamp: written, Value: []byte("v"), Headers: []delay.Header{
			{Key: []byte(delay.HeaderTargetTopic), Value: []byte("orders")},
			{Key: []byte("delay-ms"), Value: []byte(ms)},
		}})
	}

	e, err := explain("orders-delay", "60000")
	require.NoError(t, err)
	require.Nil(t, e.Refused)
	require.Equal(t, "orders", e.Target)
	require.Equal(t, written+60000, e.DueMS)

	e, err = explain("orders-delay", "tomorrow or so")
	require.NoError(t, err)
	require.NotNil(t, e.Refused)
	require.Contains(t, e.Refused.Detail, "delay-ms")
	require.Equal(t, "orders-dlq", e.DeadLetter)

	_, err = explain("orders", "60000")
	require.ErrorIs(t, err, admin.ErrNoSource)
}

func TestExplainAtExplainsTheStoredRecord(t *testing.T) {
	t.Parallel()
	due := time.Now().Add(time.Hour)
	_, c := ordersDueAt(t, time.Now(), due)

	e, err := admin.ExplainAt(t.Context(), c, "orders-delay/0/1")
	require.NoError(t, err)
	require.Equal(t, new(int64(1)), e.Offset)
	require.Equal(t, "orders", e.Target)
	require.Equal(t, due.UnixMilli(), e.DueMS)

	_, err = admin.ExplainAt(t.Context(), c, "orders-delay")
	require.ErrorIs(t, err, admin.ErrPosition)
}

func TestExplainAtReadsTheRecordAtAPosition(t *testing.T) {
	t.Parallel()
	_, c := ordersDueAt(t, time.Now(), time.Now())

	e, err := admin.ExplainAt(t.Context(), c, "orders-delay/0/1")
	require.NoError(t, err)
	require.Equal(t, "orders", e.Target)
	require.Contains(t, e.DelayID, "orders-delay/0/1/")

	_, err = admin.ExplainAt(t.Context(), c, "orders-delay/0/2")
	require.ErrorIs(t, err, fetch.ErrNoRecord)
}

func TestCheckMeasureRefusesWhatWouldNotBeDelivered(t *testing.T) {
	check := func(source string, d time.Duration) error {
		return admin.CheckMeasure(config.Default(), measure.Topics{Source: source, Targets: []string{"load"}}, measure.Fixed(d))
	}
	require.NoError(t, check("load-delay", time.Second))
	require.ErrorIs(t, check("no-source", time.Second), admin.ErrMeasure)
	require.ErrorIs(t, check("load-delay", 1000*24*time.Hour), admin.ErrMeasure)
}

func TestOffsetsCountsPendingAndDeliveredRecords(t *testing.T) {
	t.Parallel()
	due := time.Now().Add(time.Hour)
	b, c := ordersDueAt(t, time.Now(), due, time.Now())
	b.CreateTopic("other-delay", 1, nil)
	r := run(t, c)
	testkafka.ReadAll(t, b, "orders", 2, waitLimit)
	r.stop()
	require.NoError(t, r.ended())

	all, err := admin.Offsets(t.Context(), c, admin.OffsetsOptions{Topics: []string{"orders-delay"}, Read: 10})
	require.NoError(t, err)
	require.Len(t, all, 1)
	p := all[0]
	require.Equal(t, new(int64(1)), p.Committed)
	require.EqualValues(t, 3, p.LogEnd)
	require.NotNil(t, p.Counted)
	require.EqualValues(t, 1, p.Counted.Pending)
	require.EqualValues(t, 1, p.Counted.Done)
	require.Equal(t, due.UnixMilli(), p.Counted.NextDue.UnixMilli())
}

func TestLeaveRemovesAStoppedStaticMember(t *testing.T) {
	t.Parallel()
	b, c := ordersDueAt(t)
	c.Group.SessionTimeout = 2 * waitLimit // The member must not expire by itself.
	c.Group.RebalanceTimeout = 4 * waitLimit
	members := func() []kadm.DescribedGroupMember {
		groups, err := testkafka.Admin(t, b).DescribeGroups(t.Context(), c.Group.ID)
		require.NoError(t, err)
		return groups[c.Group.ID].Members
	}
	r := run(t, c)
	r.awaitReady()
	r.stop()
	require.NoError(t, r.ended())

	require.ErrorIs(t, admin.Leave(t.Context(), c, "another"), kafkaadmin.ErrNoInstance)
	require.Len(t, members(), 1)
	require.NoError(t, admin.Leave(t.Context(), c, c.Group.InstanceID))
	require.Empty(t, members())
}

func TestAcceptSendsOnlyHeldRecordsDueSinceTheCutoff(t *testing.T) {
	t.Parallel()
	cutoff := time.Now().Add(-10 * time.Minute)
	b, c := ordersDueAt(t, cutoff.Add(-time.Millisecond), cutoff)
	b.CreateTopic("other-delay", 1, nil)
	commitForTopicID(t, b, c.Group.ID, "orders-delay", offset.TopicID{1}) // as if a mirror had copied the commit
	r := run(t, c)

	var held []admin.HeldPartition
	var err error
	require.Eventually(t, func() bool {
		held, err = admin.Held(t.Context(), c, nil)
		return err != nil || len(held) > 0
	}, waitLimit, 20*time.Millisecond)
	require.NoError(t, err)
	require.Len(t, held, 1)
	require.Equal(t, "orders-delay", held[0].Topic)
	require.EqualValues(t, 2, held[0].Below)
	others, err := admin.Held(t.Context(), c, []string{"other-delay"})
	require.NoError(t, err)
	require.Empty(t, others)

	onePoll, cancel := context.WithCancel(t.Context())
	defer cancel()
	left, err := admin.AwaitAccepted(onePoll, c, held, func(int) { cancel() })
	require.NoError(t, err)
	require.Equal(t, held, left, "nothing is decided yet")

	require.NoError(t, admin.Accept(t.Context(), c, held, admin.Choice{Since: cutoff.UnixMilli(), Now: time.Now()}))
	require.EqualValues(t, 2, testkafka.Committed(t, b, setup.DecisionGroup(c), "orders-delay")[0].Offset)

	bounded, stop := context.WithTimeout(t.Context(), waitLimit)
	defer stop()
	reported := -1
	left, err = admin.AwaitAccepted(bounded, c, held, func(n int) { reported = n })
	require.NoError(t, err)
	require.Empty(t, left)
	require.Zero(t, reported)

	testkafka.ReadAll(t, b, "orders", 1, waitLimit)
	r.stop()
	require.NoError(t, r.ended())
	require.Equal(t, "1", string(testkafka.ReadExactly(t, b, "orders", 1)[0].Value))
}
