//go:build ui

package ui

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSchedulesAreManagedInTheConsole(t *testing.T) {
	t.Parallel()
	b := openSample(t)
	b.follow(link("^Schedules$"))
	b.see("sales-report", "Europe/Berlin", "paused (1)")
	b.audit("schedules")
	for _, d := range []display{phone, desktopLight} {
		b.show(d)
		require.True(t, value[bool](b, "(n => n.scrollWidth <= n.clientWidth)(document.querySelector('.top nav'))"), "the navigation does not fit: %s", d.name)
	}

	b.follow(link("^sales-report$"))
	b.see("Next runs", "02:30:00")
	b.audit("schedule")
	b.follow(link("^Pause$"))
	b.see("even if an application writes it again")
	b.fill(field("^Reason$"), "year end")
	b.audit("schedule-pause")
	b.follow(button("^Pause schedule$"))
	b.see("sales-report is paused", "year end")

	b.errors.expect("status of 400 .*/schedule-change")
	b.follow(link("^Trigger$"))
	b.fill(field("^Planned run$"), "2026-01-05 03:00")
	b.follow(button("^Preview$"))
	b.see("the schedule has no run at")
	b.audit("schedule-trigger")
	b.fill(field("^Planned run$"), "")
	b.follow(button("^Trigger schedule$"))
	b.see("sales-report has one extra run", "searched all that Kafka keeps")
	b.audit("schedule-triggers")

	b.follow(link("^Delete$"))
	b.audit("schedule-change")
	b.follow(button("^Delete schedule$"))
	b.see("sales-report is deleted", "active (2)")

	createAndEditSchedule(b)
	applySchedules(b)
	pauseByFilter(b)
}

func createAndEditSchedule(b *tab) {
	const payload = "\n</textarea><b>two\nlines"
	b.errors.expect("status of 400 .*/schedule-set")
	b.follow(link("^New schedule$"))
	b.fill(field("^Name$"), "digest")
	b.fill(field("^Target$"), "orders")
	b.fill(field("^Cron$"), "30 2 * * *")
	b.fill(field("^Zone$"), "Asia/Nowhere")
	b.fill(field("^Value$"), payload)
	b.fill(field("^Headers$"), "team=finance\narea=north")
	b.follow(button("^Preview$"))
	b.see("Nothing was written", "Asia/Nowhere")
	b.audit("schedule-set")
	b.fill(field("^Zone$"), "Asia/Tokyo")
	b.follow(button("^Preview$"))
	b.see("02:30:00 JST", "17:30:00 UTC")
	b.follow(button("^Edit again$"))
	require.Equal(b.t, payload, value[string](b, "document.getElementById('value').value"))
	b.follow(button("^Preview$"))
	b.follow(button("^Save$"))
	b.see("digest is saved", "Payload 24 B") // CRLF would make it 26.

	b.follow(link("^Edit$"))
	b.fill(field("^Cron$"), "45 2 * * *")
	b.follow(button("^Preview$"))
	b.see("Changes cron State")
	b.follow(button("^Save$"))
	b.see("digest is saved", "02:45:00 JST")
}

func applySchedules(b *tab) {
	enter := func(names ...string) {
		yaml := "schedules:\n"
		for _, name := range names {
			yaml += "- {name: " + name + ", target: orders, every: 1h}\n"
		}
		b.follow(link("^Schedules$"))
		b.follow(link("^Apply YAML$"))
		b.fill(field("^YAML$"), yaml)
		b.fill(field("^File name$"), "jobs.yaml")
	}
	enter("stock-check", "settlement", "weekly-offers")
	b.follow(button("^Preview$"))
	b.see("file: (none) -> jobs.yaml")
	b.follow(button("^Save$"))

	enter("digest", "tick")
	b.click(field("^Prune$"))
	b.audit("schedules-apply")
	b.follow(button("^Preview$"))
	b.see("1 to create, 1 to change, 3 to delete")
	b.audit("schedules-preview")
	b.follow(button("^Save and delete 3 schedules$"))
	b.see("1 created, 1 changed, 3 deleted", "active (2)", "paused (0)")
}

func pauseByFilter(b *tab) {
	b.fill(field("^Target$"), "ord*")
	b.follow(button("^Search$"))
	b.audit("schedules-filtered")
	b.follow(link("^Pause$"))
	b.audit("schedules-change")
	b.follow(button("^Pause 2 schedules$"))
	b.see("2 schedules are paused", "paused (2)")
}
