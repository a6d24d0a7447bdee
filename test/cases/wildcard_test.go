package cases

import (
	"context"
	"encoding/json"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
)

func TestF159CheckNotesConsumerWhosePatternMatchesDelayTopic(t *testing.T) {
	w := newScheduleEnv(t)
	w.createWith("schedule", 1, spec.TopicSettings())
	w.start(w.settings)
	w.start(w.settings) // a standby
	// The broker resolves a pattern in the background, so a first assignment may be empty.
	join := func(group, awaited string, options ...kgo.Opt) *kgo.Client {
		assigned, done := context.WithTimeout(t.Context(), waitTimeout)
		defer done()
		onAssigned := kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
			if len(partitions[w.topic(awaited)]) > 0 {
				done()
			}
		})
		client := testkafka.Client(t, w.broker, append(options, kgo.ConsumerGroup(w.topic(group)), onAssigned)...)
		<-assigned.Done()
		require.ErrorIs(t, assigned.Err(), context.Canceled)
		return client
	}
	notes := func() (found []string) {
		out, _ := exec.CommandContext(t.Context(), binary(t), "check", "-o", "json", "-c", w.file).Output()
		var findings []preflight.Finding
		require.NoError(t, json.Unmarshal(out, &findings), "%s", out)
		require.NotEmpty(t, findings)
		for _, f := range findings {
			if f.ID == "delay_topic_reader" {
				require.True(t, f.Note && f.Severity == preflight.Pass, "--strict still passes")
				require.Equal(t, w.topic("delay"), f.Subject)
				found = append(found, f.Found)
			}
		}
		return found
	}
	join("billing", "a", kgo.ConsumeTopics(w.topic("a")))
	require.Empty(t, notes())

	regional := join("regional", "delay", kgo.ConsumeRegex(), kgo.ConsumeTopics("^"+w.name+".*"))

	found := notes()
	require.Len(t, found, 1)
	require.Contains(t, found[0], w.topic("regional"))

	w.produce(w.later("a", 30*60*1000))
	require.NoError(t, regional.CommitRecords(t.Context(), firstOf(t, regional, w.topic("delay"))))
	regional.Close()
	require.Empty(t, notes(), "commits without members")

	// Such a group is described in another way. Brokers before Kafka 4.0 lack its protocol, and the client then uses the old one.
	kip848 := context.WithValue(context.Background(), "opt_in_kafka_next_gen_balancer_beta", true) //nolint:staticcheck // franz-go's key
	join("kip848", "delay", kgo.ConsumeRegex(), kgo.ConsumeTopics("^"+w.name+".*"), kgo.WithContext(kip848))
	require.Len(t, notes(), 1)
}

// firstOf polls until a consumer gets a record of the topic.
func firstOf(t *testing.T, consumer *kgo.Client, topic string) *kgo.Record {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for {
		for _, r := range consumer.PollFetches(ctx).Records() {
			if r.Topic == topic {
				return r
			}
		}
		require.NoError(t, ctx.Err())
	}
}
