package cases

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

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

	require.LessOrEqual(t, mostInASecond(times), perSecond)
}

// The first member has more than its new part in flight when the others join, and those records arrive all at once.
func TestLimitHoldsIfMembersJoinWhileWritesAreBlocked(t *testing.T) {
	t.Parallel()
	const partitions, perSecond = 6, 100
	const blockedAfterJoin = 3 * time.Second
	var writes sync.RWMutex // locked while they are blocked
	c := testkafka.Start(t, testkafka.WithProxy(), testkafka.WithListener(directListener, testkafka.Listener{}))
	c.Proxy(0).Play(&testkafka.Service{Before: func(r kmsg.Request) error {
		if kmsg.Key(r.Key()) == kmsg.Produce {
			writes.RLock()
			defer writes.RUnlock()
		}
		return nil
	}})
	w := newTestEnv(t, c)
	w.createWith("delay", partitions, nil)
	w.create("sms", "dlq")
	c.CreateTopic("__"+w.name+"-targets", 1, map[string]string{"cleanup.policy": "compact"})
	w.stream(30000, func(i int) *kgo.Record {
		r := w.later("sms", 0)
		r.Partition = int32(i % partitions)
		return r
	})
	limits := fmt.Sprintf("targets: {limits: [{topics: [%s], rate: %d/s}]}", w.topic("sms"), perSecond)
	w.start(limits)
	testkafka.ReadAll(t, c, w.topic("sms"), 2*perSecond, waitTimeout)

	writes.Lock()
	unblock := sync.OnceFunc(writes.Unlock)
	defer unblock()
	began := time.Now()
	w.addrs = c.ListenerAddrs(directListener)[0]
	joiners := []*process{w.startUnready(limits), w.startUnready(limits)}
	require.Eventually(t, func() bool { return len(partitionsOf(joiners)) > 0 }, waitTimeout, 20*time.Millisecond)
	<-time.After(blockedAfterJoin)
	want := int(w.ends("sms")[0]) + 5*perSecond
	unblock()
	t.Logf("the writes were blocked for %v", time.Since(began))

	var times []int64
	for _, r := range testkafka.ReadAll(t, c, w.topic("sms"), want, waitTimeout) {
		times = append(times, ms(r))
	}
	t.Logf("at most %d of %d records in a second", mostInASecond(times), len(times))
	require.GreaterOrEqual(t, len(times), want)
	require.LessOrEqual(t, mostInASecond(times), perSecond)
}

// mostInASecond returns the size of the busiest second, for timestamps in ms.
func mostInASecond(times []int64) (most int) {
	const second = 995 // The timestamps come from the wall clock, which may run slightly slower than the limit's.
	slices.Sort(times)
	for first, at := range times {
		end, _ := slices.BinarySearch(times, at+second)
		most = max(most, end-first)
	}
	return most
}
