package app

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
)

func TestMembersDivideEachSource(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("waits for rebalances")
	}
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const partitions = 12
		base := testkafka.UniqueName(t)
		b.CreateTopic(base+"-delay", partitions, nil)
		b.CreateTopic(base+"-retry", partitions, nil)
		var members []*running
		awaitEqualParts := func() {
			want := map[string]int{base + "-delay": partitions / len(members), base + "-retry": partitions / len(members)}
			differs := func(r *running) bool {
				held := map[string]int{}
				for _, p := range r.Status().Partitions {
					held[p.Topic]++
				}
				return !maps.Equal(want, held)
			}
			require.Eventually(t, func() bool { return !slices.ContainsFunc(members, differs) }, waitLimit, 10*time.Millisecond,
				"each member should hold %v", want)
		}
		for range 3 {
			c := testConfig(t, b.Addrs()...)
			c.Group.ID = base
			c.Group.InstanceID = ""
			c.Sources[0].Topics = []string{base + "-delay"}
			c.Sources[1].Topics = []string{base + "-retry"}
			members = append(members, run(t, c))
			awaitEqualParts()
		}
		members[0].shutDown()
		members = members[1:]
		awaitEqualParts()
		for _, r := range members {
			r.shutDown()
		}
	})
}
