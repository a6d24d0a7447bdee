package schedulepages

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/pendingapi/pendingservice"
)

func TestPagesKeepAPauseAndNameARefusedChange(t *testing.T) {
	b := testkafka.Fake(t)
	b.CreateTopic("orders-schedule", 1, spec.TopicSettings())
	c := config.Default()
	c.Kafka.Brokers, c.Schedules.Topics = b.Addrs(), []string{"*-schedule"}
	operator := webtest.Operator(t, Routes(pendingservice.New(c, zap.NewNop())))
	register := func(cron string) {
		testkafka.Produce(t, b, &kgo.Record{Topic: "orders-schedule", Key: []byte("report"), Value: []byte{}, Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte("orders")}, {Key: "schedule-cron", Value: []byte(cron)},
		}})
	}
	const one = "?topic=orders-schedule&name=report"
	do := func(action string) {
		operator.Submit(operator.Get("schedule-change"+one+"&action="+action), "schedule-change", url.Values{})
	}
	register("0 23 * * *")
	do("pause")
	register("0 23 * * *")
	register("0 24 * * *")

	require.Contains(t, operator.Get("schedules").Text(), "paused (1)")
	require.Contains(t, operator.Get("schedules").Text(), "invalid (1)")
	for _, page := range []string{"schedules?state=invalid", "schedule" + one} {
		require.Regexp(t, `was refused: cron expression "0 24`, operator.Get(page).Text())
	}
	do("resume")
	register("0 23 * * *")
	require.Contains(t, operator.Get("schedules").Text(), "active (1)")
}
