package deploy

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChartNotesAdviseOwnGroup(t *testing.T) {
	manual := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(file(t, manifests+"/README.md"))[1]
	for name, tt := range map[string]struct {
		values string
		group  bool
	}{
		"defaults":            {"{}", true},
		"the manual's values": {manual, false},
	} {
		t.Run(name, func(t *testing.T) {
			out, ok := dryRun(t, tt.values)
			require.True(t, ok, out)
			_, notes, found := strings.Cut(out, "\nNOTES:\n")
			require.True(t, found)
			require.Equal(t, tt.group, strings.Contains(notes, "config.group.id"), notes)
		})
	}
}
