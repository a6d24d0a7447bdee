package app

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// planned creates the planned topics for a uniquely named business topic. It returns that name and a
// configuration that reads only those topics.
func planned(t *testing.T, b testkafka.Broker, maxDelay time.Duration) (base string, c *config.Config) {
	t.Helper()
	base = testkafka.UniqueName(t)
	c = testConfig(t, b.Addrs()...)
	c.Sources[0].Topics, c.Sources[1].Topics = []string{base + "-delay"}, []string{base + "-retry"}
	c.Sources[0].MaxDelay, c.Sources[1].MaxDelay = maxDelay, maxDelay
	c.Targets.Allow = []string{base}
	require.NoError(t, c.Validate())
	plan, err := admin.PlanTopics(t.Context(), c, admin.TopicsOptions{Topic: base, Partitions: 2, Replication: 1})
	require.NoError(t, err)
	require.NoError(t, admin.CreateTopics(t.Context(), c, plan, false, func(string) {}))
	return base, c
}

func alterTopic(ctx context.Context, c *config.Config, topic string, configs map[string]string) error {
	admin, err := setup.Admin(c)
	if err != nil {
		return err
	}
	defer admin.Close()
	return admin.AlterTopic(ctx, topic, configs)
}

func findingsOf(t *testing.T, c *config.Config) []preflight.Finding {
	t.Helper()
	findings, err := admin.Check(t.Context(), c)
	require.NoError(t, err)
	return findings
}

func about(findings []preflight.Finding, id, subject string) (f preflight.Finding) {
	for _, f := range findings {
		if f.ID == id && f.Subject == subject {
			return f
		}
	}
	return f
}

func produceDelayed(t *testing.T, b testkafka.Broker, topic, target, delay string) {
	t.Helper()
	testkafka.Produce(t, b, &kgo.Record{Topic: topic, Value: []byte("v"), Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte(target)}, {Key: "delay-ms", Value: []byte(delay)},
	}})
}

func TestCheckPassesForTopicsWithRecommendedSettings(t *testing.T) {
	b := testkafka.Need(t)
	base, c := planned(t, b, 24*time.Hour)
	produceDelayed(t, b, base+"-delay", base, "3600000")
	for _, f := range findingsOf(t, c) {
		switch f.ID {
		case preflight.IDReplication: // a single broker can have only one replica
			require.Equal(t, preflight.Warn, f.Severity, "%+v", f)
		default:
			require.Equal(t, preflight.Pass, f.Severity, "%+v", f)
		}
	}
	require.Contains(t, about(findingsOf(t, c), preflight.IDPending, base+"-delay").Found, "kept for another 8.0d")
}

