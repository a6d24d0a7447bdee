//go:build compat

package compat

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/state"
)

// inGroup returns a copy of the deployment that is a static member of another deployment's group.
func (d *deployment) inGroup(of *deployment, instance string) *deployment {
	return d.with("group: {id: "+d.name+"}", "group: {id: "+of.name+", instance_id: "+instance+", session_timeout: 1m}")
}

// The first member to start is the leader. The release's process is then upgraded in place, which by itself causes no rebalance.
func TestTopicsHiddenFromLeaderAreReportedUntilBothMembersAreUpgraded(t *testing.T) {
	old := needRelease(t, "0.3.0")
	const password = "secret"
	b := testkafka.Start(t, testkafka.WithSASL(testkafka.Plain), testkafka.WithACLs(), testkafka.WithUser("first", password), testkafka.WithUser("second", password))
	bothWays(t, old, func(t *testing.T, leader, follower version) {
		group := deployOn(t, b, 1, "")
		service := func(user string, d *deployment) *deployment {
			for _, operation := range []kadm.ACLOperation{kadm.OpRead, kadm.OpWrite} {
				b.Grant(testkafka.Access{User: user, Topic: d.name, Prefixed: true, Operation: operation})
			}
			b.Grant(testkafka.Access{User: user, Group: group.name, Operation: kadm.OpRead})
			return d.inGroup(group, user).with("metadata_refresh: 1s", fmt.Sprintf("metadata_refresh: 1s, sasl: {mechanism: plain, username: %s, password: %s}", user, password))
		}
		first, second := service("first", group), service("second", deployOn(t, b, 1, ""))
		upgraded, released := first.start(leader, "run"), second.start(follower, "run")
		toUpgrade := second
		if leader == old {
			upgraded, released, toUpgrade = released, upgraded, first
		}
		unassigned := func() bool { return slices.Contains(upgraded.degraded(), "unassigned") }
		await(t, "the report of partitions without an owner", true, unassigned)
		out, err := output("", current.binary, "check", "-o", "json", "-c", second.config)
		require.Error(t, err)
		require.Contains(t, out+err.Error(), "subscribes to "+second.name+"-delay")

		released.stop()
		toUpgrade.start(current, "run")
		second.requireDelivered(second.name, second.produce(second.delayed(0, "hidden from the leader", 0)))
		await(t, "the report of partitions without an owner", false, unassigned)
	})
}

// Another service of release 0.3.0 is in the group throughout. The limited service gains a member of that release, which is
// upgraded and rolled back in place.
func TestRateLimitHoldsBesideAnotherServiceOfOldRelease(t *testing.T) {
	old := needRelease(t, "0.3.0")
	for _, rate := range []int{2, 100} {
		t.Run(fmt.Sprint(rate), func(t *testing.T) {
			t.Parallel()
			d, other := deploy(t, 2, ""), deploy(t, 1, "")
			testkafka.SetTopicConfig(t, d.broker, d.name, "message.timestamp.type", "LogAppendTime")
			d.broker.CreateTopic("__"+d.name+"-targets", 1, map[string]string{"cleanup.policy": "compact"})
			d = d.with("\nsources:", fmt.Sprintf("\ntargets: {limits: [{topics: [%s], rate: %d}]}\nsources:", d.name, rate))
			for _, instance := range []string{"other-1", "other-2"} {
				other.inGroup(d, instance).start(old, "run")
			}
			var backlog []*kgo.Record
			for i := range 300 * rate {
				backlog = append(backlog, d.delayed(i%2, "", 0))
			}
			d.produce(backlog...)
			var arrived []*kgo.Record
			sendOn := func() {
				ends, err := testkafka.Admin(t, d.broker).ListEndOffsets(t.Context(), d.name)
				require.NoError(t, err)
				want := int(ends[d.name][0].Offset) + 3*rate
				arrived = testkafka.ReadAll(t, d.broker, d.name, want, timeout)
				require.GreaterOrEqual(t, len(arrived), want)
			}

			s := d.inGroup(d, "one").start(current, "run")
			await(t, "the whole limit", true, func() bool {
				return strings.Contains(s.get("/metrics"), fmt.Sprintf("rate_share{limit=\"0\",topics=%q} %d\n", d.name, rate))
			})
			sendOn()
			for _, v := range []version{old, current, old} {
				second := d.inGroup(d, "two").start(v, "run")
				sendOn()
				second.stop()
			}
			for i, last := range arrived[rate:] {
				require.GreaterOrEqual(t, last.Timestamp.Sub(arrived[i].Timestamp), 995*time.Millisecond, "from record %d", i)
			}
		})
	}
}

// Without a state topic, members that may limit the same targets get equal parts. Only the patterns that the first member
// announces tell the second that the whole limit is its own.
func TestRateLimitIsNotDividedWithAnotherServiceOfOtherVersion(t *testing.T) {
	eachMove(t, lastRelease, func(t *testing.T, from, to version) {
		limited := func() *deployment {
			d := deploy(t, 1, "")
			return d.with("\nsources:", "\ntargets: {limits: [{topics: ["+d.name+"], rate: 100}]}\nsources:")
		}
		d := limited()
		limited().inGroup(d, "other").start(from, "run")
		s := d.inGroup(d, "own").start(to, "run")
		d.requireDelivered(d.name, d.produce(d.delayed(0, "limited", 0)))
		// The metric shows a share only while the member sends, so the backlog outlasts the wait.
		var backlog []*kgo.Record
		for range 300 * 100 {
			backlog = append(backlog, d.delayed(0, "", 0))
		}
		d.produce(backlog...)
		await(t, "the whole limit", true, func() bool {
			return strings.Contains(s.get("/metrics"), fmt.Sprintf("rate_share{limit=\"0\",topics=%q} 100\n", d.name))
		})
	})
}

// Release 0.3.0 knows neither kind of record.
func TestCheckpointAndKeptResumeSurviveRollback(t *testing.T) {
	old := needRelease(t, "0.3.0")
	d := deploy(t, 1, "")
	paused := d.name + "-paused"
	d.broker.CreateTopic(paused, 1, nil)
	d.cli(old, "targets", "pause", paused)
	d.cli(old, "targets", "pause", d.name)
	report := state.Entry{Report: &state.Report{Member: "gone"}}.Record()
	var reports []*kgo.Record
	for range 600 {
		reports = append(reports, &kgo.Record{Topic: "__" + d.name + "-targets", Key: report.Key, Value: report.Value})
	}
	d.produce(reports...)
	waiting := d.produce(d.waiting(0, "waiting", paused))
	s := d.start(current, "run")
	d.awaitStored("targets", `"checkpoint":`)
	d.changeTarget(old, 1, "resume", d.name)
	s.stop()
	kept := state.Entry{Target: paused, Resumed: time.UnixMilli(1)}.Record()
	d.produce(&kgo.Record{Topic: "__" + d.name + "-targets", Key: kept.Key, Value: kept.Value})
	d.requireSameAnswer(old, "targets", "list")

	s = d.start(old, "run")
	d.deliver(nil, "after", 1)
	d.requireDelivered(paused, nil)
	d.changeTarget(current, 1, "resume", paused)
	d.requireDelivered(paused, waiting)
	s.stop()
}
