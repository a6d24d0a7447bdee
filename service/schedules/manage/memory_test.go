package manage

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/service/cluster/setup"
)

func heapInUse() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// It is not parallel, because it measures the heap.
func TestListOfAppliedSubscriptionsFitsDocumentedMemory(t *testing.T) {
	c := config.Default()
	c.Schedules.Topics = []string{testTopic}
	s := &Service{limits: c.Schedules.WithDefaults()}
	p := &partition{whole: keepNone}
	s.reset(&topic{}, p)
	before := heapInUse()
	for i := range int64(s.limits.MaxCount) {
		d := spec.Definition{Name: fmt.Sprint("sub-", i), Target: "orders", Months: 1, Zone: "Europe/Berlin", Start: 1_700_000_000_000 + i}
		out := audit.Write(d.Record(testTopic), audit.Entry{Action: Set, By: "ann", At: wall.Now()})
		rec := recordOf(spec.WithFile(out, spec.File{Name: "subscriptions.yaml"}))
		rec.Offset = i
		rec.Timestamp = wall.Now().UnixMilli()
		_, err := p.apply(rec)
		require.NoError(t, err)
	}
	require.Less(t, heapInUse()-before, setup.ScheduleSearchMemory(c)/2) // It allows for two reads.
	runtime.KeepAlive(p)
}
