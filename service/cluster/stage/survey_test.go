package stage

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTopicWriteRateIsOmittedWithoutRecentEndOffset(t *testing.T) {
	v, now := &Survey{}, time.Now()
	rate := func(after time.Duration, end *int64) *float64 {
		now = now.Add(after)
		stages := []Stage{{Topic: "orders", EndOffset: end}}
		v.addRates(stages, now)
		return stages[0].Rate
	}
	require.Nil(t, rate(0, new(int64(100))))
	require.Equal(t, new(5.0), rate(10*time.Second, new(int64(150))))
	require.Nil(t, rate(time.Hour, new(int64(900))), "nobody looked for an hour")
	require.Nil(t, rate(time.Second, new(int64(3))), "the topic was recreated")
	require.Nil(t, rate(time.Second, nil))
	require.Nil(t, rate(time.Second, new(int64(9))))
}
