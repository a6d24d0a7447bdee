package deploy

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// The runner starts each step of a container job with `docker exec`, and gives that client the step's environment.
func TestContainerJobsKeepDockerSettingsOutOfEnv(t *testing.T) {
	type scope struct {
		Env map[string]any `json:"env"`
	}
	const dir = ".github/workflows"
	entries, err := os.ReadDir(filepath.Join(root, dir))
	require.NoError(t, err)
	containerJobs := 0
	for _, entry := range entries {
		var workflow struct {
			scope

			Jobs map[string]struct {
				scope

				Container any     `json:"container"`
				Steps     []scope `json:"steps"`
			} `json:"jobs"`
		}
		require.NoError(t, yaml.Unmarshal([]byte(file(t, filepath.Join(dir, entry.Name()))), &workflow), entry.Name())
		for name, job := range workflow.Jobs {
			if job.Container == nil {
				continue
			}
			containerJobs++
			for _, s := range append(job.Steps, job.scope, workflow.scope) {
				for variable := range s.Env {
					require.NotRegexp(t, "^DOCKER_", variable, "%s, job %s: set it inside run", entry.Name(), name)
				}
			}
		}
	}
	require.Positive(t, containerJobs)
}
