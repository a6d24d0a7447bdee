package inspect

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

func TestMain(m *testing.M) { testleak.Main(testkafka.Suite(m)) }

func settings(t *testing.T, brokers ...string) *config.Config {
	t.Helper()
	c := config.Default()
	c.Kafka.Brokers, c.Group.ID = brokers, testkafka.UniqueName(t)
	return c
}

func findingsOf(t *testing.T, c *config.Config) []preflight.Finding {
	t.Helper()
	findings, err := check(t.Context(), c)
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

// refusing makes the embedded broker refuse some kinds of requests with an error.
func refusing(fake *testkafka.FakeCluster, code *kerr.Error, kinds ...kmsg.Key) {
	for _, kind := range kinds {
		fake.ControlKey(int16(kind), func(req kmsg.Request) (kmsg.Response, error, bool) {
			fake.KeepControl()
			switch r := req.(type) {
			case *kmsg.DescribeConfigsRequest:
				resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
				for _, asked := range r.Resources {
					one := kmsg.NewDescribeConfigsResponseResource()
					one.ResourceType, one.ResourceName, one.ErrorCode = asked.ResourceType, asked.ResourceName, code.Code
					resp.Resources = append(resp.Resources, one)
				}
				return resp, nil, true
			case *kmsg.DescribeGroupsRequest:
				resp := r.ResponseKind().(*kmsg.DescribeGroupsResponse)
				one := kmsg.NewDescribeGroupsResponseGroup()
				one.Group, one.ErrorCode = r.Groups[0], code.Code
				resp.Groups = append(resp.Groups, one)
				return resp, nil, true
			case *kmsg.DescribeClusterRequest:
				resp := r.ResponseKind().(*kmsg.DescribeClusterResponse)
				resp.ErrorCode = code.Code
				return resp, nil, true
			case *kmsg.OffsetFetchRequest:
				resp := r.ResponseKind().(*kmsg.OffsetFetchResponse)
				resp.ErrorCode = code.Code
				return resp, nil, true
			}
			return nil, io.ErrUnexpectedEOF, true
		})
	}
}

func TestCheckReportsUnknownIfRequestIsDenied(t *testing.T) {
	fake := testkafka.Fake(t)
	for _, topic := range []string{"a-delay", "a-dlq"} {
		fake.CreateTopic(topic, 1, nil)
	}
	c := settings(t, fake.Addrs()...)
	refusing(fake, kerr.GroupAuthorizationFailed, kmsg.DescribeGroups, kmsg.OffsetFetch)
	refusing(fake, kerr.TopicAuthorizationFailed, kmsg.DescribeConfigs, kmsg.DescribeCluster)
	findings := findingsOf(t, c)
	for id, subject := range map[string]string{
		preflight.IDGroup: c.Group.ID, preflight.IDRetention: "a-delay", preflight.IDDeadLetter: "a-dlq",
	} {
		f := about(findings, id, subject)
		require.Equal(t, preflight.Unknown, f.Severity, "%+v", f)
		require.Contains(t, strings.ToLower(f.Found), "authorized", "%+v", f)
	}
	require.Equal(t, preflight.Fail, about(findings, preflight.IDAccess, "group "+c.Group.ID).Severity)
	// A denied request shows that the cluster uses ACLs, and then an unrestricted targets.allow fails the check.
	require.Equal(t, preflight.Fail, about(findings, preflight.IDTargets, "targets.allow").Severity)
}

func TestCheckReportsUnknownIfBrokerClosesConnections(t *testing.T) {
	fake := testkafka.Fake(t)
	fake.CreateTopic("a-delay", 1, nil)
	for _, kind := range []kmsg.Key{kmsg.DescribeConfigs, kmsg.DescribeGroups, kmsg.DescribeCluster, kmsg.ListOffsets} {
		fake.ControlKey(int16(kind), func(kmsg.Request) (kmsg.Response, error, bool) {
			fake.KeepControl()
			return nil, io.ErrUnexpectedEOF, true // the connection is closed
		})
	}
	n := preflight.Count(findingsOf(t, settings(t, fake.Addrs()...)))
	require.Positive(t, n[preflight.Unknown])
}

func TestCheckFailsOnUnreachableCluster(t *testing.T) {
	findings := findingsOf(t, settings(t, "127.0.0.1:1"))
	require.Equal(t, preflight.Fail, findings[0].Severity)
	require.Equal(t, preflight.IDBrokers, findings[0].ID)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := check(ctx, settings(t, "127.0.0.1:1"))
	require.ErrorIs(t, err, context.Canceled)
}

func TestMemoryLimitIsReadFromCgroupV1AndV2(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"none":        {nil, 0},
		"version 2":   {map[string]string{limitFiles[0]: "536870912\n"}, 512 << 20},
		"no limit":    {map[string]string{limitFiles[0]: "max\n"}, 0},
		"version 1":   {map[string]string{limitFiles[1]: "268435456\n"}, 256 << 20},
		"1, no limit": {map[string]string{limitFiles[1]: "9223372036854771712\n"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			for path, text := range c.files {
				path = filepath.Join(root, path)
				require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
				require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
			}
			got, _ := containerLimit(root)
			require.Equal(t, c.want, got)
		})
	}
}

