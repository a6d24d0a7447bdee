package cases

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// The limited target uses LogAppendTime, so the ceiling is measured at the broker. A slow machine can only spread the records out.
func TestTwoMembersShareRateLimitFairly(t *testing.T) {
	t.Parallel()
	const partitions, perSecond = 6, 20
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("delay", partitions, nil)
	w.createWith("sms", 1, testkafka.LogAppendTime())
	w.create("report", "dlq")
	limits := fmt.Sprintf("[{topics: [%s], rate: %d/s}, {topics: [%s], rate: 1/h}]", w.topic("sms"), perSecond, w.topic("report"))
	member := func(name string) *process {
		return w.startUnready("targets: {limits: "+limits+"}", fmt.Sprintf("group: {id: %s, instance_id: %s, session_timeout: 1m}", w.name, name))
	}
	w.cli("targets", "pause", w.topic("sms")) // This also creates the state topic.
	one, two := member("one"), member("two")

	// No backlog can drain before the test times out, so a partition gets a turn only if the others give way.
	var records []*kgo.Record
	add := func(target string, partition, n int) {
		for range n {
			r := w.later(target, 0)
			r.Partition, r.Value = int32(partition), []byte(strconv.Itoa(partition))
			records = append(records, r)
		}
	}
	for partition := range partitions {
		add("sms", partition, 2500+500*partition)
	}
	testkafka.ProduceTo(t, w.broker, records...)
	owns := func(p *process) bool { return len(p.status().Partitions) == partitions/2 }
	awaitBalance := func() {
		require.Eventually(t, func() bool { return owns(one) && owns(two) }, waitTimeout, 20*time.Millisecond)
	}
	awaitBalance()
	w.cli("targets", "resume", w.topic("sms"))
	records = nil
	for partition := range partitions {
		add("report", partition, 2)
	}
	testkafka.ProduceTo(t, w.broker, records...)

	var times []int64
	reader := testkafka.Client(t, w.broker, kgo.ConsumeTopics(w.topic("sms")), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	awaitTurns := func(since time.Time) {
		turns := make([]int, partitions)
		require.Eventually(t, func() bool {
			reader.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
				if times = append(times, ms(r)); r.Timestamp.After(since) {
					turns[r.Value[0]-'0']++
				}
			})
			return slices.Min(turns) >= 8
		}, waitTimeout, time.Millisecond, "a source partition starves")
	}
	awaitTurns(time.Time{})
	w.arrived("report", 1, waitTimeout)

	require.Regexp(t, w.topic("report")+` +active +1/h`, w.cli("targets", "list", "--set", "targets.limits="+limits))
	one.requireBodyContains("/v1/targets", `"1/h"`)
	one.requireBodyContains("/ui/targets", ">1/h<")
	require.InEpsilon(t, 1.0/3600, one.metric(`delay_scheduler_target_rate_limit{limit="1",topics="`+w.topic("report")+`"}`), 1e-9)

	two.stop()
	two = member("two")
	awaitBalance()
	awaitTurns(time.Now())
	require.Len(t, testkafka.ReadOn(t, w.broker, w.topic("report"), 1, waitTimeout, 100*time.Millisecond), 1)

	slices.Sort(times)
	for i, last := range times[perSecond:] {
		// The timestamps come from the wall clock, which may run slightly slower than the limit's.
		require.GreaterOrEqual(t, last-times[i], int64(995), "milliseconds in which %d records were sent, from record %d", perSecond+1, i)
	}
}
