package preflight

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func findingOf(t *testing.T, f Facts, id string) Finding {
	t.Helper()
	all := Judge(f)
	i := slices.IndexFunc(all, func(f Finding) bool { return f.ID == id })
	require.GreaterOrEqual(t, i, 0, "no finding %s", id)
	return all[i]
}

func TestStartsAreReportedOnceForEachTopic(t *testing.T) {
	f := Facts{Sources: []Source{{Topic: Topic{Name: "a-delay"}, Starts: []Start{
		{Partition: 1, Holds: true, Why: "no commit", OtherGroup: "old"},
		{Partition: 2, Holds: true, Why: "no commit", Lost: 7},
	}}}}
	start := findingOf(t, f, IDStart)
	require.Contains(t, start.Found, "partitions 1, 2 will hold")
	require.Contains(t, start.Do, `offsets copy --from-group "old"`)
	require.Equal(t, Fail, findingOf(t, f, IDUnaccounted).Severity)
}

func TestHoldThatNeedsProofIsNotReportedAsCertain(t *testing.T) {
	f := Facts{OtherGroups: &GroupSearch{Found: []OtherGroup{{ID: "old", Topics: []string{"a-delay"}}}}}
	f.Sources = []Source{{Starts: []Start{{Holds: true, NeedsProof: true, Why: "unordered", OtherGroup: "old"}}}}
	start := findingOf(t, f, IDStart)
	require.Contains(t, start.Found, "partitions 0 may hold")
	require.Contains(t, start.Do, `offsets copy --from-group "old"`)
	require.NotContains(t, findingOf(t, f, IDOtherGroup).Found, "holds the overdue records")
}

func TestOnlyAGroupWithMoreProgressIsOfferedForCopying(t *testing.T) {
	f := Facts{OtherGroups: &GroupSearch{Found: []OtherGroup{{ID: "old", Topics: []string{"a-delay"}}}}}
	require.Contains(t, findingOf(t, f, IDOtherGroup).Do, "keep this group.id")
	f.Sources = []Source{{Starts: []Start{{Holds: true, OtherGroup: "old"}}}}
	require.Contains(t, findingOf(t, f, IDOtherGroup).Do, `--from-group "old"`)
}
