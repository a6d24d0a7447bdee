package app

import (
	"strconv"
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
	"delay-scheduler/service/targets"
)

func targetsOf(t *testing.T, c *config.Config) *targets.Service {
	t.Helper()
	s, err := targets.NewService(c, zap.NewNop())
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return s
}

func (r *running) awaitLimited(target string, want int) {
	r.t.Helper()
	require.Eventually(r.t, func() bool {
		n := 0
		for _, p := range r.Status().Partitions {
			n += p.Limited[target]
		}
		return n == want
	}, waitLimit, 10*time.Millisecond)
}

func TestPauseSurvivesRestart(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		base, c := planned(t, b, time.Hour)
		service, request := targetsOf(t, c), targets.Request{Target: base, Reason: "migration", Wait: waitLimit}
		core, logs := observer.New(zap.InfoLevel)
		r := runWith(t, c, zap.New(core))
		r.awaitReady()
		require.Empty(t, about(findingsOf(t, c), preflight.IDState, c.StateTopic()))
		require.Empty(t, logs.Filter(func(e observer.LoggedEntry) bool { return e.LoggerName == "targets" }).All())

		paused, err := service.Pause(t.Context(), request)
		require.NoError(t, err)
		require.Equal(t, targets.Change{Target: paused.Target, Changed: true, InEffect: true, Confirmed: 1}, paused)
		produceDelayed(t, b, base+"-delay", base, "0")
		r.awaitLimited(base, 1)
		require.Contains(t, metricsOf(t, r), `delay_scheduler_target_paused{target="`+base+`"} 1`)
		require.Equal(t, preflight.Pass, about(findingsOf(t, c), preflight.IDState, c.StateTopic()).Severity)
		require.Contains(t, about(findingsOf(t, c), preflight.IDPaused, base).Found, "migration")
		r.shutDown()

		testkafka.Produce(t, b, &kgo.Record{Topic: c.StateTopic(), Key: []byte("pause/" + base), Value: []byte("junk")})
		list, err := service.List(t.Context())
		require.NoError(t, err)
		require.Equal(t, []targets.Target{paused.Target}, list.Targets)
		r = runWith(t, c, zap.New(core))
		r.awaitReady()
		r.awaitLimited(base, 1)
		require.Equal(t, 1, logs.FilterMessageSnippet("bad record").Len())
		ends, err := testkafka.Admin(t, b).ListEndOffsets(t.Context(), base)
		require.NoError(t, err)
		require.Zero(t, ends[base][0].Offset+ends[base][1].Offset)

		resumed, err := service.Resume(t.Context(), request)
		require.NoError(t, err)
		require.True(t, resumed.Changed && resumed.InEffect, "%+v", resumed)
		testkafka.ReadAll(t, b, base, 1, waitLimit)
		r.shutDown()
	})
}

func TestNothingIsSentIfTopicStoringPausesHasTwoPartitions(t *testing.T) {
	b := testkafka.Fake(t)
	base, c := planned(t, b, time.Hour)
	b.CreateTopic(c.StateTopic(), 2, nil)
	produceDelayed(t, b, base+"-delay", base, "0")
	r := run(t, c)
	require.Contains(t, r.awaitDegradedBy("target_state"), "has 2 partitions")
	r.awaitLimited(base, 1)
	// The partitions start before the membership reports that it has joined.
	require.Eventually(t, func() bool { return strings.Contains(r.Status().Health.Why, "nothing is sent") }, waitLimit, 10*time.Millisecond)
	r.shutDown()
}

func TestPauseIsRefusedIfItCouldExpire(t *testing.T) {
	b := testkafka.Fake(t)
	base, c := planned(t, b, time.Hour)
	service := targetsOf(t, c)
	b.CreateTopic(c.StateTopic(), 1, map[string]string{"cleanup.policy": "delete"})
	_, err := service.Pause(t.Context(), targets.Request{Target: base})
	require.ErrorContains(t, err, "would expire")
}

func TestAnotherProgramInTheGroupFailsCheckAndConfirmsNoPause(t *testing.T) {
	b := testkafka.Fake(t)
	base, c := planned(t, b, time.Hour)
	testkafka.Client(t, b, kgo.ConsumerGroup(c.Group.ID), kgo.ConsumeTopics(base+"-delay"), kgo.InstanceID("other"))
	require.Eventually(t, func() bool {
		return about(findingsOf(t, c), preflight.IDOldMembers, c.Group.ID).Severity == preflight.Fail
	}, waitLimit, 50*time.Millisecond)
	change, err := targetsOf(t, c).Pause(t.Context(), targets.Request{Target: base, Wait: time.Second})
	require.NoError(t, err)
	require.False(t, change.InEffect)
}

func TestUnusedRateLimitShareGoesToBusyMember(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	base, c := planned(t, b, time.Hour)
	c.Targets.Limits = []config.TargetLimit{{Topics: []string{base}, Rate: 10}}
	c.Group.CreateTopics = false
	require.Equal(t, preflight.Warn, about(findingsOf(t, c), preflight.IDState, c.StateTopic()).Severity)
	other := *c
	other.Group.InstanceID = "two"
	one, two := run(t, c), run(t, &other)
	require.Eventually(t, func() bool { return len(one.Status().Partitions) == 2 && len(two.Status().Partitions) == 2 }, waitLimit, 10*time.Millisecond)
	records := make([]*kgo.Record, 2000)
	owned := one.Status().Partitions[0]
	for i := range records {
		records[i] = &kgo.Record{Topic: owned.Topic, Partition: owned.Partition, Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte(base)}, {Key: "deliver-at", Value: []byte(strconv.FormatInt(time.Now().UnixMilli(), 10))},
		}}
	}
	testkafka.ProduceTo(t, b, records...)
	awaitShare := func(share, fallback string) {
		require.Eventually(t, func() bool {
			metrics := metricsOf(t, one)
			return strings.Contains(metrics, `target_rate_share{limit="0",topics="`+base+`"} `+share+"\n") && strings.Contains(metrics, "\ndelay_scheduler_target_rate_fallback "+fallback)
		}, waitLimit, 20*time.Millisecond)
	}
	awaitShare("5", "1")
	require.Contains(t, one.awaitDegradedBy("target_state"), "group.create_topics is false")
	plan, err := admin.PlanTopics(t.Context(), c, admin.TopicsOptions{Topic: base})
	require.NoError(t, err)
	require.NoError(t, admin.CreateTopics(t.Context(), c, plan, false, func(string) {}))
	awaitShare("10", "0")
	one.shutDown()
	two.shutDown()
}
