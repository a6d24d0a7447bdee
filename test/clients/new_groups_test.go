//go:build clients

package clients

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
	"delay-scheduler/service/cluster/preflight"
)

// newGroupsVersion is the first Kafka whose share groups have dead letters.
const newGroupsVersion = "4.4.0"

func TestShareAndStreamsGroupsWorkAsTheManualSays(t *testing.T) {
	b := testkafka.Start(t, testkafka.WithVersion(newGroupsVersion), testkafka.WithProperty("share.coordinator.state.topic.replication.factor", "1"),
		testkafka.WithProperty("share.coordinator.state.topic.min.isr", "1"), testkafka.WithProperty("share.coordinator.state.topic.num.partitions", "1"))
	for _, topic := range []string{"payments", "dlq.payments", "payments-dlq"} {
		b.CreateTopic(topic, 1, testkafka.LogAppendTime())
	}
	for _, group := range []string{"billing", "counts", "gone"} {
		topic := "payments-" + group + "-redelivery"
		b.CreateTopic(topic, 1, nil)
		testkafka.Produce(t, b, &kgo.Record{Topic: topic, Value: []byte("old"), Timestamp: time.Now().Add(-time.Hour)})
	}
	aborted := testkafka.NewTxnWriter(t, b, "payments")
	aborted.Begin()
	aborted.Write(1)
	aborted.End(kgo.TryAbort)
	testkafka.Produce(t, b, &kgo.Record{Topic: "payments", Value: []byte("payment")})
	classPath := newGroupsClassPath(t)
	configureShareGroup(t, classPath, b.Addrs()[0])
	file := write(t, t.TempDir(), "scheduler.yaml", fmt.Sprintf(`kafka: {brokers: [%q]}
sources: [{topics: [dlq.payments], business_topic: payments, retry: {accept_bare: true, steps: [100ms]}}]`, b.Addrs()[0]))
	start(t, "run", "-c", file)

	app := testproc.Run(t, exec.Command("java", "-XX:TieredStopAtLevel=1", "-cp", classPath, "testdata/NewGroups.java", b.Addrs()[0], t.TempDir()))

	var said string
	require.Eventually(t, func() bool {
		said = app.Output()
		return strings.Contains(said, "accepted payment\n") && strings.Contains(said, "accepted old\n")
	}, patience, 100*time.Millisecond)
	require.Contains(t, said, "rejected payment\n")
	require.Equal(t, 1, strings.Count(said, "rejected "), "the aborted record was delivered:\n%s", said)
	require.Eventually(t, func() bool {
		return testkafka.Committed(t, b, "counts", "payments-counts-redelivery")[0].Offset == 1
	}, patience, 100*time.Millisecond)
	app.Kill()
	testkafka.Produce(t, b, &kgo.Record{Topic: "payments-counts-redelivery"})

	t.Run("only a deleted group's retries are unread", func(t *testing.T) {
		found := checkFindings(t, preflight.IDRedelivery, "-c", file)
		for group, want := range map[string]preflight.Severity{"billing": preflight.Pass, "counts": preflight.Pass, "gone": preflight.Warn} {
			f := found["payments-"+group+"-redelivery"]
			require.Equal(t, want, f.Severity, "%s: %s", group, f.Found)
		}
	})
	t.Run("the scheduler cannot use their ids", func(t *testing.T) {
		for group, kind := range map[string]string{"billing": `"share"`, "counts": `"streams"`} {
			f := checkFindings(t, preflight.IDGroup, "-c", file, "--set", "group.id="+group)[group]
			require.Equal(t, preflight.Fail, f.Severity, f.Found)
			require.Contains(t, f.Found, kind)
		}
	})
}

func newGroupsClassPath(t *testing.T) string {
	cache, err := os.UserCacheDir()
	require.NoError(t, err)
	jars := filepath.Join(cache, "delay-scheduler", "clients", "groups-"+newGroupsVersion)
	output, err := exec.CommandContext(t.Context(), "./jars.sh", jars,
		"org.apache.kafka:kafka-streams:"+newGroupsVersion, "org.apache.kafka:kafka-tools:"+newGroupsVersion).CombinedOutput()
	require.NoError(t, err, "%s", output)
	return jars + "/libs/*"
}

// configureShareGroup runs the manual's commands.
func configureShareGroup(t *testing.T, classPath, broker string) {
	tool := fmt.Sprintf("kafka-configs.sh() { java -XX:TieredStopAtLevel=1 -cp '%s' org.apache.kafka.tools.ConfigCommand \"$@\"; }\n", classPath)
	steps := strings.ReplaceAll(printedIn(t, root+"/docs/guides/dialects.md", "sh", "kafka-configs.sh"), "localhost:9092", broker)
	output, err := runnable["sh"](t, t.TempDir(), tool+steps).CombinedOutput()
	require.NoError(t, err, "%s", output)
}

// checkFindings returns the findings of "scheduler check" that have the id, by subject.
func checkFindings(t *testing.T, id string, args ...string) map[string]preflight.Finding {
	output, _ := exec.Command(testproc.Scheduler(t), append([]string{"check", "-o", "json"}, args...)...).Output() // A finding may fail it.
	var findings []preflight.Finding
	require.NoError(t, json.Unmarshal(output, &findings), "%s", output)
	found := map[string]preflight.Finding{}
	for _, f := range findings {
		if f.ID == id {
			found[f.Subject] = f
		}
	}
	return found
}
