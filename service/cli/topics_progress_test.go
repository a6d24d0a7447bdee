package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cluster/preflight"
)

const progressTopic = "__delay-scheduler-progress"

// progressFinding runs check and returns its worst finding about the progress topic.
func progressFinding(t *testing.T, args ...string) preflight.Finding {
	t.Helper()
	findings := testcli.Parse[[]preflight.Finding](t, scheduler(t, append([]string{"check", "-o", "json"}, args...)...))
	i := slices.IndexFunc(findings, func(f preflight.Finding) bool {
		return f.ID == preflight.IDProgress || f.ID == preflight.IDProgressSettings
	})
	require.GreaterOrEqual(t, i, 0)
	return findings[i]
}

func TestTopicsCreateAndCheckFailIfProgressTopicCannotBeCreated(t *testing.T) {
	t.Parallel()
	for _, code := range []*kerr.Error{kerr.TopicAuthorizationFailed, kerr.PolicyViolation} {
		fake := testkafka.Fake(t)
		fake.ControlKey(int16(kmsg.CreateTopics), func(req kmsg.Request) (kmsg.Response, error, bool) {
			fake.KeepControl()
			resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
			resp.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: progressTopic, ErrorCode: code.Code}}
			return resp, nil, req.(*kmsg.CreateTopicsRequest).Topics[0].Topic == progressTopic
		})
		brokers := "--brokers=" + fake.Addrs()[0]
		create := []string{"topics", "create", brokers, wildcardSources, "--topic=orders", "--partitions=1", "--replication=1", "--yes"}
		r := scheduler(t, create...)
		require.Equal(t, command.ExitFailure, r.Code)
		require.Contains(t, r.Stderr, progressTopic)
		require.Equal(t, preflight.Fail, progressFinding(t, brokers).Severity)
	}
}

func TestTopicsCreateAndCheckNameTheACLOfAForbiddenProgressTopic(t *testing.T) {
	t.Parallel()
	fake := testkafka.Fake(t, kfake.SeedTopics(1, "orders", progressTopic))
	fake.Fault(kfake.Fault{Topic: progressTopic, Err: kerr.TopicAuthorizationFailed, Count: -1})
	brokers := "--brokers=" + fake.Addrs()[0]
	r := scheduler(t, "topics", "create", brokers, wildcardSources, "--topic=orders", "--yes")
	require.Equal(t, command.ExitFailure, r.Code)
	require.Regexp(t, progressTopic+".*grant CREATE", r.Stderr)
	found := progressFinding(t, brokers)
	require.Equal(t, preflight.Fail, found.Severity)
	require.Contains(t, found.Do, "scheduler topics acls")
}

func TestTopicsCommandCreatesAndFixesProgressTopic(t *testing.T) {
	t.Parallel()
	brokers := "--brokers=" + broker(t, "small")
	create := []string{"topics", "create", brokers, wildcardSources, "--topic=orders", "--partitions=1", "--replication=1", "--yes"}
	require.Contains(t, progressFinding(t, brokers).Found, "a member creates it")
	require.Contains(t, progressFinding(t, brokers, "--set=group.create_topics=false").Found, "does not exist, and", "the first check created nothing")
	require.Contains(t, testcli.RequireOK(t, scheduler(t, create...)).Stdout, "created "+progressTopic)
	require.Contains(t, progressFinding(t, brokers).Found, "topic exists")

	const named = "--set=progress.topic=small"
	require.Contains(t, progressFinding(t, brokers, named).Found, "kept for 7d")
	r := testcli.RequireOK(t, scheduler(t, append(create, named, "--fix-drift")...))
	require.Contains(t, strings.Join(strings.Fields(r.Stdout), " "), "small retention.ms 604800000 (7d) 2592000000 (30d)")
	require.Contains(t, progressFinding(t, brokers, named).Found, "topic exists")
}
