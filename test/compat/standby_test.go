//go:build compat

package compat

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// One of two owners is rolled back in place, which causes no rebalance. Then a standby dies, and another takes over from that owner.
func TestRateLimitHoldsWithStandbysBesideLastRelease(t *testing.T) {
	eachRelease(t, lastRelease, rateLimitHoldsWithStandbys)
}

func rateLimitHoldsWithStandbys(t *testing.T, old version) {
	for _, rate := range []int{3, 100} {
		t.Run(fmt.Sprint(rate), func(t *testing.T) {
			t.Parallel()
			d := deploy(t, 2, "")
			testkafka.SetTopicConfig(t, d.broker, d.name, "message.timestamp.type", "LogAppendTime")
			d.broker.CreateTopic("__"+d.name+"-targets", 1, map[string]string{"cleanup.policy": "compact"})
			d = d.with("  - {topics: ["+d.name+"-retry], retry: {}}\n", "")
			d = d.with("\nsources:", fmt.Sprintf("\ntargets: {limits: [{topics: [%s], rate: %d}]}\nsources:", d.name, rate))
			var backlog []*kgo.Record
			for i := range 300 * rate {
				backlog = append(backlog, d.delayed(i%2, fmt.Sprint(i%2), 0))
			}
			d.produce(backlog...)
			var arrived []*kgo.Record
			// sendOn waits for some seconds' worth of records, and for one from each partition.
			sendOn := func(seconds int) {
				from := len(d.readToEnd(d.name))
				await(t, "records of both partitions", true, func() bool {
					arrived = testkafka.ReadAll(t, d.broker, d.name, max(from+seconds*rate, len(arrived)+1), timeout)
					sources := values(arrived[from:])
					return slices.Contains(sources, "0") && slices.Contains(sources, "1")
				})
			}
			members := map[string]*server{}
			for _, instance := range []string{"one", "two", "standby-1", "standby-2"} {
				members[instance] = d.inGroup(d, instance).start(current, "run")
			}
			await(t, "reports of standbys", false, d.standbysReport)
			require.Positive(t, members["two"].pending())

			members["two"].stop()
			rolledBack := d.inGroup(d, "two").start(old, "run")
			await(t, "reports of standbys", false, d.standbysReport)
			sendOn(2)
			members["standby-1"].Kill()
			sendOn(8)
			rolledBack.stop()
			d.cli(current, "leave", "--yes", "--instance-id", "standby-1")
			d.cli(current, "leave", "--yes", "--instance-id", "two")
			sendOn(3)
			for i, last := range arrived[rate:] {
				require.GreaterOrEqual(t, last.Timestamp.Sub(arrived[i].Timestamp), 995*time.Millisecond, "from record %d", i)
			}
		})
	}
}

// readToEnd returns the records of a topic with one partition.
func (d *deployment) readToEnd(topic string) []*kgo.Record {
	ends, err := testkafka.Admin(d.t, d.broker).ListEndOffsets(d.t.Context(), topic)
	require.NoError(d.t, err)
	return testkafka.ReadAll(d.t, d.broker, topic, int(ends[topic][0].Offset), timeout)
}

// standbysReport reports whether a standby writes any of the next reports, which take two busy owners two seconds.
func (d *deployment) standbysReport() bool {
	topic := "__" + d.name + "-targets"
	from := len(d.readToEnd(topic))
	next := testkafka.ReadAll(d.t, d.broker, topic, from+20, timeout)[from:]
	return strings.Contains(strings.Join(values(next), ""), `"seat":"standby-`)
}

// The owner is the first leader.
func TestStandbysOfBothReleasesTakeOverFromTheOnlyOwner(t *testing.T) {
	eachMove(t, lastRelease, func(t *testing.T, owner, standby version) {
		d := deploy(t, 1, "")
		d = d.with("  - {topics: ["+d.name+"-retry], retry: {}}\n", "")
		d = d.with("group: {", "group: {fast_failover: true, session_timeout: 10m, ") // Only an eviction is in time.
		d.pendingIn(1)
		first := d.start(owner, "run")
		for range 4 {
			d.start(standby, "run")
		}
		want := d.deliver(nil, "before", 1)
		for range 4 { // The watchers must see it commit in this generation.
			d.awaitNewCommit()
		}
		require.Equal(t, 1, first.pending())
		first.Kill()
		d.deliver(want, "after", 1)
		require.Len(t, d.memberIDs(), 4)
	})
}

// memberIDs returns the client id of each member id.
func (d *deployment) memberIDs() map[string]string {
	d.t.Helper()
	groups, err := testkafka.Admin(d.t, d.broker).DescribeGroups(d.t.Context(), d.name)
	require.NoError(d.t, err)
	require.NoError(d.t, groups.Error())
	ids := map[string]string{}
	for _, m := range groups[d.name].Members {
		ids[m.MemberID] = m.ClientID
	}
	return ids
}

func (d *deployment) awaitNewCommit() {
	d.t.Helper()
	commits := func() map[int32]testkafka.Commit { return testkafka.Committed(d.t, d.broker, d.name, d.name+"-delay") }
	was := commits()
	await(d.t, "the commits are unchanged", false, func() bool { return maps.Equal(was, commits()) })
}
