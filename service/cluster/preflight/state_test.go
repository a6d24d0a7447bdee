package preflight

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheckReportsUnreadableOrMisconfiguredStateTopic(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*StateTopic)
		want   Severity // empty means no finding
	}{
		"sound":                     {func(*StateTopic) {}, Pass},
		"missing and unused":        {func(s *StateTopic) { s.Missing = true }, ""},
		"hidden and unused":         {func(s *StateTopic) { s.Hidden = true }, ""},
		"missing with limits":       {func(s *StateTopic) { s.Missing, s.Limits = true, true }, Warn},
		"hidden with limits":        {func(s *StateTopic) { s.Hidden, s.Limits = true, true }, Warn},
		"hidden and required":       {func(s *StateTopic) { s.Hidden, s.Required = true, true }, Fail},
		"missing with tenants":      {func(s *StateTopic) { *s = StateTopic{Topic: Topic{Missing: true}, Limits: true, Tenants: true} }, Fail},
		"hidden with tenants":       {func(s *StateTopic) { *s = StateTopic{Hidden: true, Limits: true, Tenants: true} }, Fail},
		"two partitions":            {func(s *StateTopic) { s.Partitions = make([]Partition, 2) }, Fail},
		"unreadable":                {func(s *StateTopic) { s.ReadErr = "denied" }, Fail},
		"not only compacted":        {func(s *StateTopic) { s.Configs[keyCleanup] = "compact,delete" }, Fail},
		"long segments with limits": {func(s *StateTopic) { s.Configs[keySegment], s.Limits = "604800000", true }, Warn},
		"long segments, few writes": {func(s *StateTopic) { s.Configs[keySegment] = "604800000" }, Pass},
		"read-only":                 {func(s *StateTopic) { s.Rights = Rights{Known: true, Operations: []string{opRead}} }, Warn},
	} {
		f := healthy()
		f.State = &StateTopic{Topic: Topic{Name: "s", Partitions: make([]Partition, 1), Configs: map[string]string{keyCleanup: "compact"}}}
		c.change(f.State)
		findings := Judge(f)
		var got Severity
		if i := slices.IndexFunc(findings, func(f Finding) bool { return f.ID == IDState }); i >= 0 {
			got = findings[i].Severity
		}
		require.Equal(t, c.want, got, name)
	}
}
