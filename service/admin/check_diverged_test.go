package admin

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcommit"
	"delay-scheduler/service/cluster/preflight"
)

// commitListed stores a commit that has read four records, and lists the sent ones without a progress record.
func (g *groups) commitListed(c *config.Config, sent ...int64) {
	tracker := offset.New(offset.Options{TopicID: g.ids[g.source], Nonce: 1, Fingerprint: 1})
	for at := range int64(4) {
		tracker.Read(at, 1000, 7, false)
		tracker.Due(at, 1000)
		if slices.Contains(sent, at) {
			tracker.Complete(at, 1000)
		}
	}
	e := testcommit.Exact(g, tracker)
	g.commit(c.Group.ID, g.source, 0, connection.Committed{Offset: e.Offset, Metadata: e.Metadata})
}

// advice returns what check tells the operator to do, by the finding's id.
func (g *groups) advice(c *config.Config) map[string]string {
	findings, err := Check(g.Context(), c)
	require.NoError(g, err)
	advice := map[string]string{}
	for _, f := range findings {
		advice[f.ID] += f.Do
	}
	return advice
}

func TestCheckAdvisesNoCopyIfTheCommitsProveAConflict(t *testing.T) {
	withGroups(t, func(g *groups) {
		g.produceDelayed(0, 0, 0, 0)
		g.commitListed(g.a, 1)
		g.commitListed(g.b, 1, 2)
		require.Contains(g, g.advice(g.a)[preflight.IDStart], "--from-group")

		g.commitListed(g.a, 1, 3)

		require.Equal(g, 1, g.plan(g.b, g.a).Conflicts())
		advice := g.advice(g.a)
		require.NotContains(g, advice[preflight.IDStart]+advice[preflight.IDOtherGroup], "--from-group")
		require.Contains(g, advice[preflight.IDStart], "offsets accept")
		require.Regexp(g, "will hold .*"+g.b.Group.ID+".* have each sent", g.startWarnings(g.a))
	})
}

func TestCheckSaysWhatFollowsAConflictThatItDoesNotForesee(t *testing.T) {
	withGroups(t, func(g *groups) {
		g.produceDelayed(0, 0, 0, 0)
		g.commitListed(g.a, 1, 2, 3)
		g.deliver(g.b, 4, 6000, nil)

		require.Equal(g, 1, g.plan(g.b, g.a).Conflicts())
		require.Regexp(g, "reports a conflict.*offsets accept", g.advice(g.a)[preflight.IDStart])
	})
}
