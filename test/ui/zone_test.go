//go:build ui

package ui

import (
	"fmt"
	"net/url"
	"regexp"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"
)

var zoneButton = button("time zone")

func (b *tab) setBrowserZone(name string) {
	b.t.Helper()
	_, err := chromedp.Call(b.ctx, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: name})
	require.NoError(b.t, err)
}

// seeNoUTC checks that no time of day on the page, or in a bar's label, is in UTC.
func (b *tab) seeNoUTC() {
	b.t.Helper()
	const text = "document.body.textContent + [...document.querySelectorAll('[aria-label]')].map(e => e.ariaLabel)"
	require.NotRegexp(b.t, `\d\d:\d\d UTC`, value[string](b, text))
}

func TestTimesFollowTheChosenZone(t *testing.T) {
	t.Parallel()
	// The offset is negative and has minutes, and the zone has daylight saving.
	zone, err := time.LoadLocation("America/St_Johns")
	require.NoError(t, err)
	const utcLayout, localLayout = "2006-01-02 15:04:05 UTC", "2006-01-02 15:04:05 -07:00"
	soon := time.Now().UTC().Add(3 * time.Hour)
	winter := time.Date(soon.Year()+1, time.January, 1, 1, 2, 3, 0, time.UTC)
	summer := winter.AddDate(0, 6, 0)
	w := newWorld(t, sharedBroker(t))
	w.produce(w.order("soon", soon), w.deadLetter("dead", "Declined", "no funds"))
	w.start()
	w.awaitPending(1)
	w.awaitDeadLetters(1)
	b := w.logIn()
	b.setBrowserZone(zone.String())

	b.open("pending?due_from=" + winter.Format(time.RFC3339) + "&due_before=" + summer.Format(time.RFC3339))
	b.see(winter.Format(utcLayout), "Times are in UTC")
	b.click(zoneButton)
	b.see(fmt.Sprint(soon.Year(), "-12-31 21:32:03 -03:30"), fmt.Sprint(summer.Year(), "-06-30 22:32:03 -02:30"), "Times are in America/St_Johns")

	b.follow(link("^Pending$")) // The list arrives after the page.
	b.see(soon.In(zone).Format(localLayout))
	b.seeNoUTC()
	b.audit("zone-pending")

	b.follow(link("^Reschedule all"))
	b.see("A time without a zone is in America/St_Johns")
	b.fill(field("^New due time$"), soon.Add(time.Hour).In(zone).Format(localLayout))
	b.follow(button("^Preview$"))
	b.see("Reschedule 1 pending record to " + soon.Add(time.Hour).In(zone).Format(localLayout))
	b.fill(field("^New due time$"), soon.In(zone).Format(time.DateTime))
	b.follow(button("^Preview$"))
	b.see("Reschedule 1 pending record to " + soon.In(zone).Format(localLayout))

	b.open("history?q=soon")
	b.see(soon.In(zone).Format(localLayout), "A time without a zone is in America/St_Johns")
	b.seeNoUTC()

	b.open("?range=day")
	hour := soon.Truncate(time.Hour)
	bar := link("^" + regexp.QuoteMeta(hour.In(zone).Format("Jan 2 15:04")+" to "+hour.Add(time.Hour).In(zone).Format("Jan 2 15:04 -07:00")) + ": 1 record$")
	b.await("uitest.names(%s).length === 1", bar)
	w.produce(w.order("later", soon.Add(5*time.Hour)))
	b.await("uitest.names(%s).length === 2", link(": 1 record$")) // after a refresh
	require.Len(t, b.names(bar), 1)
	require.Regexp(t, `^(\d\d:30,)+\d\d:30$`, value[string](b, "[...document.querySelectorAll('.tick')].map(e => e.textContent).join()"))
	b.audit("zone-overview")
	b.click(button("^Live$"))
	b.seeMatch(`shows the state at \d\d:\d\d:\d\d -0[23]:30`)
	b.seeNoUTC()

	b.follow(link("^Month$"))
	b.see("Days are in UTC")
	require.NotEmpty(t, b.names(link(soon.Format(`^on Jan 2 \(UTC\)`))))

	b.follow(link("^Dead letters$"))
	b.follow(link("^Declined$"))
	b.seeNoUTC()
	b.audit("zone-dead-letters-group")
	b.follow(link("^30 days$"))
	b.see("Days are in UTC")

	b.open("dead-letters-replay?since=2020-01-01&topic=" + w.orders + "-dlq")
	b.see("since 2019-12-31 20:30:00 -03:30")
	b.seeNoUTC()
	b.click(zoneButton)
	b.see("since 2020-01-01 00:00:00 UTC")
	b.follow(link("^Pending$"))
	b.see(soon.Format(utcLayout), "Times are in UTC")
}

func TestTypedTimesAreInTheChosenZone(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	w.produce(w.deadLetter("dead", "Declined", "no funds"))
	w.start()
	w.awaitDeadLetters(1)
	b := w.logIn()
	b.setBrowserZone("Asia/Tokyo")
	search := func(page, label, text string) url.Values {
		b.open(page)
		value[bool](b, "document.querySelectorAll('form details').forEach(d => d.open = true) ?? true")
		b.fill(field(label), text)
		b.enter()
		return b.location().Query()
	}
	require.Equal(t, "18:33", search("dead-letters", "^Before", "18:33").Get("until"), "UTC is chosen")

	b.click(zoneButton)
	for typed, sent := range map[string]string{
		"18:33":             "18:33 Asia/Tokyo",
		" 2026-12-24 ":      "2026-12-24 Asia/Tokyo",
		"2026-12-24T10:00":  "2026-12-24T10:00 Asia/Tokyo",
		"18:33 UTC":         "18:33 UTC",
		"2026-12-24 10:00Z": "2026-12-24 10:00Z",
		"18:33-03:30":       "18:33-03:30",
		"2h":                "2h",
	} {
		require.Equal(t, sent, search("dead-letters", `^Before \(Asia/Tokyo\)`, typed).Get("until"))
		require.NotContains(t, b.text(), "not valid")
	}
	old := search("dead-letters?since=2020-01-01", "^Before", "18:33")
	require.Equal(t, "2020-01-01 UTC", old.Get("since"), "a link's time keeps its meaning")
	require.Equal(t, "18:33 Asia/Tokyo", search("dead-letters?until=18:33", "^Before", "18:33").Get("until"))
	require.Equal(t, "9:00 Asia/Tokyo", search("history?q=dead", "^Written since$", "9:00").Get("since"))
	require.Equal(t, "18:33", search("pending", "^Key$", "18:33").Get("key"))

	search("pending", "^Due before$", "2031-01-02 18:33")
	b.see("due before 2031-01-02 18:33:00 +09:00")
}

func TestNextRunsNameTheChosenZone(t *testing.T) {
	t.Parallel()
	b := openSample(t)
	b.setBrowserZone("Asia/Tokyo")
	b.follow(link("^Schedules$"))
	b.click(zoneButton)
	b.follow(link("^sales-report$"))
	b.seeMatch(`Europe/Berlin Asia/Tokyo \w+ [\d-]+ 0\d:\d\d:00 CES?T [\d-]+ \d\d:\d\d:00 \+09:00`)
	b.seeNoUTC()
	b.audit("zone-schedule")
}
