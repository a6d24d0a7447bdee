package cli

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cli/command"
)

const oneDay = 24 * time.Hour

// aged is an embedded cluster whose source orders-delay keeps producer timestamps, so that tests can
// write old records.
type aged struct {
	*testkafka.FakeCluster
	t *testing.T
}

func newAged(t *testing.T, retention time.Duration) aged {
	b := testkafka.Fake(t)
	b.CreateTopic("orders-delay", 2, map[string]string{"retention.ms": fmt.Sprint(retention.Milliseconds()), "segment.ms": "604800000"})
	b.CreateTopic("orders", 2, nil)
	b.CreateTopic("orders-dlq", 2, nil)
	return aged{b, t}
}

// config writes a configuration file whose source has the given setting, and returns its path.
func (a aged) config(setting string) string {
	return testcli.File(a.t, "scheduler.yaml", fmt.Sprintf(`kafka: {brokers: [%s]}
http: {listen: "127.0.0.1:0"}
group: {derive_instance_id: false}
sources:
  - {topics: [orders-delay], %s}
`, strings.Join(a.Addrs(), ", "), setting))
}

// produce writes a record to partition 1, with a timestamp that is the given age in the past.
func (a aged) produce(age time.Duration, headers ...string) {
	r := &kgo.Record{Topic: "orders-delay", Partition: 1, Timestamp: time.Now().Add(-age)}
	for i := 0; i < len(headers); i += 2 {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: headers[i], Value: []byte(headers[i+1])})
	}
	testkafka.ProduceTo(a.t, a, r)
}

func (a aged) pending(age, delay time.Duration) {
	a.produce(age, "target-topic", "orders", "delay-ms", strconv.FormatInt(delay.Milliseconds(), 10))
}

func (a aged) setting(topic, key string) string {
	all, err := testkafka.Admin(a.t, a).DescribeTopicConfigs(a.t.Context(), topic)
	require.NoError(a.t, err)
	for _, c := range all[0].Configs {
		if c.Key == key {
			return c.MaybeValue()
		}
	}
	return ""
}

func (a aged) retention(config string, more ...string) testcli.Result {
	return scheduler(a.t, append([]string{"topics", "retention", "-c", config, "--topic", "orders-delay"}, more...)...)
}

// await runs "topics retention" until its output satisfies ok, and returns that output.
func (a aged) await(config string, ok func(retentionOutput) bool) (out retentionOutput) {
	require.Eventually(a.t, func() bool {
		out = testcli.Parse[retentionOutput](a.t, a.retention(config, "-o", "json"))
		return ok(out)
	}, testTimeout, 50*time.Millisecond)
	return out
}

func isSafe(out retentionOutput) bool { return out.Unsafe == "" }

func (a aged) requireRefused(config, to, why string) {
	a.t.Helper()
	before := a.setting("orders-delay", "retention.ms")
	r := a.retention(config, "--to", to, "--yes")
	require.Equal(a.t, command.ExitFailure, r.Code, r.Stdout)
	require.Contains(a.t, r.Stderr, why)
	require.Equal(a.t, before, a.setting("orders-delay", "retention.ms"))
}

func TestLoweringRetentionNeedsRunningSchedulerWithCarryOn(t *testing.T) {
	t.Parallel()
	a := newAged(t, 14*oneDay)
	carry := a.config("carry: true")
	a.pending(3*oneDay, 10*oneDay)
	a.requireRefused(carry, "13d", "no scheduler of group delay-scheduler is running")
	require.Contains(t, a.retention(carry).Stdout, "Do not lower the retention")

	plain := a.config("carry: false")
	start(t, "run", "-c", plain)
	a.await(plain, isSafe)
	a.requireRefused(carry, "1d", "differs from this configuration in sources[].carry")

	testcli.RequireOK(t, a.retention(carry, "--to", "20d", "--yes"))
	require.Equal(t, "1728000000", a.setting("orders-delay", "retention.ms"))
}

func TestRetentionCannotBeSetBelowPendingDelay(t *testing.T) {
	t.Parallel()
	a := newAged(t, 97*oneDay)
	config := a.config("max_delay: 1d, base: origin-time")
	// This record's delay counts from an origin-time far after its timestamp.
	a.produce(0, "target-topic", "orders", "delay-ms", "1000", "origin-time", fmt.Sprint(time.Now().Add(30*oneDay).UnixMilli()))
	start(t, "run", "-c", config)
	require.InDelta(t, (37 * oneDay).Milliseconds(), a.await(config, isSafe).LowestSafe, float64(time.Hour.Milliseconds()))
	a.requireRefused(config, "8d", "could delete pending records")

	require.Equal(t, command.ExitUsage, a.retention(config, "--to", "38d").Code, "there is no terminal to ask")
	require.Equal(t, "8380800000", a.setting("orders-delay", "retention.ms"))
	testcli.RequireOK(t, a.retention(config, "--to", "38d", "--yes"))
	require.Equal(t, "3283200000", a.setting("orders-delay", "retention.ms"))
}

func TestLoweringRetentionIsRefusedWhileTransactionIsOpen(t *testing.T) {
	t.Parallel()
	a := newAged(t, 14*oneDay)
	config := a.config("carry: true")
	w := testkafka.NewTxnWriter(t, a, "orders-delay")
	w.Begin()
	w.Write(1)
	start(t, "run", "-c", config)
	a.requireRefused(config, "1d", "open or aborted transaction")

	w.End(kgo.TryAbort)
	a.await(config, isSafe)
	testcli.RequireOK(t, a.retention(config, "--to", "1d", "--yes"))
	require.Equal(t, "86400000", a.setting("orders-delay", "retention.ms"))
	require.Equal(t, "21600000", a.setting("orders-delay", "segment.ms"))
}

