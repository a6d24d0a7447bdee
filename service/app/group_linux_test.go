package app

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"delay-scheduler/internal/testing/testkafka"
)

func TestDeriveInstanceIDSettingEnablesStaticMembership(t *testing.T) {
	t.Parallel()
	for _, derive := range []bool{true, false} {
		b := testkafka.Fake(t)
		b.CreateTopic("orders-delay", 1, nil)
		c := testConfig(t, b.Addrs()...)
		c.Group.InstanceID, c.Group.DeriveInstanceID = "", derive
		r := run(t, c)
		r.awaitReady()
		groups, err := kadm.NewClient(testkafka.Client(t, b)).DescribeGroups(t.Context(), c.Group.ID)
		require.NoError(t, err)
		require.Len(t, groups[c.Group.ID].Members, 1)
		require.Equal(t, derive, groups[c.Group.ID].Members[0].InstanceID != nil)
		r.shutDown()
	}
}
