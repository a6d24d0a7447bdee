//go:build compat

package compat

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// inGroup returns a copy of the deployment that is a static member of another deployment's group.
func (d *deployment) inGroup(of *deployment, instance string) *deployment {
	return d.with("group: {id: "+d.name+"}", "group: {id: "+of.name+", instance_id: "+instance+", session_timeout: 1m}")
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
