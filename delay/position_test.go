package delay_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestPositionRoundTripsAsTextAndJSON(t *testing.T) {
	for text, want := range map[string]delay.Position{
		"orders-dlq/0/42":                  {Topic: "orders-dlq", Offset: 42},
		"a/2147483647/9223372036854775807": {Topic: "a", Partition: 1<<31 - 1, Offset: 1<<63 - 1},
		"orders-dlq":                       {Topic: "orders-dlq", Partition: -1, Offset: -1},
	} {
		got, err := delay.ParsePosition(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got)
		require.Equal(t, text, got.String())

		b, err := json.Marshal(got)
		require.NoError(t, err)
		var back delay.Position
		require.NoError(t, json.Unmarshal(b, &back))
		require.Equal(t, want, back)
	}
}

func TestParsePositionRejectsMalformedTopicPartitionOffset(t *testing.T) {
	for _, text := range []string{
		"", "/", "a/", "a/1", "a/1/", "a/x/1", "a/1/x", "a/-1/1", "a/1/-1", "a/1/2/3", "/1/2", "a b/1/2", "..", "a/2147483648/1",
		"a/1/9223372036854775808", "\x1b[2J/1/2", strings.Repeat("a", 250) + "/1/2",
	} {
		_, err := delay.ParsePosition(text)
		require.ErrorIs(t, err, delay.ErrPosition, text)
	}
}
