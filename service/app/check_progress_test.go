package app

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/config"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
)

// scatter writes a random mix of due and pending records, too many for a small commit to list, and returns how many are due. The
// due records have no delay header, so the source's configured delay applies.
func scatter(t *testing.T, b testkafka.Broker) (due int) {
	t.Helper()
	random := rand.New(rand.NewPCG(1, 2))
	var records []*kgo.Record
	for i := range 4000 {
		rec := &kgo.Record{Topic: "a-delay", Headers: []kgo.RecordHeader{{Key: "target-topic", Value: []byte("a")}}}
		if records = append(records, rec); i == 0 || random.IntN(2) == 0 {
			rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: "delay-ms", Value: []byte("86400000")})
		} else {
			due++
		}
	}
	testkafka.Produce(t, b, records...)
	return due
}

// Each step of this test does what the check command advised in the step before.
func TestCheckCommandAdviceAvoidsDuplicatesOnDelaySettingChange(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	for _, topic := range []string{"a-delay", "a", "a-dlq"} {
		b.CreateTopic(topic, 1, nil)
	}
	group := testkafka.UniqueName(t)
	with := func(delay time.Duration, progress string) *config.Config {
		c := testConfig(t, b.Addrs()...)
		c.Group.ID, c.Group.InstanceID, c.Sources[0].Delay, c.Progress.Enabled = group, "", delay, progress
		c.Group.DeriveInstanceID, c.Commit.Interval, c.Commit.MetadataLimit = false, 20*time.Millisecond, offset.MinProgressLimit
		return c
	}
	await := func(c *config.Config, id string, want preflight.Severity) (f preflight.Finding) {
		t.Helper()
		require.Eventually(t, func() bool { f = about(findingsOf(t, c), id, group); return f.Severity == want }, waitLimit, 50*time.Millisecond, "%s is not %q", id, want)
		return f
	}
	stop := func(r *running) {
		r.stop()
		require.NoError(t, r.ended())
	}
	const before, after = time.Millisecond, 2 * time.Millisecond
	changed, due := with(after, ""), scatter(t, b)
	awaitRollbackHolds := func(want bool) {
		t.Helper()
		require.Eventually(t, func() bool {
			info, err := offset.Inspect(testkafka.Committed(t, b, group, "a-delay")[0].Metadata)
			holds := info.Progress != nil && info.Progress.RollbackHolds
			return err == nil && holds == want
		}, waitLimit, 50*time.Millisecond)
	}

	r := run(t, with(before, "false"))
	require.Len(t, testkafka.ReadAll(t, b, "a", due, waitLimit), due)
	require.Contains(t, await(changed, preflight.IDChangedRules, preflight.Warn).Found, "a-delay/0")
	b.CreateTopic(changed.ProgressTopic(), 1, nil)
	await(changed, preflight.IDProgressMembers, preflight.Warn)
	elsewhere := with(before, "")
	elsewhere.Progress.Topic = "elsewhere"
	require.Contains(t, await(elsewhere, preflight.IDRules, preflight.Warn).Found, "in progress.topic")
	stop(r)

	r = run(t, with(before, ""))
	await(changed, preflight.IDProgressCommits, preflight.Pass)
	await(changed, preflight.IDProgressMembers, preflight.Pass)
	await(changed, preflight.IDChangedRules, "")
	stop(r)

	r = run(t, changed)
	awaitRollbackHolds(true)
	stop(r)

	r = run(t, with(after, "false"))
	awaitRollbackHolds(false)
	stop(r)
	require.Len(t, testkafka.ReadAll(t, b, "a", due, waitLimit), due)

	r = run(t, changed)
	await(changed, preflight.IDProgressCommits, preflight.Pass)
	stop(r)
	b.DeleteTopic(changed.ProgressTopic())
	require.Contains(t, await(changed, preflight.IDProgressCommits, preflight.Fail).Found, "a-delay/0 are lost")
}

func TestMissingProgressTopicIsLoggedOnce(t *testing.T) {
	b := testkafka.Fake(t)
	b.CreateTopic("a-delay", 1, nil)
	c := testConfig(t, b.Addrs()...)
	c.Group.CreateTopics = false
	core, logs := observer.New(zap.WarnLevel)
	r := runWith(t, c, zap.New(core))
	require.Eventually(t, func() bool { return logs.FilterMessageSnippet("check: ").Len() > 0 }, waitLimit, 10*time.Millisecond)
	r.stop()
	require.NoError(t, r.ended())
	require.Equal(t, 1, logs.FilterMessageSnippet("progress topic").Len(), "%v", logs.All())
}
