package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/devbroker"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cli/command"
)

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

func TestTopicsCreateWithoutAlterConfigsCreatesAllTopics(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.CreateTopic("orders", 1, nil)
	b.CreateTopic("orders-delay", 1, testkafka.LogAppendTime())
	b.ControlKey(int16(kmsg.IncrementalAlterConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		resp.Resources = []kmsg.IncrementalAlterConfigsResponseResource{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}
		return resp, nil, true
	})
	create := "topics create --topic orders --yes --brokers " + b.Addrs()[0]

	r := scheduler(t, strings.Fields(create+" --consumer-group billing --fix-drift")...)
	require.Equal(t, command.ExitFailure, r.Code)
	require.Contains(t, r.Stdout, "created orders-billing-redelivery")

	r = testcli.RequireOK(t, scheduler(t, strings.Fields(create+" --consumer-group shipping")...))
	require.Contains(t, r.Stdout, "created orders-shipping-redelivery")
	require.Regexp(t, `warning: .*orders-delay.*grant AlterConfigs`, r.Stdout)
}

func TestTopicsCreateChangesNothingUnconfirmed(t *testing.T) {
	t.Parallel()
	a := aged{testkafka.Fake(t), t}
	create := "topics create --topic orders --partitions 1 --replication 1 --brokers " + a.Addrs()[0]
	testcli.RequireOK(t, scheduler(t, strings.Fields(create+" --yes")...))
	testkafka.SetTopicConfig(t, a, "orders", "max.message.bytes", "5000000")

	r := testcli.RequireOK(t, scheduler(t, strings.Fields(create+" --yes --dry-run")...))
	require.Contains(t, oneLine(r.Stdout), "orders-delay max.message.bytes 1114124 5065536 topics create changes it")
	require.Equal(t, command.ExitUsage, scheduler(t, strings.Fields(create)...).Code)
	require.Equal(t, "1114124", a.setting("orders-delay", "max.message.bytes"))
}

func TestTopicsCreateRefusesSourceWhoseSizeLimitTheServiceKeeps(t *testing.T) {
	service := func() *testkafka.Service {
		return &testkafka.Service{TopicSettings: []string{"cleanup.policy", "max.message.bytes", "message.timestamp.type", "retention.ms"}}
	}
	eachManaged(t, service, "", func(m *managed, _ *testkafka.Service) {
		m.broker.CreateTopic("orders", 1, nil)
		m.broker.CreateTopic("orders-delay", 1, map[string]string{"message.timestamp.type": "LogAppendTime", "retention.bytes": "1000"})
		create := []string{"topics", "create", "--topic=orders", "--yes"}

		r := m.run(append(create, "--fix-drift")...)
		require.Equal(m, command.ExitFailure, r.Code)
		require.Contains(m, r.Stdout, "changed the settings of orders-delay: retention.ms=")
		require.Regexp(m, "fail: orders-delay: retention.bytes is 1000: .* The cluster refuses to change it", oneLine(r.Stdout))
		testcli.RequireOK(m.T, m.run(append(create, "--allow-drift")...))
	})
}

func TestTopicsCreateAcceptsTheTimestampsOfDev(t *testing.T) {
	t.Parallel()
	b, err := devbroker.Start(devbroker.Options{AutoCreateAlways: true, Topics: []devbroker.Topic{{Name: "orders-delay"}, {Name: "orders-retry"}}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, b.Close()) })
	testcli.RequireOK(t, scheduler(t, strings.Fields("topics create --yes --topic orders --brokers "+b.Addr())...))
}
