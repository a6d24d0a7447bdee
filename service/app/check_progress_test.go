package app

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/config"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcommit"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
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

// commitPredicted writes a pending record and a sent one, and the commit of 1.1.0 without the progress topic.
func commitPredicted(t *testing.T, b testkafka.Broker, c *config.Config) {
	t.Helper()
	sources, err := setup.NewSources(c)
	require.NoError(t, err)
	admin := testkafka.Admin(t, b)
	topics, err := admin.ListTopics(t.Context(), "a-delay")
	require.NoError(t, err)
	written := time.Now().Add(-time.Minute)
	target := kgo.RecordHeader{Key: "target-topic", Value: []byte("a")}
	testkafka.Produce(t, b,
		&kgo.Record{Topic: "a-delay", Timestamp: written, Headers: []kgo.RecordHeader{target, {Key: "delay-ms", Value: []byte("86400000")}}},
		&kgo.Record{Topic: "a-delay", Timestamp: written, Headers: []kgo.RecordHeader{target}})
	tracker := offset.New(offset.Options{TopicID: offset.TopicID(topics["a-delay"].ID), Fingerprint: sources.Of("a-delay").Fingerprint})
	due := written.Add(c.Sources[0].Delay).UnixMilli()
	tracker.Read(0, written.Add(24*time.Hour).UnixMilli(), offset.LaneOf("a"), false)
	tracker.Read(1, due, offset.LaneOf("a"), true)
	tracker.Due(1, due)
	tracker.Complete(1, due)
	var commits kadm.Offsets
	commits.Add(kadm.Offset{Topic: "a-delay", LeaderEpoch: -1, Metadata: testcommit.Predicted(t, tracker).Metadata})
	require.NoError(t, admin.CommitAllOffsets(t.Context(), c.Group.ID, commits))
}

// Each step of this test does what the check command advised in the step before.
func TestCheckCommandAdviceAvoidsDuplicatesOnDelaySettingChange(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	for _, topic := range []string{"a-delay", "a", "a-dlq"} {
		b.CreateTopic(topic, 1, nil)
	}
	group := testkafka.UniqueName(t)
	with := func(delay time.Duration) *config.Config {
		c := testConfig(t, b.Addrs()...)
		c.Group.ID, c.Group.InstanceID, c.Sources[0].Delay = group, "", delay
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
	changed := with(after)

	commitPredicted(t, b, with(before))
	require.Contains(t, await(changed, preflight.IDChangedRules, preflight.Warn).Found, "a-delay/0")

	due := scatter(t, b)
	r := run(t, with(before))
	await(changed, preflight.IDProgressCommits, preflight.Pass)
	await(changed, preflight.IDProgressMembers, preflight.Pass)
	await(changed, preflight.IDChangedRules, "")
	elsewhere := with(before)
	elsewhere.Progress.Topic = "elsewhere"
	require.Contains(t, await(elsewhere, preflight.IDRules, preflight.Warn).Found, "in progress.topic")
	require.Len(t, testkafka.ReadAll(t, b, "a", due, waitLimit), due)
	stop(r)

	r = run(t, changed)
	require.Eventually(t, func() bool {
		info, err := offset.Inspect(testkafka.Committed(t, b, group, "a-delay")[0].Metadata)
		return err == nil && info.Progress != nil && info.Progress.RollbackHolds
	}, waitLimit, 50*time.Millisecond)
	stop(r)
	require.Len(t, testkafka.ReadAll(t, b, "a", due, waitLimit), due)
	b.DeleteTopic(changed.ProgressTopic())
	require.Contains(t, await(changed, preflight.IDProgressCommits, preflight.Fail).Found, "a-delay/0 are lost")
}

func TestMissingProgressTopicIsLoggedOnceWithTheFix(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.CreateTopic("a-delay", 1, nil)
	c := testConfig(t, b.Addrs()...)
	c.Group.CreateTopics = false
	core, logs := observer.New(zap.ErrorLevel)
	r := runWith(t, c, zap.New(core))
	r.awaitNotReady("scheduler topics create")
	b.CreateTopic(c.ProgressTopic(), 1, nil)
	r.awaitReady()
	r.stop()
	require.NoError(t, r.ended())
	require.Equal(t, 1, logs.Len(), "%v", logs.All())
	require.Contains(t, logs.All()[0].ContextMap()["error"], "scheduler topics create")
}
