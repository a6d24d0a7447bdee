package delay_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestReplayKeepsOnlyItsOwnOriginalTimestamp(t *testing.T) {
	letter := func(pairs ...string) *delay.Record {
		return record("orders-dlq", headers(append([]string{"original-timestamp", "5"}, pairs...)...))
	}
	requireHeader(t, replay(t, toOrders, letter("original-topic", "orders")).Headers, "original-timestamp", "5")
	requireNoHeader(t, replay(t, toOrders, letter("kafka_dlt-original-topic", "orders")).Headers, "original-timestamp")

	conflicting := letter("original-topic", "carts", "original-partition", "0", "original-offset", "1", "kafka_dlt-original-topic", "orders")
	requireNoHeader(t, replay(t, toOrders, conflicting).Headers, "original-timestamp")
}

func TestOriginalTimestampDoesNotTellReplaysApart(t *testing.T) {
	older := replay(t, toOrders, record("orders-dlq", headers("original-topic", "orders")))
	newer := replay(t, toOrders, record("orders-dlq", headers("original-topic", "orders", "original-timestamp", "5")))
	require.Zero(t, delay.CompareReplays(&older, &newer))
}
