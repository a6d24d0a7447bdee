package cases

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	groupstatus "delay-scheduler/service/cluster/status"
)

// The members are static and the session is long, so the coordinator lists a killed or stopped one until the test ends.
func TestStatusTopicReportsEveryGroupMember(t *testing.T) {
	t.Parallel()
	const partitions, secret = 4, "secret-4111"
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("delay", partitions, nil)
	w.create("dlq")
	c := config.Default()
	c.Kafka.Brokers, c.Group.ID = w.broker.Addrs(), w.name
	reader := groupstatus.NewReader(c, nil)
	ctx, cancel := context.WithCancel(t.Context())
	var reading sync.WaitGroup
	defer reading.Wait()
	defer cancel()
	reading.Go(func() { reader.Run(ctx) })
	var v *groupstatus.View
	await := func(what string, is func() bool) {
		t.Helper()
		require.Eventually(t, func() bool { v = reader.View(ctx); return is() }, waitTimeout, 50*time.Millisecond, "%s: %+v", what, lazy(func() any { return fmt.Sprintf("%+v", v) }))
	}
	state := func(name string) groupstatus.MemberState {
		if m := v.Member(name); m != nil {
			return m.State
		}
		return ""
	}
	await("no topic", func() bool { return strings.Contains(v.Local, "scheduler topics create") && !v.Complete() })

	member := func(name string) *process {
		return w.startUnready(fmt.Sprintf("group: {id: %s, instance_id: %s, session_timeout: 10m}", w.name, name), "names: partition")
	}
	one, two := member("one"), member("two")
	await("both members", func() bool { return v.Complete() && len(v.Members) == 2 && v.Members[0].Assigned == partitions/2 })
	var records []*kgo.Record
	for partition := range int32(partitions) {
		for _, key := range []string{"a", "b"} { // The second replaces the first, which is a name collision.
			r := w.later("later", time.Hour.Milliseconds())
			r.Partition, r.Key, r.Value, r.Headers = partition, []byte(secret+key), []byte(secret), append(r.Headers, text("delay-name", secret))
			records = append(records, r)
		}
	}
	testkafka.ProduceTo(t, w.broker, append(records, w.later("missing", 0))...)
	await("the whole group", func() bool {
		failing := slices.ContainsFunc(v.Targets, func(t groupstatus.Target) bool { return t.Failing != nil && len(t.FailingOn) == 1 && t.Pending == 1 })
		collision := slices.ContainsFunc(v.Troubles, func(t groupstatus.Trouble) bool { return t.Reason == "name_collision" })
		return v.Complete() && failing && collision && v.Totals.Pending == partitions+1 && v.Forecast.Day.Total() == partitions
	})
	reports := testkafka.ReadAll(t, w.broker, c.StatusTopic(), 2, waitTimeout)
	require.NotContains(t, fmt.Sprint(v.Troubles, v.Targets), secret)
	require.EqualValues(t, 1, reports[0].Attrs.TimestampType(), "LogAppendTime")

	forged := *v.Members[0].Report
	forged.Process, forged.Member = "forger", "nobody"
	encoded, err := groupstatus.Encode(&forged, groupstatus.MaxReport)
	require.NoError(t, err)
	await("forged reports", func() bool {
		w.produce(&kgo.Record{Topic: c.StatusTopic(), Value: encoded}, &kgo.Record{Topic: c.StatusTopic(), Value: []byte("junk")})
		return len(v.Ignored) == 2 && v.Complete() && v.Totals.Pending == partitions+1
	})

	one.kill()
	await("a killed member", func() bool {
		return state("one") == groupstatus.Silent && state("two") == groupstatus.Reporting && len(v.Uncovered) == partitions/2
	})
	require.Eventually(t, func() bool { // A new reader finds the same in the topic's past.
		v, err = groupstatus.Read(ctx, c)
		return err == nil && state("one") == groupstatus.Silent && state("two") == groupstatus.Reporting
	}, waitTimeout, time.Millisecond)
	member("one")
	await("its restart", func() bool { return v.Complete() && v.Totals.Pending == partitions+1 })
	require.Positive(t, two.metric(`delay_scheduler_status_reports_total{result="written"}`))
}
