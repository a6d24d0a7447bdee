//go:build ui

package ui

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScheduleIsPausedAndDeleted(t *testing.T) {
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
	b.fill(field("^Reason$"), "year end")
	b.follow(button("^Pause schedule$"))
	b.see("sales-report is paused", "year end")

	b.follow(link("^Delete$"))
	b.audit("schedule-change")
	b.follow(button("^Delete schedule$"))
	b.see("sales-report is deleted", "active (2)")
}
