//go:build compat

package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Release 1.1.0 does not note which file a schedule is from, so no prune deletes what it wrote.
func TestFilesMarkSurvivesUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("1.1.0"), func(t *testing.T, from, to version) {
		d := from.deploy(t, 1, "").withSchedules()
		path := filepath.Join(t.TempDir(), "jobs.yaml")
		apply := func(v version, names ...string) string {
			var jobs []string
			for _, name := range names {
				jobs = append(jobs, "{name: "+name+", target: "+d.name+", every: 1s}")
			}
			require.NoError(t, os.WriteFile(path, []byte("schedules: ["+strings.Join(jobs, ", ")+"]"), 0o600))
			return d.cli(v, "schedules", "apply", "-f", path, "--prune", "--yes")
		}
		d.stored(from, func() {
			apply(from, "kept", "paused", "gone")
			d.cli(from, "schedules", "pause", "paused", "--yes")
		})

		plan := apply(to, "kept")
		if from.since("1.2.0") {
			require.Equal(t, map[string]string{"kept": "active"}, d.scheduleStates(to), plan)
		} else {
			require.Contains(t, plan, "marked nothing: gone, paused")
			require.Len(t, d.scheduleStates(to), 3)
		}
	})
}
