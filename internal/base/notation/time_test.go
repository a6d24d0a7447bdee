package notation

import (
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/require"
)

func inBerlin(t testing.TB, now string) time.Time {
	t.Helper()
	zone, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	at, err := time.Parse(time.RFC3339, now)
	require.NoError(t, err)
	return at.In(zone)
}

func resolve(t *testing.T, text, now string, which Occurrence) string {
	t.Helper()
	written, ok := ReadTime(text)
	require.True(t, ok, text)
	got, err := written.Resolve(inBerlin(t, now), which)
	if err != nil {
		return err.Error()
	}
	return got.Format(time.RFC3339Nano)
}

func TestDatesAreParsedWithTimeZoneAndDaylightSaving(t *testing.T) {
	for text, want := range map[string]string{
		"2026-12-24":                     "2026-12-24T00:00:00+01:00",
		"2026-12-24 10:00":               "2026-12-24T10:00:00+01:00",
		"2026-12-24 9:05":                "2026-12-24T09:05:00+01:00",
		"2026-07-24T10:00:30.25":         "2026-07-24T10:00:30.25+02:00",
		"2026-12-24 10:00Z":              "2026-12-24T10:00:00Z",
		"2026-12-24 utc":                 "2026-12-24T00:00:00Z",
		"2026-12-24 10:00:00 +0530":      "2026-12-24T10:00:00+05:30",
		"2026-12-24 10:00:00-08":         "2026-12-24T10:00:00-08:00",
		"2026-12-24 10:00 Asia/Tokyo":    "2026-12-24T10:00:00+09:00",
		"2026-03-29 01:59":               "2026-03-29T01:59:00+01:00",
		"2026-03-29 03:00":               "2026-03-29T03:00:00+02:00",
		"2026-10-25 03:00":               "2026-10-25T03:00:00+01:00",
		"2026-10-25 02:30+01:00":         "2026-10-25T02:30:00+01:00",
		"2026-03-08 America/Havana":      "2026-03-08T01:00:00-04:00", // midnight is skipped
		"2026-11-01 America/Havana":      "2026-11-01T00:00:00-04:00", // midnight is repeated
		"2026-03-29 02:30":               "a time that exists, but daylight saving skips it: write 2026-03-29T01:30:00+01:00 or 2026-03-29T03:30:00+02:00",
		"2026-10-25 02:30":               "a time with an offset, because daylight saving repeats it: write 2026-10-25T02:30:00+02:00 or 2026-10-25T02:30:00+01:00",
		"2026-12-24T10:00:00.123456789Z": "2026-12-24T10:00:00.123456789Z",
	} {
		require.Equal(t, want, resolve(t, text, "2026-07-01T12:00:00Z", Next), text)
	}
	for _, text := range []string{"", "UTC", "01/02/2026", "24.12.2026", "2026-02-30", "2026-12-24 25:00", "2026-12-24 10", "2026-12-24-10:00", "2026-12-2410:00", "10:00 PM", "10:00 EST", "10:00 Mars/Base"} {
		_, ok := ReadTime(text)
		require.False(t, ok, text)
	}
}

func TestTimeWithoutDateIsResolvedAcrossDaylightSaving(t *testing.T) {
	require.Equal(t, "2026-03-29T10:00:00+02:00", resolve(t, "10:00", "2026-03-28T12:00:00+01:00", Next))
	require.Equal(t, "2026-03-28T13:00:00+01:00", resolve(t, "13:00", "2026-03-29T12:00:00+02:00", Last))
	require.Equal(t, "2026-03-30T02:30:00+02:00", resolve(t, "02:30", "2026-03-29T12:00:00+02:00", Next))
	require.Equal(t, "2026-07-01T23:30:00Z", resolve(t, "23:30 UTC", "2026-07-02T01:00:00+02:00", Next))
	require.Contains(t, resolve(t, "02:30", "2026-03-28T12:00:00+01:00", Next), "skips it")
	require.Contains(t, resolve(t, "02:30", "2026-10-25T12:00:00+01:00", Last), "repeats it")
}

// FuzzTime checks that RFC 3339 keeps its meaning, and that Next is after now and Last is not.
func FuzzTime(f *testing.F) {
	for _, text := range []string{"2026-12-24T10:00:00.5+01:00", "2026-12-24 10:00", "02:30", "9:00:01,5 UTC"} {
		f.Add(text)
	}
	now := inBerlin(f, "2026-10-25T02:10:00+01:00")
	f.Fuzz(func(t *testing.T, text string) {
		written, ok := ReadTime(text)
		next, nextErr := written.Resolve(now, Next)
		last, lastErr := written.Resolve(now, Last)
		if want, err := time.Parse(time.RFC3339Nano, text); err == nil {
			require.True(t, ok)
			require.NoError(t, nextErr)
			require.True(t, want.Equal(next))
		}
		if ok && !written.HasDate() {
			require.True(t, nextErr != nil || next.After(now))
			require.True(t, lastErr != nil || !last.After(now))
		}
	})
}
