package manage

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/progress"
	"delay-scheduler/service/cluster/setup"
)

func TestScheduleListUsesCheckpointOfALostCommit(t *testing.T) {
	f := setUp(t, 1)
	f.broker.CreateTopic(f.config.ProgressTopic(), 1, testkafka.LogAppendTime())
	f.produce(record("a", "", "schedule-every=1s"))
	info, _, err := f.oneTopic(t.Context(), "")
	require.NoError(t, err)
	log, err := setup.ProgressLog(f.config, setup.Cluster(f.config, zap.NewNop()), nil)
	require.NoError(t, err)
	defer log.Close()
	warningsAfter := func(metadata string) string {
		c := progress.ScheduleCheckpoint{Topic: testTopic, TopicID: info.ID, Metadata: metadata, SourceID: "id", SourceEnds: []int64{0}}
		require.NoError(t, progress.WriteScheduleCheckpoints(t.Context(), f.config, log, []progress.ScheduleCheckpoint{c}))
		return strings.Join(f.list(Query{}).Warnings, "\n")
	}

	stopped := spec.WrittenRuns{TopicID: info.ID.String(), Time: time.Now().Add(time.Hour).UnixMilli()}
	warnings := warningsAfter(stopped.Encode())
	require.Contains(t, warnings, "as of the last clean stop")
	require.NotContains(t, warnings, "no scheduler has started")
	require.Eventually(t, func() bool { return !f.list(Query{}).Schedules[0].LastRun.IsZero() }, time.Minute, 200*time.Millisecond)

	warnings = warningsAfter("")
	require.Contains(t, warnings, "has no copy")
	require.NotContains(t, warnings, "no scheduler has started")
}
