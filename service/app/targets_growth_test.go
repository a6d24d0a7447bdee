package app

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/state"
	"delay-scheduler/service/targets"
)

// A process warns of the bad record at the topic's start only if it reads that far back.
func TestStateTopicWithDefaultSegmentsIsBounded(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		base, c := planned(t, b, time.Hour)
		b.CreateTopic(c.StateTopic(), 1, map[string]string{"cleanup.policy": "compact"})
		c.Targets.Limits = []config.TargetLimit{{Topics: []string{base}, Rate: 10}}
		service, request := targetsOf(t, c), targets.Request{Target: base, Wait: waitLimit}
		_, err := service.Pause(t.Context(), request)
		require.NoError(t, err)
		records := []*kgo.Record{{Topic: c.StateTopic(), Key: []byte("junk")}}
		report := state.Entry{Report: &state.Report{Member: "gone", Limits: &state.Limits{Process: "gone"}}}.Record()
		for age := 1000 * time.Second; age > 0; age -= time.Second {
			records = append(records, &kgo.Record{Topic: c.StateTopic(), Key: report.Key, Value: report.Value, Timestamp: time.Now().Add(-age)})
		}
		testkafka.Produce(t, b, records...)
		if b.Real() { // The embedded broker reports no default for segment.ms.
			require.Equal(t, preflight.Warn, about(findingsOf(t, c), preflight.IDState, c.StateTopic()).Severity)
		}
		start := func() (r *running, readsAll bool) {
			core, logs := observer.New(zap.WarnLevel)
			r = runWith(t, c, zap.New(core))
			r.awaitReady()
			require.Contains(t, r.parts.Load().targets.Pauses(), base)
			return r, logs.FilterMessageSnippet("bad record").Len() > 0
		}

		c.Group.CreateTopics = false // Otherwise compaction would race with the test.
		r, readsAll := start()
		require.True(t, readsAll)
		reader := testkafka.Client(t, b, kgo.ConsumeTopics(c.StateTopic()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		require.Eventually(t, func() bool {
			return slices.ContainsFunc(reader.PollFetches(t.Context()).Records(), func(r *kgo.Record) bool { return bytes.Contains(r.Value, []byte(`"checkpoint"`)) })
		}, waitLimit, time.Millisecond)
		r.shutDown()

		c.Group.CreateTopics = true
		r, readsAll = start()
		require.False(t, readsAll)
		if b.Real() {
			testkafka.AwaitTopicConfig(t, b, c.StateTopic(), "segment.ms", "600000")
			require.Equal(t, preflight.Pass, about(findingsOf(t, c), preflight.IDState, c.StateTopic()).Severity)
		}
		resumed, err := service.Resume(t.Context(), request)
		require.NoError(t, err)
		require.Equal(t, 1, resumed.Confirmed)
		r.shutDown()
	})
}
