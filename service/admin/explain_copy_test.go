package admin

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/testing/testkafka"
)

func shortRetention(t *testing.T) (*config.Config, testkafka.Broker) {
	t.Helper()
	b, c := testkafka.Fake(t), config.Default()
	b.CreateTopic("a-delay", 1, map[string]string{"retention.ms": "3600000"})
	c.Kafka.Brokers = b.Addrs()
	return c, b
}

func setCarry(c *config.Config, value string) {
	for i := range c.Sources {
		c.Sources[i].Carry = value
	}
}

func TestExplainFindsCarriedCopyOfDeletedRecord(t *testing.T) {
	c, b := shortRetention(t)
	setCarry(c, "true")
	first := delay.Record{Timestamp: time.Now().Add(-time.Minute).UnixMilli(), Headers: headers(delay.HeaderTargetTopic, "a", delay.HeaderDelayMS, "7200000")}
	copied := &kgo.Record{Topic: "a-delay"}
	for _, h := range delay.CopyOf(&first, [16]byte{}).Headers {
		copied.Headers = append(copied.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
	}
	testkafka.Produce(t, b, &kgo.Record{Topic: "a-delay"}, copied)
	testkafka.DeleteRecords(t, b, "a-delay", 1)

	for _, place := range []string{"a-delay/0/0", "a-delay/0/1"} {
		e, err := ExplainAt(t.Context(), c, place)
		require.NoError(t, err)
		require.Equal(t, []any{delay.Identity("a-delay", 0, 0, first.Timestamp), first.Timestamp + 7200000, "a-delay/0/0", int64(1)},
			[]any{e.DelayID, e.DueMS, e.CopyOf, *e.Offset})
	}
	_, err := ExplainAt(t.Context(), c, "a-delay/0/7")
	require.ErrorIs(t, err, fetch.ErrNoRecord)
}

func TestExplainFindsRescheduledCopyOfDeletedRecord(t *testing.T) {
	c, b := shortRetention(t)
	setCarry(c, "true") // Without carry or a commit that mentions copies, no copy of a deleted record is looked for.
	first := delay.Record{Timestamp: time.Now().Add(-time.Minute).UnixMilli(), Headers: headers(delay.HeaderTargetTopic, "a", delay.HeaderDelayMS, "7200000")}
	due := first.Timestamp + 600_000
	copied := &kgo.Record{Topic: "a-delay"}
	for _, h := range delay.RescheduledCopyOf(&first, [16]byte{}, due).Headers {
		copied.Headers = append(copied.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
	}
	testkafka.Produce(t, b, &kgo.Record{Topic: "a-delay"}, copied)
	testkafka.DeleteRecords(t, b, "a-delay", 1)

	e, err := ExplainAt(t.Context(), c, "a-delay/0/0")
	require.NoError(t, err)
	require.Equal(t, []any{due, "a-delay/0/0", int64(1)}, []any{e.DueMS, e.CopyOf, *e.Offset})
}

func TestSendWarnsIfDelayExceedsRetentionWithoutCarry(t *testing.T) {
	c, _ := shortRetention(t)
	for _, carry := range []string{"false", "true", "auto"} {
		setCarry(c, carry)
		var warning string
		_, err := Send(t.Context(), c, SendOptions{
			Topic: "a-delay", Count: 1, Warn: func(text string) { warning = text },
			Record: delay.Outgoing{Headers: headers(delay.HeaderTargetTopic, "a", delay.HeaderDelayMS, "7200000")},
		})
		require.NoError(t, err)
		if carry != "false" {
			require.Empty(t, warning)
		} else {
			require.Contains(t, warning, "set sources[].carry: true")
		}
	}
}
