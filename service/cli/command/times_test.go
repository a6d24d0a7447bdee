package command

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParseTimeAcceptsEachDocumentedFormat(t *testing.T) {
	now := time.Date(2026, 3, 4, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Time{
		"2026-03-05T01:02:03Z":              time.Date(2026, 3, 5, 1, 2, 3, 0, time.UTC),
		"2026-03-05T01:02:03.0001+01:00":    time.Date(2026, 3, 5, 0, 2, 3, int(time.Millisecond), time.UTC), // rounded up, so never early
		"1772625600000":                     now,
		"12:00:01":                          now.Add(time.Second),
		"90m":                               now.Add(90 * time.Minute),
		"now":                               now,
		"13:30":                             now.Add(90 * time.Minute),
		"11:00:00":                          now.Add(23 * time.Hour), // tomorrow
		"12:00:00":                          now.Add(24 * time.Hour),
		"2026-03-04T12:00:00.123456789Z":    now.Add(124 * time.Millisecond),
		"2020-01-01T00:00:00Z":              time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC), // a past time is allowed
		"2026-03-04T14:00:00.5000000+02:00": now.Add(500 * time.Millisecond),
	} {
		got, err := ParseTime(text, now)
		require.NoError(t, err, text)
		require.True(t, want.Equal(got), "%s: %s", text, got)
	}
	for _, text := range []string{"", "soon", "25:00:00", "05/03/2026"} {
		_, err := ParseTime(text, now)
		require.ErrorContains(t, err, `a date (2026-12-24), a date and time ("2026-12-24 10:00"), a time of day (15:04:05), RFC 3339 (2026-01-02T15:04:05Z) or epoch milliseconds`, text)
	}
	for _, text := range []string{"1772625600", "-5"} {
		_, err := ParseTime(text, now)
		require.ErrorContains(t, err, "before 2001", text)
	}
	hourAgo, err := ParsePast("1h", now)
	require.NoError(t, err)
	require.Equal(t, now.Add(-time.Hour), hourAgo)
}

func TestParseDelayRoundsUpToWholeMilliseconds(t *testing.T) {
	for text, want := range map[string]int64{
		"0s": 0, "30s": 30_000, "1h30m": 5_400_000, "90d": 7_776_000_000, "1ns": 1, "1.5ms": 2, "250ms": 250, "1w": 604_800_000, "PT5M": 300_000,
		"9223372036854775807ns": 9_223_372_036_855,
	} {
		got, err := ParseDelay(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "5", "-1s", "-1d", "d", "1y", "99999999999d"} {
		_, err := ParseDelay(text)
		require.Error(t, err, text)
	}
}
