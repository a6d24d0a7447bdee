package preflight

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

var bothReads = TargetReads{Search: true, Sample: true}

func TestACLsGrantReadOnNamedTargetsAndPrefixesOnly(t *testing.T) {
	reads := func(r TargetReads, targets ...string) []AccessRule {
		request := AccessRequest{Group: "g", Sources: resources("orders-delay"), Targets: resources(targets...), Reads: r}
		return slices.DeleteFunc(Access(request), func(r AccessRule) bool { return r.Operation != "Read" || r.Type != "topic" })
	}
	const source = "Read topic orders-delay literal"
	require.Equal(t, []string{source, "Read topic a literal", "Read topic b- prefixed"}, said(reads(bothReads, "*", "a", "a", "b-*", "b-eu")))
	require.Equal(t, []string{source, "Read topic orders prefixed"}, said(reads(bothReads, "orders*")), "delivery works without the prefix")
	require.Equal(t, []string{source}, said(reads(bothReads, "orders-delay")))
	require.Equal(t, []string{source}, said(reads(TargetReads{}, "a")))
	require.Equal(t, []string{source}, said(reads(TargetReads{Sample: true}, "a-billing-redelivery")))

	require.Regexp(t, "a crash repeats no record .* partition", reads(bothReads, "a")[1].Why)
	require.NotContains(t, reads(bothReads, "a-billing-redelivery")[1].Why, "partition")
	require.NotContains(t, reads(TargetReads{Sample: true}, "a")[1].Why, "crash")
}

func TestReplaysAndDeliveryShareOneReadOnATarget(t *testing.T) {
	rules := Access(AccessRequest{Group: "g", Targets: resources("a"), Replays: "g.replay", Reads: bothReads})
	rules = slices.DeleteFunc(rules, func(r AccessRule) bool { return r.Operation != "Read" || r.Name != "a" })
	require.Len(t, rules, 1)
	require.Contains(t, rules[0].Why, "a crash")
}

func TestUnreadableTargetIsOneNoteThatSaysWhatIsGivenUp(t *testing.T) {
	const crash, keys = "a crash repeats the records of its last seconds", "keys are placed by murmur2, whatever the other producers use"
	for name, c := range map[string]struct {
		change func(f *Facts)
		found  string
	}{
		"defaults":           {func(*Facts) {}, crash + ", and " + keys},
		"exactly-once":       {func(f *Facts) { f.Settings.Reads.Search = false }, keys},
		"stated partitioner": {func(f *Facts) { f.Settings.Reads.Sample = false }, crash},
		"one partition":      {func(f *Facts) { f.Targets[0].Partitions = f.Targets[0].Partitions[:1] }, crash},
		"nothing is read":    {func(f *Facts) { f.Settings.Reads = TargetReads{} }, ""},
		"allowed":            {func(f *Facts) { f.Targets[0].Rights.Operations = []string{"READ", "WRITE"} }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := healthy()
			f.Settings.Reads = bothReads
			c.change(&f)
			findings := Judge(f)
			require.Equal(t, len(findings), Count(findings)[Pass], "check --strict passes")
			notes := slices.DeleteFunc(findings, func(f Finding) bool { return !f.Note })
			if c.found == "" {
				require.Empty(t, notes)
				return
			}
			note := only(t, notes, IDAccess, "topic orders")
			require.Equal(t, "READ is not allowed: "+c.found, note.Found)
			require.Contains(t, note.Do, "scheduler topics acls")
		})
	}
}

func TestCheckSaysWhatTargetsOfAPatternLoseWithoutRead(t *testing.T) {
	f := healthy()
	f.Security.Secured = true
	f.Settings.Reads = bothReads
	require.Contains(t, only(t, Judge(f), IDAccess, "targets").Found, "orders-*; nor READ, without which a crash repeats")
}
