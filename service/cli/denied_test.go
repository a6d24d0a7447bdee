package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
)

func TestCommandsSayWhatTheACLsHide(t *testing.T) {
	t.Parallel()
	read := func(kind kmsg.ACLResourceType, prefix string) kfake.ACL {
		return kfake.ACL{Resource: kind, Name: prefix, Pattern: kmsg.ACLResourcePatternTypePrefixed, Operation: kmsg.ACLOperationRead, Allow: true}
	}
	const topic = kmsg.ACLResourceTypeTopic
	b := testkafka.Fake(t, kfake.EnableSASL(), kfake.EnableACLs(),
		kfake.SeedTopics(1, "orders-delay", "orders-dlq", "orders-schedule", "pay-delay", "pay-dlq", "ship-delay"),
		kfake.Superuser("PLAIN", "all", "secret"),
		kfake.User("PLAIN", "none", "secret"),
		kfake.User("PLAIN", "some", "secret", read(topic, "orders-delay"), read(topic, "pay"), read(kmsg.ACLResourceTypeGroup, "delay-scheduler")))
	as := func(user, settings, line string) []string {
		login := fmt.Sprintf("kafka: {brokers: [%q], sasl: {mechanism: plain, username: %s, password: secret}}\n", b.Addrs()[0], user)
		return append(strings.Fields(line), "-c", settingsFile(t, login+settings))
	}
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "dead-letters.db"), nil, 0o600))
	store := fmt.Sprintf("dead_letters: {data_dir: %q}", dir)
	const named = "sources: [{topics: [pay-delay, ship-delay]}]"
	for _, c := range []struct {
		user, settings, line string
		code                 int
		want                 string
	}{
		{"none", "", "dlq list --scan --key k", 1, "no visible topic matches *-dlq"},
		{"none", "", "dlq groups --scan", 1, "cannot look"},
		{"none", "", "dlq stats --scan", 1, "cannot look"},
		{"none", "", "dlq export --scan", 1, "cannot look"},
		{"none", "", "dlq show orders-dlq/0/0 --scan", 1, "grant Read on topic orders-dlq"},
		{"none", "", "stages", 1, "cannot look"},
		{"none", "", "pending list", 1, "cannot look"},
		{"none", "", "pending stats", 1, "cannot look"},
		{"none", "", "pending cancel --key k --yes", 1, "cannot look"},
		{"none", "", "pending show orders-delay/0/0", 1, "grant Read on topic orders-delay"},
		{"none", "", "explain orders-delay/0/0", 1, "grant Read on topic orders-delay"},
		{"none", "", "offsets show", 1, "cannot look"},
		{"none", "", "status", 3, "grant Describe on group delay-scheduler"},
		{"none", "", "targets list", 3, "it is unknown whether any is paused"},
		{"none", "schedules: {topics: ['*-schedule']}", "schedules list", 1, "cannot look"},
		{"some", "schedules: {topics: [orders-schedule]}", "schedules list", 1, "grant Read on topic orders-schedule"},
		{"some", "", "dlq list --scan", 1, "grant Read on topic orders-dlq"},
		{"some", "", "dlq list --scan pay-dlq", 0, "No dead letters"},
		{"some", "dead_letters: {topics: ['pay*-dlt']}", "dlq list --scan", 0, "No dead letters"},
		{"some", store, "dlq list", 0, "cannot tell whether dead letters are missing"},
		{"some", store, "dlq replay orders-dlq --yes", 1, "grant Read on topic orders-dlq"},
		{"some", "", "stages", 3, "grant Read on topic orders-dlq"},
		{"some", "", "stages pay", 0, "pay-dlq"},
		{"some", "", "topics plan --topic ship", 1, "describe topic ship"},
		{"some", "", "topics plan --topic new --partitions 1 --replication 1", 1, "describe topic new"},
		{"some", "status: {enabled: false}", "topics plan --topic pay --partitions 1 --replication 1", 1, "grant CREATE, DESCRIBE and DESCRIBE_CONFIGS on it"},
		{"some", "", "stages ship", 1, "grant Read on topics ship-delay, ship-retry"},
		{"some", named, "stages", 3, "grant Read on topic ship-delay"},
		{"some", named, "pending list", 1, "grant Read on topic ship-delay"},
		{"some", named, "pending stats", 1, "select only the other topics with --source"},
		{"some", named, "pending cancel --key k --yes", 1, "select only the other topics with --source"},
		{"some", named, "offsets show", 1, "select only the other topics with --topic"},
		{"some", named, "offsets show --topic pay-delay", 0, "pay-delay"},
		{"some", named, "offsets accept --overdue send --yes", 1, "select only the other topics with --topic"},
		{"some", "", "dlq groups --scan", 1, "select only the other topics with --topic"},
		{"some", named, "history --key k", 0, "grant Read on them (ship-delay)"},
		{"none", "", "history --key k", 1, "cannot look"},
		{"some", named, "pending list --source pay-delay -o json", 0, `"basis"`},
		{"some", "http: {token: a-token-that-is-long-enough-0123456789}", "check -o json", 1, "the API cannot cancel"},
	} {
		t.Run(c.user+" "+c.line, func(t *testing.T) {
			r := scheduler(t, as(c.user, c.settings, c.line)...)
			out := strings.Join(strings.Fields(r.Stdout+r.Stderr), " ")
			require.Contains(t, out, c.want)
			require.Equal(t, c.code, r.Code, out)
		})
	}

	// Only a member's subscription shows that the pattern *-delay has another topic.
	start(t, append(as("all", "http: {listen: '127.0.0.1:0'}", "run"), wildcardSources)...)
	for _, line := range []string{"pending list -o json", "stages -o json"} {
		args := as("some", "", line)
		require.Eventually(t, func() bool {
			return strings.Contains(scheduler(t, args...).Stdout, "grant Read on topic ship-delay")
		}, testTimeout, 50*time.Millisecond, line)
	}
}

func TestCheckWarnsOfScheduleTopicThatIsNotConfigured(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t, kfake.SeedTopics(1, "orders-delay", "orders-schedule", "pay-delay", "train-schedule"))
	for settings, warnings := range map[string]int{
		"group: {id: g}":                         1,
		"sources: [{topics: [orders-delay]}]":    1,
		"schedules: {topics: [pay-schedule]}":    1,
		"schedules: {topics: [orders-schedule]}": 0,
		"sources: [{topics: [pay-delay]}]":       0,
	} {
		r := scheduler(t, "check", "-o", "json", "--brokers", b.Addrs()[0], "-c", settingsFile(t, settings))
		require.Empty(t, r.Stderr)
		require.Equal(t, warnings, strings.Count(r.Stdout, "add orders-schedule to schedules.topics"), settings)
		require.NotContains(t, r.Stdout, "train-schedule", "no source has its runs")
	}
}

func settingsFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "scheduler.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}
