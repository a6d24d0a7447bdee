package calendar_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/cron/calendar"
)

func TestCronExpressionGivesNextRunTimesInItsZone(t *testing.T) {
	for _, test := range []struct{ name, expr, zone, after, want string }{
		{"weekdays", "30 2 * * MON-FRI", "Europe/Berlin", "2027-01-08T00:00:00Z", "2027-01-08T01:30:00Z 2027-01-11T01:30:00Z"},
		{"seconds", "*/20 * * * * *", "", "2027-01-08T00:00:19.999Z", "2027-01-08T00:00:20Z 2027-01-08T00:00:40Z"},
		{"descriptor", " @Weekly ", "", "2027-01-08T00:00:00Z", "2027-01-10T00:00:00Z"},
		{"last day", "0 0 L * *", "", "2028-02-01T00:00:00Z", "2028-02-29T00:00:00Z 2028-03-31T00:00:00Z"},
		{"fifth Monday in February", "0 0 * 2 MON#5", "Europe/Berlin", "2027-01-01T00:00:00Z", "2044-02-28T23:00:00Z"},
		{"missing time", "30 2 * * *", "Europe/Berlin", "2027-03-27T12:00:00Z", "2027-03-28T01:00:00Z 2027-03-29T00:30:00Z"},
		{"missing midnight", "@daily", "America/Santiago", "2027-09-04T12:00:00Z", "2027-09-05T04:00:00Z 2027-09-06T03:00:00Z"},
		{"missing day", "0 12 * * *", "Pacific/Apia", "2011-12-29T23:00:00Z", "2011-12-30T10:00:00Z 2011-12-30T22:00:00Z"},
		{"F-175 hourly", "9 * * * *", "Europe/London", "2027-03-28T00:00:00Z", "2027-03-28T00:09:00Z 2027-03-28T01:09:00Z 2027-03-28T02:09:00Z"},
		{"F-175 twice an hour", "15,45 * * * *", "Europe/London", "2027-03-28T00:30:00Z", "2027-03-28T00:45:00Z 2027-03-28T01:15:00Z"},
		{"F-175 range of hours", "9 0-6 * * *", "Europe/London", "2027-03-28T00:30:00Z", "2027-03-28T01:09:00Z 2027-03-28T02:09:00Z"},
		{"F-175 list of all hours", "9 0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23 * * *", "Europe/London", "2027-03-28T00:30:00Z", "2027-03-28T01:09:00Z"},
		{"range that ends in the missing hour", "9 0-1 * * *", "Europe/London", "2027-03-28T00:30:00Z", "2027-03-28T01:00:00Z 2027-03-28T23:09:00Z"},
		{"every other hour", "9 */2 * * *", "Europe/Berlin", "2027-03-28T00:00:00Z", "2027-03-28T01:00:00Z 2027-03-28T02:09:00Z"},
		{"repeated fixed time", "30 2 * * *", "Europe/Berlin", "2027-10-30T12:00:00Z", "2027-10-31T00:30:00Z 2027-11-01T01:30:00Z"},
		{"from within the repeated hour", "30 2 * * *", "Europe/Berlin", "2027-10-31T01:10:00Z", "2027-11-01T01:30:00Z"},
		{"repeated hour with a wildcard", "30 * * * *", "Europe/Berlin", "2027-10-31T00:00:00Z", "2027-10-31T00:30:00Z 2027-10-31T01:30:00Z"},
		{"end of a distant leap year", "0 12 * * *", "Europe/Berlin", "2040-12-30T12:00:00Z", "2040-12-31T11:00:00Z 2041-01-01T11:00:00Z"},
	} {
		t.Run(test.name, func(t *testing.T) {
			c, err := calendar.Parse(test.expr, test.zone)
			require.NoError(t, err)
			after, err := time.Parse(time.RFC3339, test.after)
			require.NoError(t, err)
			at := after.UnixMilli()
			for want := range strings.FieldsSeq(test.want) {
				var ok bool
				at, ok = c.Next(at)
				require.True(t, ok)
				require.Equal(t, want, time.UnixMilli(at).UTC().Format(time.RFC3339Nano))
			}
		})
	}
}

func TestInvalidCronExpressionOrZoneIsRejected(t *testing.T) {
	for _, test := range []struct{ expr, zone, want string }{
		{"", "", "has 0 fields"},
		{"0 0 12 * * * 2030", "", "has 7 fields"},
		{"61 * * * *", "", "61"},
		{"0 0 30 2 *", "", "never fires"},
		{"0 0 13 * FRI", "", "day 13 or weekday FRI, others only when both match"},
		{"0 0 */2 * MON", "", "ambiguous"},
		{"@every 5s", "", "or an interval"},
		{"@reboot", "", "is not @yearly"},
		{"TZ=UTC 0 0 * * *", "", "time zone separately"},
		{strings.Repeat("1,", 200) + "1 * * * *", "", "at most 256"},
		{"@daily", "Mars/Olympus", "is unknown"},
		{"@daily", "Local", "is unknown"},
		{"@daily", "localtime", "is unknown"},
		{"@daily", "Europe//Berlin", "is unknown"},
	} {
		_, err := calendar.Parse(test.expr, test.zone)
		require.ErrorContains(t, err, test.want, "%q in %q", test.expr, test.zone)
	}
}

func FuzzParse(f *testing.F) {
	for _, expr := range []string{"30 2 * * 1-5", "*/7 0 0 L-3 * ?", "0 0 15W 2 *", "0 22-2 * * 5#L", "@daily", ", * * * *"} {
		f.Add(expr, "Australia/Lord_Howe", uint32(1_800_000_000))
	}
	f.Fuzz(func(t *testing.T, expr, zone string, second uint32) {
		c, err := calendar.Parse(expr, zone)
		if err != nil {
			return
		}
		after := int64(second) * 1000
		next, ok := c.Next(after)
		require.True(t, ok)
		require.Greater(t, next, after)
		again, _ := c.Next(next - 1)
		require.Equal(t, next, again)
	})
}
