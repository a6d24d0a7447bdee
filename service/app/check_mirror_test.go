package app

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcommit"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
)

func commitForTopicID(t *testing.T, b testkafka.Broker, group, topic string, id offset.TopicID) {
	t.Helper()
	admin, err := kafkaadmin.New(connection.Options{Brokers: b.Addrs()})
	require.NoError(t, err)
	defer admin.Close()
	metadata := testcommit.Empty(offset.Options{TopicID: id, Fingerprint: 1})
	require.NoError(t, admin.Commit(t.Context(), group, map[string]map[int32]connection.Committed{topic: {0: {Metadata: metadata}}}))
}

func TestCheckFailsIfCommitIsForAnotherTopicID(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		base, c := planned(t, b, time.Hour)
		commitForTopicID(t, b, c.Group.ID, base+"-delay", offset.TopicID{1})
		commitForTopicID(t, b, c.Group.ID, base+"-retry", offset.TopicID{})
		findings := findingsOf(t, c)
		f := about(findings, "commit_topic_id", base+"-delay")
		require.Equal(t, preflight.Fail, f.Severity)
		require.Contains(t, f.Do, "offsets accept")
		require.Zero(t, about(findings, "commit_topic_id", base+"-retry"), "written before the brokers had topic ids")
	})
}

func TestCheckOnlyWarnsIfBrokersDoNotSupportTopicIDs(t *testing.T) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.Metadata), 9)
	b := testkafka.Fake(t, kfake.MaxVersions(versions), kfake.SeedTopics(1, "a", "a-delay", "a-dlq"))
	c := testConfig(t, b.Addrs()...)
	commitForTopicID(t, b, c.Group.ID, "a-delay", offset.TopicID{1})
	findings := findingsOf(t, c)
	require.Zero(t, preflight.Count(findings)[preflight.Fail], "%+v", findings[0])
	require.Equal(t, preflight.Warn, about(findings, "topic_ids", "sources").Severity)

	r := run(t, c)
	require.Eventually(t, func() bool {
		return strings.Contains(metricsOf(t, r), "delay_scheduler_preflight_findings{")
	}, waitLimit, 10*time.Millisecond)
	require.Empty(t, r.degradedBy("preflight"))
	r.shutDown()
}
