package cases

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// readmeSetup is the file of "config init" for the topic orders, with schedules.
type readmeSetup struct {
	*testEnv
	file string
}

func newReadmeSetup(t *testing.T, b testkafka.Broker) readmeSetup {
	s := readmeSetup{newTestEnv(t, b), filepath.Join(t.TempDir(), "scheduler.yaml")}
	text, err := exec.Command(binary(t), "config", "init", "--brokers", s.addrs, "--topic", s.topic("orders"), "--schedules").Output()
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(s.file, text, 0o600))
	return s
}

// createTopics runs "topics create", requires its exit code, and returns its output as one line.
func (s readmeSetup) createTopics(code int, flags ...string) string {
	s.t.Helper()
	args := append([]string{"topics", "create", "-c", s.file, "--topic", s.topic("orders"), "--yes"}, flags...)
	cmd := exec.Command(binary(s.t), args...)
	out, err := cmd.CombinedOutput()
	require.Equal(s.t, code, cmd.ProcessState.ExitCode(), "%v: %s", err, out)
	return strings.Join(strings.Fields(string(out)), " ")
}

// findings runs "check", and returns the severities of one of its checks by topic suffix.
func (s readmeSetup) findings(id string) map[string]string {
	s.t.Helper()
	out, _ := exec.Command(binary(s.t), "check", "-c", s.file, "-o", "json").Output()
	var all []struct{ ID, Severity, Subject string }
	require.NoError(s.t, json.Unmarshal(out, &all))
	severities := map[string]string{}
	for _, f := range all {
		if f.ID == id {
			severities[strings.TrimPrefix(f.Subject, s.topic(""))] = f.Severity
		}
	}
	return severities
}

func (s readmeSetup) settings(suffix string) map[string]string {
	s.t.Helper()
	all, err := testkafka.Admin(s.t, s.broker).DescribeTopicConfigs(s.t.Context(), s.topic(suffix))
	require.NoError(s.t, err)
	values := map[string]string{}
	for _, c := range all[0].Configs {
		values[c.Key] = c.MaybeValue()
	}
	return values
}

func (s readmeSetup) logStart(suffix string) int64 {
	starts, err := testkafka.Admin(s.t, s.broker).ListStartOffsets(s.t.Context(), s.topic(suffix))
	require.NoError(s.t, err)
	return starts[s.topic(suffix)][0].Offset
}

