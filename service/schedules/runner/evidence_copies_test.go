package runner

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

// Carry appends the runs that have waited longest, so the end of the source can have only old runs.
func TestCarriedCopiesOfOldRunsHideNoLaterRun(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.withTick()
		times, _ := f.runAs("-a")
		f.deleteCommit()
		var copies []*kgo.Record
		for range 2 * searchWindow {
			copies = append(copies, &kgo.Record{Topic: f.name + "-delay", Key: []byte("tick"), Headers: []kgo.RecordHeader{
				{Key: "schedule-time", Value: strconv.AppendInt(nil, times[0]-1000, 10)}, {Key: delay.HeaderDelayCarry, Value: []byte("1")},
			}})
		}
		testkafka.ProduceTo(f, f.broker, copies...)
		stop := f.start()
		defer stop()
		var gap string
		require.Eventually(f, func() bool {
			troubles := f.runner.Troubles()
			if i := slices.IndexFunc(troubles, func(t kafkaio.Trouble) bool { return t.Reason == ReasonGap }); i >= 0 {
				gap = troubles[i].Detail
			}
			return gap != ""
		}, time.Minute, 10*time.Millisecond)
		require.Contains(f, gap, "runs after ")
		require.NotContains(f, gap, "after "+time.UnixMilli(times[0]-1000).UTC().Format(time.RFC3339))
	})
}
