package notation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var monthSpellings = map[int][]string{
	1:         {"1mo", "1 month", "1MO", " 1 Month\r", "+1mo", "01mo", "P1M", "p1m", "P0Y1M", "0y1mo"},
	3:         {"3 months", "3months", "P3M"},
	12:        {"1y", "1Y", "1 yr", "1 year", "12mo", "P1Y"},
	14:        {"P1Y2M", "1y2mo", "1 year 2 months"},
	24:        {"2 years"},
	maxMonths: {"291y11mo"},
}

var refusedIntervals = map[error][]string{
	errMonths:    {"0mo", "P0M", "0y", "-1mo", "-P1M", "1.5mo", "0.5y", "1mo2d", "2d1mo", "1mo1mo", "1mo1y", "1y2M", "1y2m", "P1M2D", "P1MT1M"},
	errIntervalM: {"1M", "1 M", "1H30M"},
	errTooLong:   {"292y", "3504mo", "2147483647y", "4294967297mo", "99999999999999999999mo", "P99999999999999999999Y"},
	errDuration:  {"", "mo", "month", "monthly", "1", "P", "1e1mo"},
}

func TestIntervalIsWholeMonthsOrADuration(t *testing.T) {
	for want, texts := range monthSpellings {
		for _, text := range texts {
			months, d, err := Interval(text)
			require.NoError(t, err, text)
			require.Equal(t, want, months, text)
			require.Zero(t, d, text)
		}
	}
	for _, text := range []string{"1m", "PT1M", "1 min"} {
		months, d, err := Interval(text)
		require.NoError(t, err, text)
		require.Zero(t, months, text)
		require.Equal(t, time.Minute, d, text)
	}
	for want, texts := range refusedIntervals {
		for _, text := range texts {
			_, _, err := Interval(text)
			require.ErrorIs(t, err, want, text)
		}
	}
}

// FuzzInterval checks that Interval reads every duration as Duration does, and that no other duration takes months.
func FuzzInterval(f *testing.F) {
	f.Add("PT1M")
	for _, texts := range monthSpellings {
		for _, text := range texts {
			f.Add(text)
		}
	}
	for _, texts := range refusedIntervals {
		for _, text := range texts {
			f.Add(text)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		months, d, err := Interval(text)
		want, durationErr := Duration(text)
		require.Equal(t, want, d)
		if months == 0 {
			require.Equal(t, durationErr == nil, err == nil)
			return
		}
		require.NoError(t, err)
		require.ErrorIs(t, durationErr, errCalendar)
		again, _, err := Interval(FormatMonths(months))
		require.NoError(t, err)
		require.Equal(t, months, again)
	})
}

var calendarDaySpellings = map[int][]string{
	1:       {"1 calendar day", "1 calendar days", "+01 Calendar-Day\r", "1calendar_day"},
	14:      {"14 calendar days", "2 calendar weeks", " 2  CALENDAR WEEKS "},
	106_751: {"106751 calendar days"},
	0:       {"7d", "P1W", "168h", "1mo", "", "calendar", "1 calendar month", "1 calendar day 2h"},
}

func TestCalendarDaysHaveASpellingOfTheirOwn(t *testing.T) {
	for want, texts := range calendarDaySpellings {
		for _, text := range texts {
			days, err := CalendarDays(text)
			require.NoError(t, err, text)
			require.Equal(t, want, days, text)
		}
	}
	for want, texts := range map[error][]string{
		errDays:    {"calendar days", "0 calendar days", "-1 calendar day", "1.5 calendar days", "1mo 2 calendar days", "-9999999999 calendar weeks"},
		errTooLong: {"106752 calendar days", "15251 calendar weeks", "4294967297 calendar days", "99999999999999999999 calendar weeks"},
	} {
		for _, text := range texts {
			_, err := CalendarDays(text)
			require.ErrorIs(t, err, want, text)
		}
	}
}

// FuzzCalendarDays checks that no text is both calendar days and another interval, which an older release would run.
func FuzzCalendarDays(f *testing.F) {
	for _, texts := range calendarDaySpellings {
		for _, text := range texts {
			f.Add(text)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		days, err := CalendarDays(text)
		if days == 0 && err == nil {
			return
		}
		_, _, intervalErr := Interval(text)
		require.Error(t, intervalErr)
		again, _ := CalendarDays(FormatCalendarDays(days))
		require.Equal(t, days, again)
	})
}

func TestWholeDaysAreWrittenInDaysAndWeeksAlone(t *testing.T) {
	for want, texts := range map[int][]string{
		1:  {"1d", "1D", "P1D", " 1 day\r", "+1d", "1.0d"},
		16: {"16 days", "2w2d", "2 weeks 2 days", "P2W2D", "p16d"},
		0:  {"", "24h", "PT24H", "86400000ms", "1d24h", "P1DT24H", "1.5d", "0.5w", "0d", "-1d", "1..d", "999999d", "1mo", "1 calendar day"},
	} {
		for _, text := range texts {
			require.Equal(t, want, WholeDays(text), text)
		}
	}
}
