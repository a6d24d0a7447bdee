package deploy

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// uid returns the image's numeric user id.
func uid(t *testing.T) string {
	t.Helper()
	m := regexp.MustCompile(`(?m)^USER (\d+):\d+$`).FindStringSubmatch(file(t, "Dockerfile"))
	require.NotNil(t, m, "Kubernetes can check runAsNonRoot only of a number")
	return m[1]
}

// imageEnv is the environment that the image sets.
func imageEnv(t *testing.T) []string {
	t.Helper()
	return regexp.MustCompile(`SCHEDULER_[A-Z_]+=\S+`).FindAllString(file(t, "Dockerfile"), -1)
}

// Only this test checks the Dockerfile's default builder image, because test/containers overrides it.
func TestGoVersionOfDockerfileAndWorkflowMatchesGoMod(t *testing.T) {
	release := regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindStringSubmatch(file(t, "go.mod"))[1]
	require.Contains(t, file(t, "Dockerfile"), "\nARG BUILDER_IMAGE=golang:"+release+"\n")
	require.Contains(t, file(t, "docs/start/install.md"), "`golang:"+release+"`")
	require.Contains(t, file(t, ".github/workflows/script.yml"), `go-version: "`+release+`"`)
}

func TestImageHasOneBinaryAndNumericUser(t *testing.T) {
	_, text, found := strings.Cut(file(t, "Dockerfile"), "\nFROM scratch\n")
	require.True(t, found)
	require.Len(t, regexp.MustCompile(`(?m)^(COPY|ADD) `).FindAllString(text, -1), 4, "the program, the zone files, and two empty directories for volumes")
	require.NotRegexp(t, `(?m)^(RUN|FROM) `, text)
	require.NotEqual(t, "0", uid(t))
	require.Contains(t, text, "\nCMD [\"run\", \"-c\", \"/etc/delay-scheduler/scheduler.yaml\"]")
	require.Contains(t, text, "HEALTHCHECK")
	require.Contains(t, text, "CMD [\"/usr/local/bin/scheduler\", \"health\"]", "scratch has no shell")
	require.Contains(t, imageEnv(t), "SCHEDULER_HTTP_LISTEN=0.0.0.0:8080")
}
