package admin

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/produce"
)

func TestMalformedTopicPartitionOrOffsetIsRejected(t *testing.T) {
	at, err := parsePosition([]string{"orders-delay", "3", "42"})
	require.NoError(t, err)
	require.Equal(t, position{"orders-delay", 3, 42}, at)
	for _, parts := range [][]string{
		nil,
		{"a", "1"},
		{"a", "1", "2", "3"},
		{"", "1", "2"},
		{"a b", "1", "2"},
		{"a", "-1", "2"},
		{"a", "1", "-2"},
		{"a", "x", "2"},
		{"a", "1", ""},
		{"a", "2147483648", "1"},
		{"a", "1", "9223372036854775808"},
	} {
		_, err := parsePosition(parts)
		require.ErrorIs(t, err, ErrPosition, parts)
	}
}

func headers(pairs ...string) (all []delay.Header) {
	for i := 0; i < len(pairs); i += 2 {
		all = append(all, delay.Header{Key: []byte(pairs[i]), Value: []byte(pairs[i+1])})
	}
	return all
}

func TestSendCommandIdentifiesDeliveredRecordByHeaders(t *testing.T) {
	read := time.UnixMilli(1_700_000_000_500)
	forwarded := delay.Record{
		Topic: "orders", Offset: 5, Timestamp: 1_700_000_000_400,
		Headers: headers("delay-id", "a-delay/1/42/1600000000000", "delay-due", "1700000000390"),
	}

	d, ok := recognise(&forwarded, read)
	require.True(t, ok)
	require.Equal(t, position{"a-delay", 1, 42}, d.from)
	require.Equal(t, read, d.arrival.At, "the timestamp is the scheduler's own")
	require.EqualValues(t, 1_700_000_000_390, d.due.UnixMilli())

	forwarded.AppendTime = true
	d, _ = recognise(&forwarded, read)
	require.EqualValues(t, 1_700_000_000_400, d.arrival.At.UnixMilli(), "the broker's append time")

	dead := delay.Record{Topic: "a-dlq", Headers: headers("dlq-reason", "LOOP", "dlq-detail", "why",
		"original-topic", "a-delay", "original-partition", "1", "original-offset", "42")}
	d, ok = recognise(&dead, read)
	require.True(t, ok)
	require.Equal(t, position{"a-delay", 1, 42}, d.from)
	require.Equal(t, &Refused{"LOOP", "why"}, d.arrival.Refused)

	for _, stranger := range [][]delay.Header{nil, headers("delay-id", "x"), headers("delay-id", "a/b/c/d"), headers("dlq-reason", "LOOP")} {
		_, ok = recognise(&delay.Record{Headers: stranger}, read)
		require.False(t, ok)
	}
}

func newTestSender(t *testing.T) *sender {
	t.Helper()
	c := testConfig(t, "localhost:9092")
	s, err := newSender(c, SendOptions{
		Topic: "a-delay", Count: 1, Wait: true, Timeout: time.Second,
		Record: delay.Outgoing{Headers: headers("target-topic", "a", "delay-ms", "100")},
	})
	require.NoError(t, err)
	return s
}

func delivered(offset int64, late time.Duration) delivery {
	due := time.UnixMilli(1_700_000_000_100)
	return delivery{
		from: position{"a-delay", 0, offset}, id: delay.Identity("a-delay", 0, offset, 1_700_000_000_000), due: due,
		arrival: Arrival{Topic: "a", At: due.Add(late)},
	}
}

func TestSendCommandCountsRecordDeliveredBeforeProduceAck(t *testing.T) {
	s := newTestSender(t)

	s.arrived(delivered(7, 5*time.Millisecond))
	s.arrived(delivered(3, 5*time.Millisecond)) // another producer's record
	s.wrote(produce.Written{Partition: 0, Offset: 7, Timestamp: 1_700_000_000_000})

	r := s.result()
	require.Equal(t, 1, r.Arrived)
	require.Zero(t, r.Missing)
	require.Equal(t, 5*time.Millisecond, r.Max)
}

