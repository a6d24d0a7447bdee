package preflight

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func member(id, topic string, rules map[string]string) Member {
	return Member{ID: id, ClientID: "delay-scheduler-group", Host: "/host", Subscription: &Subscription{Topics: []string{topic}, Rules: rules, Upgraded: rules != nil}}
}

func TestCheckReportsMembersWithDifferentSettings(t *testing.T) {
	same, other := map[string]string{"targets.allow": "1"}, map[string]string{"targets.allow": "2"}
	a := member("a", "x", same)
	upgraded := member("b", "x", other)
	upgraded.Subscription.Release = "1.2.0"
	for name, c := range map[string]struct {
		id       string
		severity Severity
		found    string
		members  []Member
	}{
		"mismatch":               {IDRules, Fail, `"a" at /host and "c" at /host differ in targets.allow`, []Member{a, member("b", "y", other), member("c", "x", other)}},
		"during an upgrade":      {IDRules, Warn, "differ in targets.allow, and run different releases", []Member{a, upgraded}},
		"within one release":     {IDRules, Fail, "differ in targets.allow", []Member{a, upgraded, member("c", "x", other)}},
		"no shared source":       {IDRules, Warn, "share no source", []Member{a, member("b", "y", other)}},
		"change not deployed":    {IDRules, Warn, "this configuration differs", []Member{member("b", "x", other)}},
		"key of a later version": {IDRules, Pass, "2 members", []Member{a, member("b", "x", map[string]string{"targets.allow": "1", "new": "1"})}},
		"older member":           {IDOldMembers, Fail, `"b" at /host`, []Member{a, member("b", "x", nil)}},
		"rebalance":              {IDRules, Unknown, "cannot be read", []Member{{ID: "a"}}},
	} {
		t.Run(name, func(t *testing.T) {
			f := healthy()
			f.Settings.Rules, f.Group.Members = same, c.members
			got := only(t, Judge(f), c.id, "g")
			require.Equal(t, c.severity, got.Severity)
			require.Contains(t, got.Found, c.found)
		})
	}
}

func TestFixForDifferingFileGivesOrderOfRollout(t *testing.T) {
	f := healthy()
	f.Settings.Rules = map[string]string{"targets.allow": "new"}
	f.Group.Members = []Member{member("a", "x", map[string]string{"targets.allow": "old"})}
	require.Contains(t, only(t, Judge(f), IDRules, "g").Do, "to every member before producers use it")
}

func TestFindingIsUnknownIfConsumerGroupsCannotBeListed(t *testing.T) {
	f := healthy()
	f.OtherGroups, f.Security.Secured = &GroupSearch{}, true
	require.Equal(t, Pass, only(t, Judge(f), IDOtherGroup, "groups").Severity)
	f.OtherGroups.Err = "not authorized"
	require.Equal(t, Unknown, only(t, Judge(f), IDOtherGroup, "groups").Severity)
	f.OtherGroups.Err, f.Cluster.Operations = "", nil
	require.Equal(t, Unknown, only(t, Judge(f), IDOtherGroup, "groups").Severity)
}

func TestMemberWithoutAnnouncedFeaturesFailsCheckDespiteEqualSettings(t *testing.T) {
	rules := map[string]string{"targets.allow": "1"}
	old := member("old", "x", rules)
	old.Subscription.Upgraded = false
	f := healthy()
	f.Settings.Rules, f.Group.Members = rules, []Member{member("new", "x", rules), old}
	got := only(t, Judge(f), IDOldMembers, "g")
	require.Equal(t, Fail, got.Severity)
	require.Contains(t, got.Found, `"old" at /host`)
}
