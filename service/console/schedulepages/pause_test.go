package schedulepages

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/schedules/manage"
)

func TestPreviewOfPauseListsTheRunsThatItStops(t *testing.T) {
	f := newFixture(t)
	f.set(&manage.Form{Name: "a", Target: "orders", Every: "1mo", Zone: "Asia/Tokyo", Start: "2090-01-31 09:00"})
	require.Regexp(t, "will not be sent.*2090-01-31 09:00:00 JST.*2090-02-28 09:00:00 JST", f.Get("schedule-change?action=pause&name=a").Text())
	require.Regexp(t, "First run that is not sent.*2090-01-31 00:00:00", f.Get("schedules-change?action=pause&target=orders").Text())
}
