package schedulepages

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/targets"
)

func TestAnswerCountsRunsThatWaitForPausedTarget(t *testing.T) {
	b := testkafka.Fake(t)
	b.CreateTopic("orders-schedule", 1, spec.TopicSettings())
	b.CreateTopic("orders-delay", 2, nil)
	b.CreateTopic("orders", 1, nil)
	c := config.Default()
	c.Kafka.Brokers, c.Schedules.Topics = b.Addrs(), []string{"*-schedule"}
	service := pendingservice.New(c, zap.NewNop())
	f := fixture{webtest.Operator(t, Routes(service)), t, service}
	f.set(hourly("a", ""), hourly("b", ""))
	do := func(action, name string) string {
		return f.Submit(f.Get(web.Link("schedule-change", "action", action, "name", name)), "schedule-change", nil).Text()
	}
	require.NotContains(t, do("trigger", "b"), "paused target")
	_, err := service.SetPaused(t.Context(), pendingservice.Caller{Trusted: true}, targets.Request{Target: "orders", By: "ann"}, true)
	require.NoError(t, err)

	require.Contains(t, do("trigger", "a"), "1 run waits for a paused target")
	require.Contains(t, do("trigger", "a"), "2 runs wait for a paused target")
	require.Contains(t, do("pause", "a"), "2 runs wait for a paused target")
	require.Contains(t, f.Get("schedule-change?action=delete&name=a").Text(), "2 runs wait for a paused target")
	require.Contains(t, do("delete", "a"), "a is deleted. But 2 runs wait for a paused target")
}
