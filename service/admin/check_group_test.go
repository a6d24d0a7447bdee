package admin

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
)

func TestCheckFailsIfGroupIDNamesAnotherKindOfGroup(t *testing.T) {
	b := testkafka.Fake(t)
	b.ListGroupsAs(map[string]string{"jobs": "share", "counts": "streams"})
	for id, want := range map[string]preflight.Finding{
		"jobs":   {Severity: preflight.Fail, Found: `protocol type "share"`},
		"counts": {Severity: preflight.Fail, Found: `protocol type "streams"`},
		"unused": {Severity: preflight.Pass, Found: "does not exist yet"},
	} {
		c := testConfig(t, b.Addrs()...)
		c.Group.ID = id

		findings, err := Check(t.Context(), c)

		require.NoError(t, err)
		got := findings[slices.IndexFunc(findings, func(f preflight.Finding) bool { return f.ID == preflight.IDGroup })]
		require.Equal(t, want.Severity, got.Severity, id)
		require.Contains(t, got.Found, want.Found)
	}
}
