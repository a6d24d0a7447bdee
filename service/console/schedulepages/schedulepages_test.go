package schedulepages

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/schedules/manage"
)

func TestSchedulePagesEnforceUserPermissions(t *testing.T) {
	b := testkafka.Fake(t)
	b.CreateTopic("orders-schedule", 1, spec.TopicSettings())
	c := config.Default()
	c.Kafka.Brokers, c.Schedules.Topics, c.DeadLetters.Mask = b.Addrs(), []string{"*-schedule"}, []string{"card"}
	service := pendingservice.New(c, zap.NewNop())
	r := manage.Request{Action: manage.Set, By: "ann"}
	for i := range pageSize + 1 {
		r.Forms = append(r.Forms, &manage.Form{Name: fmt.Sprintf("<b>%02d", i), Target: "orders", Cron: "30 2 * * *", Zone: "Asia/Tokyo", Value: `{"card":"4242-4242"}`})
	}
	_, err := service.ChangeSchedules(t.Context(), pendingservice.Caller{Trusted: true}, r, false)
	require.NoError(t, err)
	routes := Routes(service)
	const one = "?topic=orders-schedule&name=%3Cb%3E07"

	operator := webtest.Operator(t, routes)
	list := operator.Get("schedules")
	require.Contains(t, list.Text(), "50 of 51 schedules")
	require.NotContains(t, list.HTML, "<b>")
	ask := operator.Get("schedule-change" + one + "&action=trigger")
	require.Contains(t, ask.Text(), "02:30:00 JST")
	require.Contains(t, ask.Text(), "17:30:00 UTC")
	ask = operator.Get("schedule-change" + one + "&action=pause")
	require.Contains(t, ask.Text(), "even if an application writes it again")
	done := operator.Submit(ask, "schedule-change", url.Values{"reason": {"audit"}})
	require.Contains(t, done.Text(), "pause by on-call: audit")
	require.NotContains(t, done.HTML, "4242-4242")

	viewer := webtest.Viewer(t, routes)
	require.NotContains(t, viewer.Get("schedule"+one).HTML, "schedule-change")
	require.NotContains(t, viewer.Get("schedule-change"+one+"&action=delete").Text(), "Delete schedule")

	stranger := webtest.Stranger(t, routes)
	counts := stranger.Get("schedules").Text()
	require.Contains(t, counts, "paused (1)")
	require.NotContains(t, counts, "<b>")
	for _, link := range []string{"schedules?text=b", "schedule" + one, "schedule-change" + one + "&action=delete"} {
		require.Equal(t, http.StatusForbidden, stranger.Get(link).Status, link)
	}
}

func TestPageSaysThatSchedulesAreOff(t *testing.T) {
	page := webtest.Reader(t, Routes(pendingservice.New(config.Default(), zap.NewNop()))).Get("schedules")
	require.Contains(t, page.Text(), "Set schedules.topics")
}
