package manage

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/spec"
)

func TestChangeSoonAfterLastRunNeedsForce(t *testing.T) {
	const monthly, daily = "every=1mo;zone=UTC;start=2020-01-10T09:00:00Z", "cron=0 9 * * *"
	const oneHourLater = "every=1mo;zone=UTC;start=2020-01-10T11:00:00Z"
	for name, c := range map[string]struct {
		log  []string // each is DAY HOUR SETTINGS in March 2023, and the last is the operator's; no settings delete the schedule
		want string
	}{
		"later hour":            {[]string{"01 00 " + monthly, "10 10 " + oneHourLater}, "was due on Fri 2023-03-10 09:00:00 UTC"},
		"before the run":        {[]string{"01 00 " + monthly, "10 08 " + oneHourLater}, ""},
		"earlier hour":          {[]string{"01 00 " + monthly, "10 10 every=1mo;zone=UTC;start=2020-01-10T08:00:00Z"}, ""},
		"14 days later":         {[]string{"01 00 " + monthly, "10 10 every=1mo;zone=UTC;start=2020-01-24T09:00:00Z"}, "03-24"},
		"16 days later":         {[]string{"01 00 " + monthly, "10 10 every=1mo;zone=UTC;start=2020-01-26T09:00:00Z"}, ""},
		"yearly from next run":  {[]string{"01 00 " + monthly, "10 10 every=1y;zone=UTC;start=2023-04-10T10:00:00Z"}, ""},
		"weekly":                {[]string{"01 00 " + monthly, "10 10 every=168h;start=2023-03-17T09:00:00Z"}, "03-17"},
		"hourly":                {[]string{"01 00 " + monthly, "10 10 every=1h"}, ""},
		"paused meanwhile":      {[]string{"01 00 " + monthly, "10 10 paused=true;" + monthly, "10 10 paused=true;" + oneHourLater}, "03-10 09:00"},
		"paused before the run": {[]string{"01 00 " + monthly, "09 00 paused=true;" + monthly, "10 10 " + oneHourLater}, ""},
		"created again":         {[]string{"01 00 " + monthly, "11 00 ", "15 00 every=1mo;zone=UTC;start=2023-03-15T00:00:00Z"}, "03-10 09:00"},
		"created again as was":  {[]string{"01 00 " + monthly, "11 00 ", "15 00 " + monthly}, ""},
		"after a forced change": {[]string{"01 00 " + monthly, "10 10 " + oneHourLater, "10 10 jitter=1m;" + oneHourLater}, ""},
		"after many changes": {[]string{
			"01 00 " + monthly, "10 10 jitter=1s;" + monthly, "10 10 jitter=2s;" + monthly, "10 10 jitter=3s;" + monthly, "10 10 jitter=4s;" + monthly,
			"10 10 jitter=5s;" + monthly, "10 10 " + oneHourLater,
		}, "03-10 09:00"},
		"no run yet":          {[]string{"10 10 " + daily, "10 10 cron=0 11 * * *"}, ""},
		"compacted":           {[]string{"compacted", "11 00 " + monthly, "20 00 every=1mo;zone=UTC;start=2020-01-21T09:00:00Z"}, "was probably due on Fri 2023-03-10"},
		"cron's zone":         {[]string{"01 00 " + daily, "10 10 zone=America/New_York;" + daily}, "03-10 04:00:00 EST"},
		"before a short day":  {[]string{"01 00 zone=Europe/Berlin;" + daily, "25 10 zone=Europe/Berlin;cron=0 12 * * *"}, "03-25 09:00"},
		"weekdays to daily":   {[]string{"01 00 cron=0 9 * * MON-FRI", "10 10 " + daily}, ""},
		"cron twice each day": {[]string{"01 00 cron=0 8,9 * * *", "10 10 cron=0 11 * * *"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			part := &partition{
				versions: map[string]*version{}, lastRuns: map[string]pastRun{}, whole: keepAll,
				ledger: spec.NewLedger("", spec.NewQuota(1, 100, spec.Refusals{})),
			}
			var r retiming
			var now int64
			for offset, entry := range c.log {
				if entry == "compacted" {
					continue
				}
				at, err := time.Parse("2006-01-02 15", "2023-03-"+entry[:5])
				require.NoError(t, err)
				now = at.UnixMilli()
				rec := &delay.Record{Key: []byte("a"), Offset: int64(offset), Timestamp: now}
				if settings := entry[6:]; settings != "" {
					rec.Value = []byte{}
					rec.Headers = textHeaders(strings.Split("target-topic=orders;schedule-"+strings.ReplaceAll(settings, ";", ";schedule-"), ";")...)
				}
				r = retiming{earlier: part.lastRuns["a"], old: &version{}}
				if old := part.versions["a"]; old != nil {
					r.old = old
				}
				r.new, err = part.apply(rec)
				require.NoError(t, err)
			}
			why := r.tooSoon(new(spec.Parser), now)
			require.Equal(t, c.want == "", why == "", why)
			require.Contains(t, why, c.want)
		})
	}
}

func TestRunBetweenPlanAndWriteNeedsForceToo(t *testing.T) {
	f := setUp(t, 1)
	run := time.Now().Add(time.Hour).Truncate(time.Second)
	f.produce(record("a", "", "schedule-every=24h", "schedule-start="+run.Format(time.RFC3339)))
	p, err := f.Plan(t.Context(), edit(Form{Start: run.Add(time.Hour).Format(time.RFC3339)}, "start"))
	require.NoError(t, err)
	require.Empty(t, p.NeedsForce)
	p.checkRetimings(run.UnixMilli())
	require.ErrorContains(t, p.CheckForce(), "--force")
}
