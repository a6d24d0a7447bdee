package runner

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

func TestF114StagingWritesNoRunsOfProductionsSchedules(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.withTick()
		f.start()
		f.awaitRun("tick")

		f.config = new(*f.config)
		f.config.Group.ID += "-staging"
		f.config.Schedules.Topics = []string{f.name + "*-schedule"}
		f.start()
		require.Eventually(f, func() bool { return f.runner.group.Status().Joined }, testkafka.Timeout, 20*time.Millisecond)
		later := strconv.FormatInt(time.Now().UnixMilli()+2*lead, 10)
		var times []string
		for _, r := range f.await("-delay", func(r *kgo.Record) bool { return header(r, "schedule-time") > later }) {
			times = append(times, header(r, "schedule-time"))
		}
		slices.Sort(times)
		require.Equal(f, slices.Compact(slices.Clone(times)), times, "a run is repeated")
		f.awaitTrouble("other_group", "the topic is left alone")
		require.Len(f, f.runner.Troubles(), 1)
	})
}
