package targets

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/state"
)

// editor applies pauses and resumes in memory.
type editor struct {
	catalog
	exists map[string]bool
	pauses state.Pauses
}

func newEditor(t *testing.T, c *config.Config, topics ...string) *editor {
	sources, err := setup.NewSources(c)
	require.NoError(t, err)
	e := &editor{catalog: catalog{c, sources}, exists: map[string]bool{}, pauses: state.Pauses{}}
	for _, name := range topics {
		e.exists[name] = true
	}
	return e
}

func (e *editor) do(r Request, pause *state.Pause) (Change, error) {
	edit, err := e.plan(r, pause, e.exists, e.pauses)
	if err != nil {
		return Change{}, err
	}
	return e.outcome(r, &edit, e.exists, state.Decisions{Pauses: e.pauses, Tenants: &state.TenantPauses{}}), nil
}

func TestPauseAndResumeCanIncludeRedeliveryTopics(t *testing.T) {
	const billing, later, foreign = "orders-billing-redelivery", "orders-later-redelivery", "orders-eu-billing-redelivery"
	e := newEditor(t, config.Default(), "orders", "orders-retry", "orders-eu", billing, foreign)
	step := func(redelivery bool, pause *state.Pause, stored ...string) Change {
		t.Helper()
		c, err := e.do(Request{Target: "orders", Redelivery: redelivery}, pause)
		require.NoError(t, err)
		require.Equal(t, stored, slices.Sorted(maps.Keys(e.pauses)))
		return c
	}
	pause := &state.Pause{Reason: "migration"}
	require.Contains(t, step(false, pause, "orders").Warnings[0], "still sent to "+billing+":")

	c := step(true, pause, "orders", billing)
	require.True(t, c.Changed)
	require.Empty(t, c.Warnings)
	require.Equal(t, []string{billing}, c.RedeliveryNames())
	require.False(t, step(false, pause, "orders", billing).Changed)

	e.exists[later] = true
	require.True(t, e.target(later, true, e.pauses).Paused)
	require.False(t, e.target(foreign, true, e.pauses).Paused)
	require.Len(t, e.targets(e.exists, e.pauses, nil), 3)
	_, err := e.do(Request{Target: later}, nil)
	require.ErrorContains(t, err, "resume orders first")

	require.Contains(t, step(false, nil, billing, later).Warnings[0], "stay paused for "+billing+", "+later+":")
	delete(e.exists, later)
	require.True(t, step(true, nil).Changed)
}

func TestPauseOfNonTargetTopicIsRefused(t *testing.T) {
	c := config.Default()
	c.Targets.Deny = []string{"orders"}
	c.Sources[0].DeadLetterTopic = "failed"
	e := newEditor(t, c, "orders", "orders-billing-redelivery")
	for _, name := range []string{"orders", "orders-dlq", "failed", "orders-retry", "__consumer_offsets"} {
		_, err := e.do(Request{Target: name}, &state.Pause{})
		require.ErrorIs(t, err, ErrInvalid, name)

		e.pauses[name] = state.Pause{} // An older version accepted the pause.
		resumed, err := e.do(Request{Target: name}, nil)
		require.NoError(t, err)
		require.True(t, resumed.Changed)
	}
	_, err := e.do(Request{Target: "orders", Redelivery: true}, &state.Pause{})
	require.NoError(t, err)
}