func TestCheckCommandReportsUnsafeKafkaTopicSettings(t *testing.T) {
	b := testkafka.Need(t)
	base, c := planned(t, b, 24*time.Hour)
	delayed, dead := base+"-delay", base+"-dlq"
	admin := testkafka.Admin(t, b)
	alter := func(topic, key, value string) {
		t.Helper()
		require.NoError(t, alterTopic(t.Context(), c, topic, map[string]string{key: value}))
		require.Eventually(t, func() bool {
			rs, err := admin.DescribeTopicConfigs(t.Context(), topic)
			if err != nil || len(rs) != 1 {
				return false
			}
			for _, entry := range rs[0].Configs {
				if entry.Key == key {
					return entry.MaybeValue() == value
				}
			}
			return false
		}, waitLimit, 20*time.Millisecond)
	}
	alter(delayed, "retention.ms", "3600000")
	alter(delayed, "cleanup.policy", "compact,delete")
	alter(delayed, "retention.bytes", "1000000")
	alter(base+"-retry", "message.timestamp.type", "CreateTime")
	alter(dead, "max.message.bytes", "1000")
	alter(dead, "min.insync.replicas", "2")
	testkafka.Produce(t, b, &kgo.Record{Topic: delayed, Key: []byte("k"), Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte(base)}, {Key: "delay-ms", Value: []byte("7200000")},
	}})
	c.Sources[0].Topics = append(c.Sources[0].Topics, base+"-none")
	c.Sources[0].Carry = "false" // With carry, a short retention is safe.
	c.Group.InstanceID = ""
	findings := findingsOf(t, c)
	for _, want := range []preflight.Finding{
		{ID: preflight.IDRetention, Severity: preflight.Warn, Subject: delayed, Found: "kept for 1h"},
		{ID: preflight.IDCleanup, Severity: preflight.Fail, Subject: delayed, Found: "compact"},
		{ID: preflight.IDRetentionBytes, Severity: preflight.Fail, Subject: delayed, Found: "976.5KiB"},
		{ID: preflight.IDTimestamp, Severity: preflight.Warn, Subject: base + "-retry", Found: "CreateTime"},
		{ID: preflight.IDDeadLetterSize, Severity: preflight.Warn, Subject: dead, Found: "1000 bytes"},
		{ID: preflight.IDReplication, Severity: preflight.Fail, Subject: dead, Found: "every write is refused"},
		{ID: preflight.IDSources, Severity: preflight.Warn, Subject: "sources[0].topics[1]", Found: "there is no topic"},
	} {
		got := about(findings, want.ID, want.Subject)
		require.Equal(t, want.Severity, got.Severity, "%s of %s: %+v", want.ID, want.Subject, got)
		require.Contains(t, got.Found, want.Found)
	}
	var pending []string
	for _, f := range findings {
		if f.ID == preflight.IDPending && f.Severity == preflight.Fail {
			pending = append(pending, f.Subject)
			require.Contains(t, f.Found, "is due at")
		}
	}
	require.Len(t, pending, 1)
	require.True(t, strings.HasPrefix(pending[0], delayed+"/"), pending)
}

func TestCheckFindsMissingRedeliveryTopic(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		base, c := planned(t, b, 24*time.Hour)
		back := base + "-billing-redelivery"
		c.Targets.Allow = []string{base, base + "-*"}
		testkafka.Produce(t, b, &kgo.Record{Topic: base + "-retry", Headers: []kgo.RecordHeader{
			{Key: "original-topic", Value: []byte(base)}, {Key: "target-group", Value: []byte("billing")}, {Key: "delay-ms", Value: []byte("3600000")},
		}})

		f := about(findingsOf(t, c), preflight.IDTarget, back)
		require.Equal(t, preflight.Warn, f.Severity, "%+v", f)
		require.Contains(t, f.Do, "scheduler topics create --topic "+base+" --consumer-group billing")

		plan, err := admin.PlanTopics(t.Context(), c, admin.TopicsOptions{Topic: base, Groups: []string{"billing"}, MaxDelay: 24 * time.Hour})
		require.NoError(t, err)
		require.NoError(t, admin.CreateTopics(t.Context(), c, plan, false, func(string) {}))
		require.Eventually(t, func() bool { return about(findingsOf(t, c), preflight.IDTarget, back).ID == "" }, waitLimit, 20*time.Millisecond)
	})
}

func TestCheckCommandWarnsOfOtherAppInConsumerGroup(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		base, c := planned(t, b, 24*time.Hour)
		client, err := kgo.NewClient(kgo.SeedBrokers(b.Addrs()...), kgo.ConsumerGroup(c.Group.ID), kgo.ConsumeTopics(base+"-delay"),
			kgo.ClientID("billing"), kgo.InstanceID(c.Group.InstanceID), kgo.DisableAutoCommit())
		require.NoError(t, err)
		defer client.Close()
		require.Eventually(t, func() bool {
			return about(findingsOf(t, c), preflight.IDMembers, c.Group.ID).Severity == preflight.Warn
		}, waitLimit, 50*time.Millisecond)
		produceDelayed(t, b, base+"-delay", base, "3600000")
		fetched := client.PollFetches(t.Context())
		require.NoError(t, fetched.Err())
		require.NoError(t, client.CommitRecords(t.Context(), fetched.Records()...))
		findings := findingsOf(t, c)
		require.Contains(t, about(findings, preflight.IDMembers, c.Group.ID).Found, `"billing"`)
		require.Equal(t, preflight.Warn, about(findings, preflight.IDInstance, c.Group.InstanceID).Severity)
		var commits []preflight.Finding
		for _, f := range findings {
			if f.ID == preflight.IDCommits {
				commits = append(commits, f)
			}
		}
		require.Len(t, commits, 1)
	})
}

