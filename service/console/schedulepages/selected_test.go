package schedulepages

import (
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

func TestSchedulesAreChangedByFilterAsPreviewed(t *testing.T) {
	b := testkafka.Fake(t)
	b.CreateTopic("orders-schedule", 1, spec.TopicSettings())
	c := config.Default()
	c.Kafka.Brokers, c.Schedules.Topics, c.DeadLetters.Mask = b.Addrs(), []string{"*-schedule"}, []string{"card"}
	service := pendingservice.New(c, zap.NewNop())
	set := func(name, tenant string) {
		form := &manage.Form{Name: name, Target: "orders", Every: "1h", Value: `{"card":"4242"}`, Headers: map[string]string{"tenant": tenant}}
		_, err := service.ChangeSchedules(t.Context(), pendingservice.Caller{Trusted: true}, manage.Request{Action: manage.Set, By: "ann", Forms: []*manage.Form{form}}, false)
		require.NoError(t, err)
	}
	set("first", "<b>")
	set("foreign", "other")
	routes := Routes(service)
	const list, pause = "schedules?header=tenant%3D%3Cb%3E&field=&target=", "schedules-change?action=pause&header=tenant%3D%3Cb%3E"

	operator := webtest.Operator(t, routes)
	page := operator.Get(list)
	require.Contains(t, page.Text(), "first")
	require.NotContains(t, page.Text(), "foreign")
	require.NotContains(t, page.HTML, "<b>")
	require.Contains(t, page.HTML, "schedules-change?action=pause&amp;header=tenant%3D%3Cb%3E&amp;topic=orders-schedule")
	for _, link := range []string{"schedules", list + "&text=fi", list + "&state=active", "schedules?header=tenant%3Dnone"} {
		require.NotContains(t, operator.Get(link).HTML, "schedules-change", link)
	}
	for _, link := range []string{"schedules?header=tenant", "schedules?field=card%3D4242", "schedules-change?action=delete&header="} {
		require.Equal(t, http.StatusBadRequest, operator.Get(link).Status, link)
	}
	require.Contains(t, operator.Get("schedules?header=tenant").HTML, `value="tenant"`)

	ask := operator.Get(pause)
	require.Contains(t, ask.Text(), "Pause 1 schedule?")
	set("second", "<b>")
	ask = operator.Submit(ask, selectedRoute, nil)
	require.Equal(t, http.StatusConflict, ask.Status)
	require.Contains(t, ask.Text(), "Pause 2 schedules?")
	require.Contains(t, operator.Submit(ask, selectedRoute, url.Values{"reason": {"audit"}}).Text(), "2 schedules are paused.")
	require.Contains(t, operator.Get("schedules").Text(), "active (1)")

	viewer := webtest.Viewer(t, routes)
	require.NotContains(t, viewer.Get(list).HTML, "schedules-change")
	require.NotContains(t, viewer.Get("schedules-change?action=delete&target=orders").HTML, "digest")
	stranger := webtest.Stranger(t, routes)
	for _, link := range []string{list, pause, "schedules?key=first", "schedules?payload=card"} {
		require.Equal(t, http.StatusForbidden, stranger.Get(link).Status, link)
	}
}