func TestCheckWarnsOfMirroredSources(t *testing.T) {
	b := testkafka.Fake(t, kfake.SeedTopics(1,
		"A.orders-delay", "A.orders-dlq", "orders-delay",
		"B.bills-delay", "B.bills-dlq", "B.checkpoints.internal",
		"C.mails-delay",
		"shop.carts-delay", "shop.carts-dlq", "named.orders-delay", "pay.retry.30s",
	))
	c := settings(t, b.Addrs()...)
	c.Sources[0].Topics = []string{"*-delay", "named.orders-delay", "*.retry.*"}
	var warned []string
	for _, f := range findingsOf(t, c) {
		if f.ID == "mirrored_topic" && f.Severity == preflight.Warn {
			warned = append(warned, f.Subject)
		}
	}
	require.ElementsMatch(t, []string{"A.orders-delay", "B.bills-delay", "C.mails-delay"}, warned)
}

func TestCheckReportsUnknownIfReadingPendingRecordsTimesOut(t *testing.T) {
	b := testkafka.Fake(t)
	b.CreateTopic("a-delay", 1, map[string]string{"retention.ms": "86400000"})
	testkafka.Produce(t, b, &kgo.Record{Topic: "a-delay"})
	g := &gatherer{config: settings(t, b.Addrs()...)}
	g.config.Sources[0].Carry = "false"
	err := g.collect(t.Context(), false)
	require.NoError(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	b.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		cancel()
		return nil, nil, true
	})
	g.fetcher, err = setup.Fetcher(g.config)
	require.NoError(t, err)
	defer g.fetcher.Close()
	require.NoError(t, g.scanPending(ctx))
	f := about(preflight.Judge(g.facts), preflight.IDPending, "a-delay")
	require.Equal(t, preflight.Unknown, f.Severity)
	require.Contains(t, f.Found, "timed out after 0 records")
}

func check(ctx context.Context, c *config.Config) ([]preflight.Finding, error) {
	facts, err := Gather(ctx, c)
	return preflight.Judge(facts), err
}

func TestRunningCheckIsUnfinishedOnlyIfSettingsMayBeReadableLater(t *testing.T) {
	for code, want := range map[*kerr.Error]preflight.Severity{kerr.RequestTimedOut: preflight.Warn, kerr.TopicAuthorizationFailed: ""} {
		fake := testkafka.Fake(t)
		fake.CreateTopic("a-delay", 1, nil)
		fake.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
			fake.KeepControl()
			asked := req.(*kmsg.DescribeConfigsRequest).Resources[0]
			resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
			resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceType: asked.ResourceType, ResourceName: asked.ResourceName, ErrorCode: code.Code}}
			return resp, nil, asked.ResourceName == "a-delay"
		})
		findings, err := CheckRunning(t.Context(), settings(t, fake.Addrs()...), true)
		require.NoError(t, err)
		require.Equal(t, want, about(findings, preflight.IDUnfinished, "check").Severity, code)
	}
}

func TestSlowStateTopicLeavesCheckUnfinished(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a timeout")
	}
	fake := testkafka.Fake(t)
	c := settings(t, fake.Addrs()...)
	fake.CreateTopic(c.StateTopic(), 1, map[string]string{"cleanup.policy": "compact"})
	fake.ControlKey(int16(kmsg.ListOffsets), func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		return nil, nil, true
	})
	ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
	defer cancel()
	findings, err := CheckRunning(ctx, c, true)
	require.NoError(t, err)
	require.Contains(t, about(findings, preflight.IDUnfinished, "check").Found, "the state topic")
	require.Empty(t, about(findings, preflight.IDState, c.StateTopic()))
}
