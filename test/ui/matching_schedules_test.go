//go:build ui

package ui

import "testing"

func TestSearchOfRecordsLeadsToTheMatchingSchedules(t *testing.T) {
	t.Parallel()
	b := openSample(t)
	b.follow(link("^Pending$"))
	b.fill(field("^Key$"), "sales-report")
	b.follow(button("^Search$"))
	b.see("1 schedule matches")
	b.audit("pending-schedules")
	b.follow(link("^List the schedules with this filter$"))
	b.follow(link("^sales-report$"))
	b.follow(link("^Pause$"))
	b.see("These and later runs will not be sent", "02:30:00")
}
