package cases

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// leftByDeletion previews a deletion, and returns how many runs it says are still sent, by schedule.
func (in *installation) leftByDeletion(selection ...string) map[string]int {
	in.t.Helper()
	out := in.says(append([]string{"schedules", "delete", "--dry-run"}, selection...)...)
	var plan struct {
		Changes []struct {
			Schedule  struct{ Name string }
			Waiting   int
			Remaining struct{ Runs int }
		}
	}
	require.Contains(in.t, out, "{")
	require.NoError(in.t, json.Unmarshal([]byte(out[strings.Index(out, "{"):]), &plan), out)
	left := map[string]int{}
	for _, c := range plan.Changes {
		left[c.Schedule.Name] = c.Waiting + c.Remaining.Runs
	}
	return left
}

func (in *installation) must(args ...string) string {
	in.t.Helper()
	out, err := in.do(args...)
	require.NoError(in.t, err, out)
	return out
}

func (in *installation) setYearly(name, target string, triggers int) {
	in.t.Helper()
	in.must("schedules", "set", name, "--target", in.topic(target), "--every", "1y", "--start", "2090-01-01", "--zone", "UTC", "--yes")
	for range triggers {
		in.must("schedules", "trigger", name, "--yes")
	}
}

func TestDeletionCountsRunsForLimitedAndFailingTargets(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	in := w.install("billing", justOrders, "--schedules")
	in.edit("\ntargets:", "\ntargets:\n  limits: [{topics: ["+w.topic("orders")+"], rate: 1/h}]\n")
	out, err := in.createTopics()
	require.NoError(t, err, out)
	p := in.member()
	in.setYearly("limited", "orders", 4)
	in.setYearly("missing", "orders-nobody-redelivery", 2)
	in.setYearly("idle", "orders", 0)
	p.stop() // The commit then has all that was sent.

	want := map[string]int{"limited": 4 - w.recordsIn("orders"), "missing": 2, "idle": 0}
	require.GreaterOrEqual(t, want["limited"], 3)
	require.Equal(t, want, in.leftByDeletion("--target", "*"))
	in.member()
	require.Regexp(t, "2 runs are due and will still be sent.*pending cancel --key", in.must("schedules", "delete", "missing", "--yes"))
	in.must("pending", "cancel", "--key", "limited", "--yes")
	require.Equal(t, map[string]int{"limited": 0}, in.leftByDeletion("limited"))
}

func TestDeletionCountsEachRetriedOrSnoozedRunOnce(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	in := w.install("billing", justOrders, "--schedules")
	p := in.member()
	in.setYearly("sub", "orders", 3)
	w.exactly("orders", 3, waitTimeout, 0)
	p.stop()
	consumer := testkafka.Client(t, w.broker, kgo.ConsumeTopics(w.topic("orders")))
	var runs []*kgo.Record
	for len(runs) < 3 {
		runs = append(runs, consumer.PollFetches(t.Context()).Records()...)
	}
	again := func(headers []kgo.RecordHeader, more ...kgo.RecordHeader) *kgo.Record {
		more = append(more, text("original-topic", w.topic("orders")), text("delay-ms", "3600000"))
		return &kgo.Record{Topic: w.topic("orders-retry"), Key: []byte("sub"), Value: []byte{}, Headers: slices.Concat(headers, more)}
	}
	// The first run has failed twice, and the second is snoozed. The last record has the key, but is no run.
	w.produce(again(runs[0].Headers), again(runs[0].Headers), again(runs[1].Headers, text("retry-snooze", "true")), again(nil))

	require.Equal(t, map[string]int{"sub": 2}, in.leftByDeletion("sub"))
	require.Regexp(t, "written;.* 2 earlier runs are still sent, because of a retry or a snooze.*pending cancel --key", in.must("schedules", "delete", "sub", "--yes"))
}

func TestDeletionCountsRunsThatAStoppedSchedulerWillWrite(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	in := w.install("billing", justOrders, "--schedules")
	p := in.member()
	in.must("schedules", "set", "tick", "--target", w.topic("orders"), "--every", "1s", "--missed", "all", "--yes")
	require.Eventually(t, func() bool { return w.recordsIn("orders") > 0 }, waitTimeout, 100*time.Millisecond)
	p.stop()
	sent := w.recordsIn("orders")
	end := time.Now().Add(5 * time.Second)
	register := w.record("orders-schedule", "orders", text("schedule-every", "1s"), text("schedule-missed", "all"), text("schedule-end", strconv.FormatInt(end.UnixMilli(), 10)))
	register.Key = []byte("tick")
	register.Value = []byte{}
	w.produce(register)
	require.Eventually(t, func() bool { return time.Now().After(end) }, waitTimeout, 100*time.Millisecond)

	left := in.leftByDeletion("tick")["tick"]
	require.GreaterOrEqual(t, left, 5)
	require.Regexp(t, "written;.* due but not written yet.*pause its target", in.must("schedules", "delete", "tick", "--yes"))
	in.member()
	w.exactly("orders", sent+left, waitTimeout, 2*time.Second)
}
