//go:build compat

package compat

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

type targetChange struct {
	InEffect  bool `json:"in_effect"`
	Confirmed int
}

// changeTarget pauses or resumes a target, and requires that so many members confirm it.
func (d *deployment) changeTarget(v version, members int, args ...string) {
	d.t.Helper()
	answer := d.cli(v, append([]string{"targets", "--wait", timeout.String(), "-o", "json"}, args...)...)
	require.Equal(d.t, targetChange{InEffect: true, Confirmed: members}, decode[targetChange](d.t, answer))
}

// Each version must read what the other stored in Kafka: an active pause, an ended pause, and a member's reports.
func TestPauseSurvivesUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.2.0"), func(t *testing.T, from, to version) {
		d := from.deploy(t, 1, "")
		paused := d.name + "-paused"
		d.broker.CreateTopic(paused, 1, nil)
		var want, waiting []string
		d.stored(from, func() {
			s := d.start(from, "run")
			d.changeTarget(from, 1, "pause", paused, "--reason", "Umzug für Zahlungen")
			d.changeTarget(from, 1, "pause", d.name)
			d.changeTarget(from, 1, "resume", d.name)
			waiting = d.produce(d.waiting(0, "waiting", paused))
			want = d.wave("before", 1)
			d.requireDelivered(d.name, want)
			s.stop()
		}, &want, &waiting)
		d.awaitStored("targets", `^\{"v":1,"since_ms":\d+,"reason":"Umzug`)
		require.Contains(t, strings.Join(d.requireSameAnswer(older(from, to), "targets", "list"), "\n"), `.reason = "Umzug für Zahlungen"`)

		s := d.start(to, "run")
		d.requireDelivered(d.name, append(want, d.wave("after", 1)...))
		d.requireDelivered(paused, nil)
		require.Contains(t, s.get("/metrics"), "\ndelay_scheduler_target_paused{target=\""+paused+"\"} 1\n")

		d.changeTarget(from.orCurrent(), 1, "resume", paused)
		d.requireDelivered(paused, waiting)
		s.stop()
	})
}

// The redelivery topic is created after the pause, so only the flag in the pause's record covers it.
func TestRedeliveryPauseSurvivesUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.3.0"), func(t *testing.T, from, to version) {
		d := from.deploy(t, 1, "")
		paused := d.name + "-paused"
		d.broker.CreateTopic(paused, 1, nil)
		d.stored(from, func() {
			d.cli(from, "targets", "pause", paused, "--redelivery")
		})
		d.awaitStored("targets", `"redelivery":true`)
		redelivery := paused + "-billing-redelivery"
		d.broker.CreateTopic(redelivery, 1, nil)
		waiting := d.produce(d.waiting(0, "waiting", redelivery))

		s := d.start(to, "run")
		d.deliver(nil, "after", 1)
		d.requireDelivered(redelivery, nil)
		d.changeTarget(to, 1, "resume", paused, "--redelivery")
		d.requireDelivered(redelivery, waiting)
		s.stop()
	})
}

// Only the claim in the state topic tells the next version that a target has had its one record of the hour.
func TestRateLimitClaimSurvivesUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.3.0"), func(t *testing.T, from, to version) {
		d := from.deploy(t, 1, "")
		unused := d.name + "-unused"
		d.broker.CreateTopic(unused, 1, nil)
		d.broker.CreateTopic("__"+d.name+"-targets", 1, map[string]string{"cleanup.policy": "compact"})
		d = d.with("\nsources:", "\ntargets: {limits: [{topics: ["+d.name+", "+unused+"], rate: 1/h}]}\nsources:")
		var want []string
		d.stored(from, func() {
			s := d.start(from, "run")
			want = d.produce(d.delayed(0, "first", 0))
			d.requireDelivered(d.name, want)
			d.awaitStored("targets", `^\{"v":1,.*"claims":.*"over":1,"over_ms":`)
			s.stop()
		}, &want)

		d.produce(d.delayed(0, "over the limit", 0))
		allowed := d.produce(d.waiting(0, "allowed", unused))
		s := d.start(to, "run")
		d.requireDelivered(unused, allowed) // The member has begun to send to limited targets.
		s.stop()
		d.requireDelivered(d.name, want)
	})
}