func metricsOf(t *testing.T, r *running) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+r.Address()+"/metrics", nil)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return string(text)
}

func TestFailedStartupCheckIsNotFatal(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.CreateTopic("a-delay", 1, map[string]string{"cleanup.policy": "compact"})
	b.CreateTopic("a-dlq", 1, nil)
	b.CreateTopic("a", 1, nil)
	c := testConfig(t, b.Addrs()...)
	seen, logged := observer.New(zap.WarnLevel)
	r := runWith(t, c, zap.New(seen))
	r.awaitReady()
	produceDelayed(t, b, "a-delay", "a", "10")
	require.Len(t, testkafka.ReadAll(t, b, "a", 1, waitLimit), 1)
	failing := func() bool {
		_, h := r.get("/readyz")
		for _, d := range h.Degraded {
			if d.Reason == "preflight" && d.Subject == "a-delay" && strings.Contains(d.Detail, "cleanup.policy is compact") {
				return h.Ready
			}
		}
		return false
	}
	require.Eventually(t, failing, waitLimit, 20*time.Millisecond)
	require.Contains(t, metricsOf(t, r), `delay_scheduler_preflight_findings{severity="fail"} 1`)
	require.Contains(t, metricsOf(t, r), `delay_scheduler_degraded{reason="preflight"} 1`)
	require.NoError(t, alterTopic(t.Context(), c, "a-delay", map[string]string{"cleanup.policy": "delete"}))
	require.Eventually(t, func() bool { return !failing() }, waitLimit, 20*time.Millisecond)
	require.Len(t, logged.FilterField(zap.String("check", preflight.IDCleanup)).All(), 1)
	require.Contains(t, metricsOf(t, r), `delay_scheduler_preflight_findings{severity="fail"} 0`)
	r.stop()
	require.NoError(t, r.ended())
}

func TestTooShortRetentionDegradesHealth(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.CreateTopic("a-delay", 2, map[string]string{"retention.ms": "7200000"})
	b.CreateTopic("a-dlq", 1, nil)
	b.CreateTopic("a", 1, nil)
	testkafka.Produce(t, b, &kgo.Record{Topic: "a-delay", Partition: 0, Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte("a")}, {Key: "delay-ms", Value: []byte("86400000")},
	}})
	c := testConfig(t, b.Addrs()...)
	c.Sources[0].Carry = "false"
	r := run(t, c)
	r.awaitReady()
	var detail string
	require.Eventually(t, func() bool {
		_, h := r.get("/readyz")
		for _, d := range h.Degraded {
			if d.Reason == "retention" {
				detail = d.Detail
			}
		}
		return strings.Contains(detail, "oldest pending record") // an earlier detail may only count the at-risk records
	}, waitLimit, 20*time.Millisecond)
	require.Contains(t, detail, "is due at")
	require.Contains(t, detail, "retention.ms is 2h")
	require.Regexp(t, `delay_scheduler_retention_margin_seconds\{partition="[01]",topic="a-delay"\} 71\d\d`, metricsOf(t, r))
	require.Contains(t, metricsOf(t, r), `delay_scheduler_degraded{reason="retention"} 1`)
	r.stop()
	require.NoError(t, r.ended())
}
