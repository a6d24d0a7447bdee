package manage

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// monday is six days before Berlin's clocks go back.
const monday = "2090-10-23 00:00"

func inBerlin(every string) Request {
	return setForm(Form{Every: every, Zone: "Europe/Berlin", Start: monday})
}

func TestDaysAndWeeksKeepTheStartsLocalTime(t *testing.T) {
	f := setUp(t, 1)
	for _, tt := range []struct {
		form       Form
		when, next string
	}{
		{*inBerlin("P1W").Forms[0], "every 7 calendar days (Europe/Berlin)", "Mon 2090-10-30 00:00:00 CET"},
		{*inBerlin(`"P2W"`).Forms[0], "every 14 calendar days (Europe/Berlin)", "Mon 2090-11-06 00:00:00 CET"},
		{*inBerlin("30 days").Forms[0], "every 30 calendar days (Europe/Berlin)", "Wed 2090-11-22 00:00:00 CET"},
		{*inBerlin("168h").Forms[0], "every 168h", "Sun 2090-10-29 23:00:00 CET"},
		{*inBerlin("7d 1h").Forms[0], "every 169h", "Mon 2090-10-30 00:00:00 CET"},
		{Form{Every: "1w", Start: monday}, "every 168h", "Mon 2090-10-30 00:00:00 UTC"},
		{Form{Every: "1d", Zone: "Europe/Berlin"}, "every 24h", ""},
	} {
		s := f.must(setForm(tt.form)).Changes[0].Schedule
		require.Equal(t, tt.when, s.When())
		if tt.next != "" {
			require.Equal(t, tt.next, s.NextRuns[1].Format(runLayout))
		}
		f.must(Request{Action: Pause, Name: "a"})
		f.must(Request{Action: Resume, Name: "a"})
		require.Equal(t, s.NextRuns, f.show("a").NextRuns)
		f.must(Request{Action: Delete, Name: "a"})
	}
}

func TestOnlyANewIntervalBecomesCalendarDays(t *testing.T) {
	f := setUp(t, 1)
	f.produce(record("a", "", "schedule-every=7d", "schedule-zone=Europe/Berlin", "schedule-start=2090-10-23T00:00:00+02:00"))
	requireUnchanged := func(stored string, spellings ...string) {
		t.Helper()
		for _, every := range spellings {
			file, err := ReadFile(strings.NewReader("schedules:\n- {name: a, target: orders, zone: Europe/Berlin, start: " + monday + ", every: " + every + "}"))
			require.NoError(t, err)
			require.Equal(t, 1, f.must(Request{Action: Set, Forms: file.Schedules}).Unchanged, every)
		}
		d, err := f.Show(t.Context(), "", "a")
		require.NoError(t, err)
		require.Equal(t, stored, d.Schedule.Every)
		require.Equal(t, 1, f.must(Request{Action: Set, Forms: []*Form{new(d.Draft())}}).Unchanged, "the form as it is shown")
	}
	requireUnchanged("168h", "7d", "P1W", "168h")

	other := inBerlin("7d")
	other.Forms[0].Value = "new"
	plan := f.must(other)
	require.Equal(t, []string{"value"}, plan.Changes[0].Fields)
	require.Contains(t, strings.Join(plan.Warnings, "\n"), `set every to "7 calendar days"`)
	f.must(inBerlin("168h"))

	for _, step := range []struct {
		every, stored string
		same          []string
	}{
		{"7 calendar days", "7 calendar days", []string{"7d", "1w", "1 calendar week"}},
		{"1d", "1 calendar day", []string{"P1D"}},
		{"24h", "24h", []string{"1d", "PT24H"}},
		{"2w", "14 calendar days", []string{"14 days"}},
	} {
		plan := f.must(inBerlin(step.every))
		require.Contains(t, plan.Changes[0].Fields, "every")
		require.NotContains(t, strings.Join(plan.Warnings, "\n"), "elapsed")
		requireUnchanged(step.stored, step.same...)
	}
}

func TestNewIntervalUsesTheZoneAndStartThatAnEditKeeps(t *testing.T) {
	f := setUp(t, 1)
	f.must(inBerlin("168h"))
	edit := func(field string, form Form) string {
		r := setForm(form)
		r.Edit = &Edit{Named: map[string]bool{field: true}}
		f.must(r)
		return f.show("a").When()
	}
	require.Equal(t, "every 168h", edit("start", Form{Start: "2090-10-24"}))
	require.Equal(t, "every 14 calendar days (Europe/Berlin)", edit("every", Form{Every: "2w"}))
	require.Equal(t, "every 14 calendar days (Asia/Tokyo)", edit("zone", Form{Zone: "Asia/Tokyo"}))
}

func TestInvalidCalendarDaysAreRefusedWithTheFix(t *testing.T) {
	f := setUp(t, 1)
	for want, form := range map[string]Form{
		"days needs a zone":       {Every: "7 calendar days", Start: monday},
		"days needs a start":      {Every: "7 calendar days", Zone: "UTC"},
		"such as 7 calendar days": {Every: "1.5 calendar days", Zone: "UTC", Start: monday},
		"write 1w":                {Every: "weekly", Zone: "UTC", Start: monday},
		"both":                    {Every: "1 calendar day", Cron: "@daily", Zone: "UTC", Start: monday},
	} {
		_, err := f.do(setForm(form))
		require.ErrorIs(t, err, ErrInvalid)
		require.ErrorContains(t, err, want)
	}
}
