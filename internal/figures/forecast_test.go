package figures

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRangesReachTheEndOfTheirPeriod(t *testing.T) {
	now := time.Date(2026, 1, 2, 22, 50, 30, 5e8, time.UTC)
	for i, period := range []time.Duration{time.Minute, time.Hour, 24 * time.Hour, 30 * 24 * time.Hour} {
		r := NewForecast(now).Ranges()[i]
		from, to := r.Bounds(len(r.Counts) - 1)
		require.WithinRange(t, now.Add(period), from, to)
	}
}
