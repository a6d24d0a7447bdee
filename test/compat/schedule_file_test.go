//go:build compat

package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestFilesMarkReachesNoRunAndItsLossDeletesNothing(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		d := deploy(t, 1, "").withSchedules()
		path := filepath.Join(t.TempDir(), "jobs.yaml")
		apply := func(v version, names ...string) string {
			var jobs []string
			for _, name := range names {
				jobs = append(jobs, "{name: "+name+", target: "+d.name+", every: 1s}")
			}
			require.NoError(t, os.WriteFile(path, []byte("schedules: ["+strings.Join(jobs, ", ")+"]"), 0o600))
			return d.cli(v, "schedules", "apply", "-f", path, "--prune", "--yes")
		}
		apply(release, "kept", "paused", "gone", "earlier")
		require.Contains(t, apply(current, "kept", "paused", "gone"), "3 changes")
		require.Contains(t, apply(current, "kept", "paused", "gone"), "0 changes")

		s := d.start(release, "run")
		run := d.awaitRecord(d.name, "a run", func(r *kgo.Record) bool { return string(r.Key) == "kept" })
		s.stop()
		for _, h := range run.Headers {
			require.NotContains(t, string(h.Value), "jobs.yaml")
		}

		d.cli(release, "schedules", "pause", "paused", "--yes")
		plan := apply(current, "kept")
		require.Contains(t, plan, "delete gone")
		require.Contains(t, plan, "marked nothing: earlier, paused")
	})
}