func TestTopicsInheritNothingThatLosesRecordsOrSendsThemEarly(t *testing.T) {
	t.Parallel()
	b := testkafka.Start(t, testkafka.WithProperty("auto.create.topics.enable", "true"), testkafka.WithProperty("num.partitions", "1"),
		testkafka.WithProperty("log.retention.bytes", "1000"), testkafka.WithProperty("log.roll.ms", "1"),
		testkafka.WithProperty("log.retention.check.interval.ms", "200"), testkafka.WithProperty("log.initial.task.delay.ms", "200"),
		testkafka.WithProperty("unclean.leader.election.enable", "true"))

	// keepsRecords writes 20 timers with an inherited timestamp, and 20 dead letters. The business topic shows when the brokers delete.
	keepsRecords := func(s readmeSetup) {
		client := testkafka.Client(s.t, b)
		for _, topic := range []string{"orders-delay", "orders-dlq", "orders"} {
			for i := range 20 {
				r := s.record(topic, "orders", text("delay-ms", "1800000"))
				r.Value = []byte(strings.Repeat(strconv.Itoa(i), 500))
				r.Timestamp = time.Now().Add(-time.Hour + time.Duration(i)*time.Second)
				require.NoError(s.t, client.ProduceSync(s.t.Context(), r).FirstErr())
			}
		}
		require.Eventually(s.t, func() bool { return s.logStart("orders") > 0 }, waitTimeout, 100*time.Millisecond)
		listen := freeAddress(s.t)
		p := s.launch(exec.Command(binary(s.t), "run", "-c", s.file, "--http-listen", listen))
		p.listen = listen
		p.ready()
		require.Zero(s.t, s.logStart("orders-delay"), "deleted timers")
		require.Zero(s.t, s.logStart("orders-dlq"), "deleted dead letters")
		p.awaitPending(20, waitTimeout)
		for _, topic := range []string{"orders-delay", "orders-retry", "orders-dlq", "orders-schedule"} {
			require.Equal(s.t, "false", s.settings(topic)["unclean.leader.election.enable"], topic)
		}
	}

	t.Run("new topics", func(t *testing.T) {
		s := newReadmeSetup(t, b)
		s.createTopics(0, "--partitions", "1", "--replication", "1")
		keepsRecords(s)
	})

	t.Run("topics that a producer has created", func(t *testing.T) {
		s := newReadmeSetup(t, b)
		producer := testkafka.Client(t, b, kgo.AllowAutoTopicCreation())
		for _, topic := range []string{"orders", "orders-delay", "orders-dlq"} {
			r := s.record(topic, "", text("delay-cancel", "none"))
			r.Timestamp = time.Now().Add(-2 * time.Hour) // A segment ends only at a newer record.
			require.NoError(t, producer.ProduceSync(t.Context(), r).FirstErr())
		}
		business, inherited := s.settings("orders"), s.settings("orders-delay")

		require.Contains(t, s.createTopics(0, "--allow-drift"), "created "+s.topic("orders-retry"))
		require.Equal(t, inherited, s.settings("orders-delay"))
		require.Equal(t, map[string]string{"orders-delay": "fail", "orders-retry": "pass", "orders-dlq": "warn"}, s.findings("retention_bytes"))

		require.Regexp(t, `fail: \S+-delay: message.timestamp.type is CreateTime.* --fix-drift .* --allow-drift`, s.createTopics(1))
		require.Subset(t, s.settings("orders-delay"), map[string]string{
			"message.timestamp.type": "CreateTime", "retention.bytes": "-1", "retention.ms": "8380800000",
		})
		require.Equal(t, "-1", s.settings("orders-dlq")["retention.bytes"])

		require.Contains(t, s.createTopics(0, "--fix-drift"), "match the plan")
		require.Equal(t, business, s.settings("orders"))
		keepsRecords(s)
	})
}

func TestSourceWithItsOwnSizeLimitIsRefusedUntilFixed(t *testing.T) {
	t.Parallel()
	s := newReadmeSetup(t, testkafka.Need(t))
	s.create("orders")
	own := map[string]string{"message.timestamp.type": "LogAppendTime", "retention.bytes": "1000000", "retention.ms": "3600000"}
	s.createWith("orders-delay", 1, own)

	require.Regexp(t, `fail: \S+-delay: retention.bytes is 1000000.* --fix-drift .* --allow-drift`, s.createTopics(1))
	require.Subset(t, s.settings("orders-delay"), own)
	require.Equal(t, "fail", s.findings("retention_bytes")["orders-delay"])

	s.createTopics(0, "--fix-drift")
	require.Equal(t, "pass", s.findings("retention_bytes")["orders-delay"])
}

func TestSizeLimitsFollowTheBusinessTopic(t *testing.T) {
	t.Parallel()
	s := newReadmeSetup(t, testkafka.Need(t))
	s.create("orders", "orders-eu", "orders-eu-billing-redelivery") // The last two are another scheduler's.
	s.createTopics(0, "--consumer-group", "billing", "--consumer-group", "retry-worker")
	require.Empty(t, s.findings("size_limit"))
	foreign := s.settings("orders-eu-billing-redelivery")

	testkafka.SetTopicConfig(t, s.broker, s.topic("orders"), "max.message.bytes", "5000000")
	limits := map[string]string{
		"orders-delay": "5065536", "orders-retry": "5065536", "orders-dlq": "5131072", "orders-schedule": "5000000",
		"orders-billing-redelivery": "5065536", "orders-retry-worker-redelivery": "5065536",
	}
	behind := s.findings("size_limit")
	require.Len(t, behind, len(limits))
	s.createTopics(0, "--consumer-group", "billing")

	for topic, limit := range limits {
		require.Equal(t, "warn", behind[topic], topic)
		require.Equal(t, limit, s.settings(topic)["max.message.bytes"], topic)
	}
	require.Empty(t, s.findings("size_limit"))
	require.Equal(t, foreign, s.settings("orders-eu-billing-redelivery"))
}
