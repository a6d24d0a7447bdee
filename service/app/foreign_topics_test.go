package app

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
)

func TestMemberThatNamesItsTopicsDoesNotPollAllTopics(t *testing.T) {
	t.Parallel()
	fake := testkafka.Fake(t)
	base, c := planned(t, fake, 24*time.Hour)
	fake.CreateTopic(base+"-schedule", 1, spec.TopicSettings())
	c.Schedules.Topics = []string{base + "-schedule"}
	count := func(when func(*kmsg.MetadataRequest) bool) *kfake.FaultHandle {
		return fake.Fault(kfake.Fault{
			Keys: []kmsg.Key{kmsg.Metadata}, TopLevel: true, Observe: true, Count: -1,
			When: func(r kmsg.Request) bool { return when(r.(*kmsg.MetadataRequest)) },
		})
	}
	r := run(t, c)
	require.Eventually(t, func() bool {
		stages := r.Status().Stages
		return len(stages) == 4 && stages[0].EndOffset != nil
	}, waitLimit, 20*time.Millisecond, "the first search for redelivery topics")

	all := count(func(r *kmsg.MetadataRequest) bool { return r.Topics == nil })
	named := count(func(r *kmsg.MetadataRequest) bool { return len(r.Topics) > 0 })
	require.Eventually(t, func() bool { return named.Hits() >= 50 }, waitLimit, 20*time.Millisecond)
	require.LessOrEqual(t, all.Hits(), 1, "only the first search for previous groups may come so late")
	r.stop()
	require.NoError(t, r.ended())
}
