package notation

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSingleDurationRefusesListWithoutCommas(t *testing.T) {
	for _, text := range []string{"30s 5m 1h", "1m 5m", "1m 90s", "0s 30s", "0 s 1 s", "1h 30m 2h", "1h30m 2h", "5 minutes 1 hour", "1s 5s 10s 30s 1m"} {
		_, err := SingleDuration(text)
		require.ErrorIs(t, err, errSeveral, text)
	}
	for _, text := range []string{"0", "30s", " 5 minutes ", "1h 30m", "-1h 30m", "1w 6d 23h 59m", "1 day 12 hours", "1h90m", "1h 0", "P1DT36H"} {
		want, err := Duration(text)
		require.NoError(t, err, text)
		got, err := SingleDuration(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
}

func FuzzSingleDuration(f *testing.F) {
	f.Add("1h 30m 2h")
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := SingleDuration(text); err == nil {
			want, err := Duration(text)
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	})
}
