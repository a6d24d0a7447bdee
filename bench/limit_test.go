package main

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLowestAndHighestDeliveryRateAreComputedFromTimestamps(t *testing.T) {
	var even []int64
	for ms := int64(0); ms < 20_000; ms += 10 {
		even = append(even, ms)
	}
	for name, c := range map[string]struct {
		times       []int64
		least, most float64
	}{
		"even":           {even, 100, 100},
		"a second late":  {even[100:], 90, 100},
		"starting burst": {slices.Concat(make([]int64, 50), even), 100, 105},
		"nothing":        {nil, 0, 0},
	} {
		least, most := windowRates(c.times, 10*time.Second, 5*time.Second)
		require.Equal(t, []float64{c.least, c.most}, []float64{least, most}, name)
	}
}
