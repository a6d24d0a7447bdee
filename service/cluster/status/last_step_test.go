package status

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLastStepOfForecastIsLaterToReleaseWithoutIt(t *testing.T) {
	r := fullReport()
	r.Forecast.Day.Counts[24] = 3

	var b body
	b.addForecast(r.Forecast, 1)
	require.Equal(t, rangeBody{Counts: []int{}, Last: 3, Later: 3 + r.Forecast.Day.Later, Estimated: true}, b.Forecast.Ranges[2])

	got, err := parse(encode(t, r))
	require.NoError(t, err)
	require.Equal(t, r, got)
}
