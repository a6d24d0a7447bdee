package delay_test

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestDelayRecordRoundsTheLongestDelayUpAndAnExpiryDown(t *testing.T) {
	rec, err := delay.Delayed{ExpiresAt: time.UnixMicro(1790000000000999)}.RecordAfter("orders", math.MaxInt64)
	require.NoError(t, err)
	require.Equal(t, "9223372036855", string(delay.Find(rec.Headers, delay.HeaderDelayMS)))
	require.Equal(t, "1790000000000", string(delay.Find(rec.Headers, delay.HeaderDelayExpiresAt)))
}
