package app

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
)

// degradedBy returns the detail of a degraded reason, or "" if it is absent.
func (r *running) degradedBy(reason string) string {
	for _, d := range r.Status().Health.Degraded {
		if d.Reason == reason {
			return d.Detail
		}
	}
	return ""
}

func (r *running) awaitDegradedBy(reason string) (detail string) {
	r.t.Helper()
	require.Eventually(r.t, func() bool { detail = r.degradedBy(reason); return detail != "" }, waitLimit, 10*time.Millisecond, reason)
	return detail
}

func (r *running) awaitRecoveryFrom(reason string) {
	r.t.Helper()
	require.Eventually(r.t, func() bool { return r.degradedBy(reason) == "" }, waitLimit, 10*time.Millisecond, reason)
}

func (r *running) shutDown() {
	r.t.Helper()
	r.stop()
	require.NoError(r.t, r.ended())
}

func TestMembersWithDifferentConfigsAreDegraded(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("waits for rebalances")
	}
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		_, c := planned(t, b, time.Hour)
		same := *c
		same.Group.InstanceID = "two"
		different := same
		different.Targets.Allow = []string{"invoices"}
		one, two := run(t, c), run(t, &different)
		for _, r := range []*running{one, two} {
			require.Regexp(t, `"one" at \S+ and "two" at \S+ differ in targets.allow:`, r.awaitDegradedBy("rules_mismatch"))
		}
		require.Equal(t, preflight.Fail, about(findingsOf(t, c), "group_rules", c.Group.ID).Severity)

		two.shutDown()
		two = run(t, &same) // a static member returns without a rebalance
		one.awaitRecoveryFrom("rules_mismatch")
		require.Eventually(t, func() bool {
			return about(findingsOf(t, c), "group_rules", c.Group.ID).Found == "2 members have the rules of this configuration"
		}, waitLimit, 50*time.Millisecond)
		one.shutDown()
		two.shutDown()
	})
}

func TestSecondConsumerGroupHoldsRecordsThatFirstDelivered(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs two groups")
	}
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const history = 5
		base, c := planned(t, b, time.Hour)
		c.Group.InstanceID = ""
		other := *c
		other.Group.ID += "-second"
		other.Sources = slices.Clone(c.Sources)
		for i := range other.Sources { // A pattern claims no topic, so the first group does not wait when it returns.
			other.Sources[i].Topics = []string{other.Sources[i].Topics[0] + "*"}
		}
		for range history {
			produceDelayed(t, b, base+"-delay", base, "1")
		}
		first := run(t, c)
		require.Eventually(t, func() bool {
			var done int64
			for _, st := range first.Status().Partitions {
				done += max(st.Committed, 0)
			}
			return done == history
		}, waitLimit, 10*time.Millisecond)

		first.shutDown()
		second := run(t, &other)
		require.Eventually(t, func() bool {
			var held int64
			for _, st := range second.Status().Partitions {
				if st.Held != nil {
					held += st.Held.Records
				}
			}
			return held == history
		}, waitLimit, 10*time.Millisecond, "the history is not held")
		first = run(t, c)
		require.Contains(t, first.awaitDegradedBy("other_group"), `group "`+other.Group.ID+`" also reads`)
		require.Contains(t, second.awaitDegradedBy("other_group"), `group "`+c.Group.ID+`" also reads`)
		require.Equal(t, preflight.Fail, about(findingsOf(t, c), "other_group", other.Group.ID).Severity)

		second.shutDown()
		first.awaitRecoveryFrom("other_group")
		first.shutDown()
		require.Equal(t, preflight.Warn, about(findingsOf(t, c), "other_group", other.Group.ID).Severity)
		require.Equal(t, preflight.Warn, about(findingsOf(t, &other), "held_records", base+"-delay").Severity)
		ends, err := testkafka.Admin(t, b).ListEndOffsets(t.Context(), base)
		require.NoError(t, err)
		require.EqualValues(t, history, ends[base][0].Offset+ends[base][1].Offset)
	})
}
