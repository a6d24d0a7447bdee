package deploy

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChartNotesAdviseNamesByKeyAndOwnGroup(t *testing.T) {
	manual := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(file(t, manifests+"/README.md"))[1]
	for name, tt := range map[string]struct {
		values       string
		names, group bool
	}{
		"defaults":            {"{}", true, true},
		"the manual's values": {manual, false, false},
		"one source without":  {"config: {group: {id: own}, sources: [{topics: [a-delay]}, {topics: [b-delay], names: key}]}", true, false},
		"a scope for all":     {"config: {names: key}", false, true},
		"a chosen scope":      {"config: {sources: [{topics: [a-delay], names: partition}]}", false, true},
	} {
		t.Run(name, func(t *testing.T) {
			out, ok := dryRun(t, tt.values)
			require.True(t, ok, out)
			_, notes, found := strings.Cut(out, "\nNOTES:\n")
			require.True(t, found)
			require.Equal(t, tt.names, strings.Contains(notes, "names: key"), notes)
			require.Equal(t, tt.group, strings.Contains(notes, "config.group.id"), notes)
		})
	}
}
