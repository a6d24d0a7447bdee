package testclock

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestScheduleThatStartsNowRunsAtOnce(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, d *dev) {
		for range 2 {
			monthly := schedule("monthly", "30d", "schedule-start", strconv.FormatInt(time.Now().UnixMilli(), 10))
			monthly.Topic = "reports-schedule"
			d.produce(monthly)
		}

		d.advance("1ms")
		require.Len(t, d.values("orders"), 1)
		require.Empty(t, d.advance("29d"))
		require.Equal(t, map[string]int{"orders": 1}, d.advance("2d"))
	})
}