func TestLoweringRetentionIsRefusedIfCommitIsPastLogEnd(t *testing.T) {
	t.Parallel()
	a := newAged(t, 14*oneDay)
	a.pending(3*oneDay, 10*oneDay)
	var offsets kadm.Offsets
	offsets.AddOffset("orders-delay", 1, 500, -1)
	require.NoError(t, testkafka.Admin(t, a).CommitAllOffsets(t.Context(), "delay-scheduler", offsets))
	a.requireRefused(a.config("carry: true"), "1d", "records may be pending")
}

func TestRetentionCommandRejectsInvalidFlags(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		`--topic is ""`:        nil,
		`--topic is "orders"`:  {"--topic", "orders"},
		`--topic is "*-delay"`: {"--topic", "*-delay"},
		`--to is "0s"`:         {"--topic", "orders-delay", "--to", "0s"},
		`--to is "-1"`:         {"--topic", "orders-delay", "--to=-1"},
		`--to is "soon"`:       {"--topic", "orders-delay", "--to", "soon"},
		`--to is "40000d"`:     {"--topic", "orders-delay", "--to", "40000d"},
		`--margin is "0s"`:     {"--topic", "orders-delay", "--margin", "0s"},
	} {
		r := scheduler(t, append([]string{"topics", "retention"}, args...)...)
		require.Equal(t, command.ExitUsage, r.Code, r.Stderr)
		require.Contains(t, r.Stderr, want)
	}
}

func TestTopicsCreateSucceedsIfExistingSegmentMsDiffers(t *testing.T) {
	t.Parallel()
	a := newAged(t, 14*oneDay)
	create := []string{"topics", "create", "-c", a.config("carry: true"), "--topic", "orders", "--yes"}
	a.pending(12*oneDay, 20*oneDay)
	r := testcli.RequireOK(t, scheduler(t, append(create, "--fix-drift")...))
	require.Contains(t, strings.Join(strings.Fields(r.Stdout), " "), "carrying is behind")
	require.Equal(t, "604800000", a.setting("orders-delay", "segment.ms"))

	testcli.RequireOK(t, a.retention(create[3], "--to", "20d", "--yes"))
	require.Contains(t, testcli.RequireOK(t, scheduler(t, create...)).Stdout, "1 optional settings differ, of which --fix-drift changes 1")
	require.Contains(t, testcli.RequireOK(t, scheduler(t, append(create, "--fix-drift")...)).Stdout, "match the plan")
	require.Equal(t, "432000000", a.setting("orders-delay", "segment.ms"))
	require.Equal(t, "1728000000", a.setting("orders-delay", "retention.ms"))
}

func TestTopicIsCreatedEvenIfSegmentMsIsRefused(t *testing.T) {
	t.Parallel()
	a := aged{testkafka.Fake(t), t}
	a.ControlKey(int16(kmsg.CreateTopics), func(req kmsg.Request) (kmsg.Response, error, bool) {
		a.KeepControl()
		topic := req.(*kmsg.CreateTopicsRequest).Topics[0]
		for _, c := range topic.Configs {
			if c.Name == "segment.ms" {
				resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
				resp.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: topic.Topic, ErrorCode: kerr.PolicyViolation.Code, ErrorMessage: new("not here")}}
				return resp, nil, true
			}
		}
		return nil, nil, false
	})
	a.ControlKey(int16(kmsg.IncrementalAlterConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		a.KeepControl()
		resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		resp.Resources = []kmsg.IncrementalAlterConfigsResponseResource{{ErrorCode: kerr.InvalidConfig.Code}}
		return resp, nil, true
	})
	create := []string{"topics", "create", "-c", a.config("carry: true"), "--topic", "orders", "--partitions", "1", "--replication", "1", "--pause", "--yes", "--fix-drift"}
	r := testcli.RequireOK(t, scheduler(t, create...))
	require.Equal(t, 6, strings.Count(r.Stdout, "\ncreated "), r.Stdout)
	require.Regexp(t, `left out segment.ms=302400000.*not here`, r.Stdout)
	require.Equal(t, "1209600000", a.setting("orders-delay", "retention.ms"))

	r = testcli.RequireOK(t, scheduler(t, create...))
	require.Contains(t, r.Stdout, "left out segment.ms=302400000")
	require.NotContains(t, r.Stdout, "changed the settings")
}

func TestTopicsCommandFailsIfRetentionChangesDuringPrompt(t *testing.T) {
	t.Parallel()
	a := newAged(t, oneDay)
	config := a.config("max_delay: 7d")
	var f topicsFlags
	c := &cobra.Command{}
	f.add(c)
	require.NoError(t, c.ParseFlags([]string{"-c", config, "--topic", "orders"}))
	_, shown, err := f.plan(t.Context())
	require.NoError(t, err)
	require.NoError(t, f.requireUnchanged(t.Context(), shown))

	testcli.RequireOK(t, a.retention(config, "--to", "100d", "--yes"))
	require.ErrorContains(t, f.requireUnchanged(t.Context(), shown), "changed since the plan was shown")
}