func TestSendCommandCountsEarlyAndDuplicateDeliveries(t *testing.T) {
	s := newTestSender(t)
	s.wrote(produce.Written{Partition: 0, Offset: 7, Timestamp: 1_700_000_000_000})

	s.arrived(delivered(7, -time.Millisecond))
	s.arrived(delivered(7, time.Millisecond))
	other := delivered(7, 0)
	other.id = "a-delay/0/7/1" // from an earlier topic with the same name
	s.arrived(other)

	r := s.result()
	require.Equal(t, 1, r.Early)
	require.Equal(t, 1, r.Duplicates)
}

func TestSendCommandKeepsNoRecordsOfOtherProducersInMemory(t *testing.T) {
	s := newTestSender(t)
	for o := range int64(3 * maxUnclaimed) {
		s.arrived(delivered(o, 0))
	}
	s.wrote(produce.Written{Partition: 0, Offset: 3*maxUnclaimed - 1, Timestamp: 1_700_000_000_000})

	s.arrived(delivered(5, 0)) // Send did not write offset 5, and has had a later offset acknowledged

	require.Empty(t, s.unclaimed[0].by)
	require.Equal(t, 1, s.result().Arrived)
}

func TestPendingCountIsExtrapolatedFromPartlyReadPartition(t *testing.T) {
	for name, c := range map[string]struct {
		p            PartitionOffsets
		n            int64
		exact, known bool
	}{
		"nothing behind":          {PartitionOffsets{}, 0, true, true},
		"not read":                {PartitionOffsets{Lag: 5}, 0, false, false},
		"all read":                {PartitionOffsets{Lag: 5, Counted: &Counted{Read: 5, Pending: 2, All: true}}, 2, true, true},
		"only the first of them":  {PartitionOffsets{Lag: 1000, Counted: &Counted{Read: 100, Pending: 1}}, 1, false, true},
		"half of them":            {PartitionOffsets{Lag: 1001, Counted: &Counted{Read: 101, Pending: 51}}, 501, false, true},
		"one read, and there are": {PartitionOffsets{Lag: 10, Counted: &Counted{Read: 1, Pending: 1}}, 1, false, true},
	} {
		n, exact, known := c.p.Estimate()
		require.Equal(t, c.n, n, name)
		require.Equal(t, c.exact, exact, name)
		require.Equal(t, c.known, known, name)
	}
}

func TestStepOfTestClockDoesNotUseUpTimeoutOfSendCommand(t *testing.T) {
	var ahead time.Duration
	defer wall.Follow(func() time.Duration { return ahead })()
	s := newTestSender(t)
	now := time.Now()
	s.lastDue = now.Add(time.Hour)
	require.False(t, s.timedOut(now))

	ahead = 2 * time.Hour

	require.False(t, s.timedOut(now))
	require.False(t, s.timedOut(now.Add(s.o.Timeout)))
	require.True(t, s.timedOut(now.Add(s.o.Timeout+time.Millisecond)))
}

func TestSendCommandRecognisesRecordRestampedDuringTheWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSender(t)
		acked := time.Now().UnixMilli()
		s.wrote(produce.Written{Offset: 7, Timestamp: acked - 5})
		arrive := func(timestamp int64) {
			s.arrived(delivery{from: position{"a-delay", 0, 7}, id: delay.Identity("a-delay", 0, 7, timestamp)})
		}

		arrive(acked - 6)
		arrive(acked + 1)
		require.Zero(t, s.result().Arrived, "these are from an earlier topic of the same name")

		arrive(acked - 2)
		require.Equal(t, 1, s.result().Arrived)
		require.Equal(t, delay.Identity("a-delay", 0, 7, acked-2), s.result().Records[0].ID)
	})
}
