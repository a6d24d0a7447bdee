package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cluster/preflight"
)

// managed is a broker behind a proxy that plays a managed service, and a configuration for it.
type managed struct {
	*testing.T
	broker testkafka.Broker
	config string
}

func eachManaged(t *testing.T, service func() *testkafka.Service, settings string, test func(*managed, *testkafka.Service)) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		s := service()
		b.(interface{ Proxy(int32) *testkafka.Proxy }).Proxy(0).Play(s)
		text := fmt.Sprintf("kafka: {brokers: [%q]}\nhttp: {listen: '127.0.0.1:0'}\ngroup: {derive_instance_id: false}\n"+
			"targets: {allow: [orders]}\nschedules: {topics: [orders-schedule]}\nsources: [{topics: ['*-delay']}, {topics: ['*-retry'], retry: {}}]\n", b.Addrs()[0])
		test(&managed{T: t, broker: b, config: "--config=" + testcli.File(t, "scheduler.yaml", text+settings)}, s)
		require.Empty(t, s.Violations())
	}, testkafka.WithProxy())
}

func (m *managed) run(args ...string) testcli.Result {
	m.Helper()
	return scheduler(m.T, append(args, m.config)...)
}

func (m *managed) finding(id, subject string) preflight.Finding {
	m.Helper()
	findings := testcli.Parse[[]preflight.Finding](m.T, m.run("check", "-o", "json"))
	i := slices.IndexFunc(findings, func(f preflight.Finding) bool { return f.ID == id && f.Subject == subject })
	require.GreaterOrEqual(m, i, 0, "%+v", findings)
	return findings[i]
}

func (m *managed) createTopics() {
	for _, name := range []string{"orders", "orders-delay", "orders-dlq"} {
		m.broker.CreateTopic(name, 1, nil)
	}
}

func (m *managed) awaitRun() {
	m.Helper()
	testkafka.Produce(m, m.broker, &kgo.Record{Topic: "orders-schedule", Key: []byte("tick"), Value: []byte("run"), Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte("orders")}, {Key: "schedule-every", Value: []byte("1s")},
	}})
	require.Equal(m, "run", string(testkafka.ReadAll(m, m.broker, "orders", 1, 30*time.Second)[0].Value))
}

// requireNotCritical requires that a member reports, and that its health is no worse than a warning.
func (m *managed) requireNotCritical() {
	m.Helper()
	var r testcli.Result
	require.Eventually(m, func() bool {
		r = m.run("status")
		return strings.HasPrefix(r.Stdout, "OK") || strings.HasPrefix(r.Stdout, "WARNING")
	}, 15*time.Second, 100*time.Millisecond, "%v", &r)
}

func awaitLog(b *background, text string) {
	b.t.Helper()
	require.Eventually(b.t, func() bool { return strings.Contains(b.errOut.String(), text) }, 30*time.Second, 10*time.Millisecond, "%s: %s", text, b.errOut)
}

func TestTopicsAreCreatedWithoutSettingsThatMSKServerlessRefuses(t *testing.T) {
	eachManaged(t, testkafka.MSKServerless, "", func(m *managed, _ *testkafka.Service) {
		require.Equal(m, preflight.Pass, m.finding(preflight.IDProgress, progressTopic).Severity)
		require.Equal(m, preflight.Pass, m.finding(preflight.IDStatus, "__delay-scheduler-status").Severity)

		create := []string{"topics", "create", "--topic=orders", "--partitions=1", "--replication=1", "--pause", "--yes"}
		out := testcli.RequireOK(m.T, m.run(create...)).Stdout
		for _, name := range []string{"orders-delay", "orders-schedule", progressTopic, "__delay-scheduler-status", "__delay-scheduler-targets"} {
			require.Contains(m, out, "created "+name+"\n")
		}
		require.Regexp(m, `left out min.insync.replicas=1, .* min.insync.replicas cannot be set`, out)
		require.Regexp(m, `left out min.compaction.lag.ms=604800000, .* min.compaction.lag.ms cannot be set`, out)
		require.NotContains(m, out, "left out retention.bytes")
		require.Regexp(m, `(?s)orders-delay +delay.*retention.bytes=-1.*orders-retry +retry`, out)
		testcli.RequireOK(m.T, m.run(append(create, "--fix-drift")...))
		testcli.RequireOK(m.T, m.run("topics", "plan", "--topic=orders"))
	})
}

func TestTopicsCreateFailsIfRequiredSettingIsRefused(t *testing.T) {
	service := func() *testkafka.Service { return &testkafka.Service{TopicSettings: []string{"cleanup.policy"}} }
	eachManaged(t, service, "", func(m *managed, _ *testkafka.Service) {
		r := m.run("topics", "create", "--topic=orders", "--partitions=1", "--replication=1", "--yes")
		require.Equal(m, command.ExitFailure, r.Code)
		require.Regexp(m, `orders-delay.*(max.message.bytes|message.timestamp.type|retention.ms) cannot be set`, r.Stderr)
	})
}

func TestTopicsPlanChangesNoSettingThatTheClusterAllows(t *testing.T) {
	t.Parallel()
	a := aged{testkafka.Fake(t), t}
	a.CreateTopic("orders-schedule", 1, map[string]string{"min.compaction.lag.ms": "5"})
	r := scheduler(t, "topics", "plan", "--brokers="+a.Addrs()[0], "--set=schedules.topics=orders-schedule", "--topic=orders", "--partitions=1", "--replication=1")
	require.Regexp(t, `min.compaction.lag.ms +5 +604800000 +topics create --fix-drift`, r.Stdout)
	require.Equal(t, "5", a.setting("orders-schedule", "min.compaction.lag.ms"))
}

func TestMemberCreatesItsTopicsOnMSKServerless(t *testing.T) {
	eachManaged(t, testkafka.MSKServerless, "", func(m *managed, _ *testkafka.Service) {
		m.createTopics()
		settings := spec.TopicSettings()
		settings["min.compaction.lag.ms"] = "0"
		m.broker.CreateTopic("orders-schedule", 1, settings)
		member := start(m.T, "run", m.config)
		awaitLog(member, "min.compaction.lag.ms is 0")
		awaitLog(member, "this member can use the progress topic")
		awaitLog(member, "left out min.insync.replicas=1")
		m.requireNotCritical()
		testcli.RequireOK(m.T, m.run("targets", "pause", "orders", "--reason=test"))
	})
}

const eventHubsSettings = "commit: {metadata_limit: 1024}\nforward: {request_timeout: 60s, max_request_size: 1000000}\n"

func TestSchedulesAndProgressTopicWorkOnEventHubs(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a run")
	}
	eachManaged(t, testkafka.EventHubs, eventHubsSettings, func(m *managed, service *testkafka.Service) {
		m.createTopics()
		m.broker.CreateTopic("orders-schedule", 1, spec.TopicSettings())
		m.broker.CreateTopic(progressTopic, 1, nil)
		service.Throttled.Store(true)
		member := start(m.T, "run", m.config)
		awaitLog(member, "created the status topic")
		require.Eventually(m, func() bool { return service.Throttles() > 8 }, 30*time.Second, 10*time.Millisecond)
		service.Throttled.Store(false)
		awaitLog(member, "this member can use the progress topic")
		m.awaitRun()
		m.requireNotCritical()
		require.NotContains(m, member.errOut.String(), "the progress topic cannot be used")
		require.NotContains(m, m.finding(preflight.IDRetention, "orders-delay").Do, "grant")
	})
}
