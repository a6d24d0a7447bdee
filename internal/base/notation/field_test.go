package notation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAgeIsSubtractedFromNowAndDelayIsAddedToNow(t *testing.T) {
	now := inBerlin(t, "2026-07-01T12:00:00Z")
	for text, want := range map[string]struct{ age, delay time.Duration }{
		"1w": {-7 * day, 7 * day}, "+1h": {-time.Hour, time.Hour}, "-1h": {-time.Hour, -time.Hour}, " in 2 hours ": {2 * time.Hour, 2 * time.Hour},
		"in -1h": {-time.Hour, -time.Hour}, "0": {}, "Now": {}, "15:00": {time.Hour, time.Hour}, "1782907201000": {time.Second, time.Second},
	} {
		age, err := AgeOrTime(text, now)
		require.NoError(t, err, text)
		require.Equal(t, want.age, age.Sub(now), text)
		delay, err := DelayOrTime(text, now, Today)
		require.NoError(t, err, text)
		require.Equal(t, want.delay, delay.Sub(now), text)
	}
}

func TestInvalidTimeErrorsSuggestAFix(t *testing.T) {
	for text, want := range map[string]string{
		"": "an age", "--1h": "an age", "in 2026-12-24": "an age", "5M": "m for minutes", "1y": "months and years vary",
		"1790000000": "before 2001", "1790000000000000": "13 digits", "2026-03-29 02:30": "daylight saving skips it",
	} {
		_, err := AgeOrTime(text, inBerlin(t, "2026-07-01T12:00:00Z"))
		require.ErrorContains(t, err, `is "`+text+`"`)
		require.ErrorContains(t, err, want)
	}
}

// FuzzAgeOrTime checks that AgeOrTime and DelayOrTime accept the same inputs, and that both parse Go durations and RFC
// 3339 times as package time does.
func FuzzAgeOrTime(f *testing.F) {
	for _, text := range []string{"1h30m", "+1h", "-1w", "in P1D", "now", "0", "1790000000000", "2026-12-24T10:00:00.5+01:00", "10:00 Asia/Tokyo", "-+1h"} {
		f.Add(text)
	}
	now := inBerlin(f, "2026-10-25T02:10:00+01:00")
	f.Fuzz(func(t *testing.T, text string) {
		age, err := AgeOrTime(text, now)
		delay, delayErr := DelayOrTime(text, now, Today)
		require.Equal(t, err == nil, delayErr == nil)
		if d, goErr := time.ParseDuration(text); goErr == nil && d >= 0 {
			require.NoError(t, err)
			require.True(t, age.Equal(now.Add(-d)) && delay.Equal(now.Add(d)))
		}
		if want, goErr := time.Parse(time.RFC3339Nano, text); goErr == nil {
			require.NoError(t, err)
			require.True(t, age.Equal(want) && delay.Equal(want))
		}
	})
}
