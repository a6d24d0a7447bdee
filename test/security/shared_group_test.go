package security

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"delay-scheduler/internal/testing/testkafka"
)

// sharedGroup runs two services in one group. The first becomes the leader, and may not describe the second's topics.
func sharedGroup(t *testing.T, b *testkafka.Cluster) {
	const other = "neighbour"
	b.SetPassword(other, password)
	first, second := newWorld(t, b, user), newWorld(t, b, other)
	b.Grant(testkafka.Access{User: other, Group: first.name, Operation: kadm.OpRead})
	b.Grant(first.progressAccesses(other)...)
	first.run(first.settings(logins)).ready()

	c := second.settings(logins)
	c.Kafka.SASL.Username, c.Group.ID = other, first.name
	p := second.run(c)
	second.delivers(1)
	first.delivers(1)

	b.AddPartitions(second.source(), 3)
	require.Eventually(t, func() bool { return len(p.Status().Partitions) == 3 }, patience, patience/1000)
}
