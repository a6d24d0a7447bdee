package load

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLoadGeneratorObeysRateCountAndDuration(t *testing.T) {
	const ms, unlimited = time.Millisecond, math.MaxInt
	for _, c := range []struct {
		plan       Plan
		elapsed    time.Duration
		written, n int
		last       bool
	}{
		{Plan{Rate: 1000, Count: unlimited, Duration: time.Second}, 500 * ms, 400, 100, false},
		{Plan{Rate: 1000, Count: unlimited, Duration: time.Second}, 1500 * ms, 900, 100, true},
		{Plan{Rate: 1000, Count: 450}, 500 * ms, 400, 50, true},
		{Plan{Rate: 1000, Count: 450, Duration: 100 * ms}, 500 * ms, 40, 60, true},
		{Plan{Count: 1000}, time.Hour, 900, 100, true},
		{Plan{Count: unlimited, Duration: 200 * ms}, 100 * ms, 0, BatchRecords, false},
		{Plan{Count: unlimited, Duration: 200 * ms}, 200 * ms, 0, BatchRecords, true},
		{Plan{}, 0, 0, 0, true},
	} {
		n, last := c.plan.next(c.elapsed, c.written)
		require.Equal(t, c.n, n, "%+v", c)
		require.Equal(t, c.last, last, "%+v", c)
	}
}

func TestFixedIntervalLoadWritesFirstRecordAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, at := time.Now(), []time.Duration(nil)
		written, err := Every(time.Second, 3).Run(t.Context(), start, func(now time.Time, _, n int) error {
			require.Equal(t, 1, n)
			at = append(at, now.Sub(start))
			return nil
		})
		require.NoError(t, err)
		require.Equal(t, 3, written)
		require.Equal(t, []time.Duration{0, time.Second, 2 * time.Second}, at)
	})
}
