package deploy

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// This test only reads the unit file. The tests in test/containers install and run it.
func TestSystemdStopTimeoutAndDataDirFitPackagedConfig(t *testing.T) {
	const packaged = "token_file: /etc/delay-scheduler/token\n"
	unit, text := file(t, "deploy/systemd/delay-scheduler.service"), file(t, "deploy/systemd/scheduler.yaml")
	require.Contains(t, text, packaged)
	token := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(token, []byte(strings.Repeat("t", 64)), 0o600))
	e := load(t, strings.Replace(text, packaged, "token_file: "+token+"\n", 1), []string{"SCHEDULER_TOPIC=orders"})

	timeout, err := time.ParseDuration(regexp.MustCompile(`(?m)^TimeoutStopSec=(.*)$`).FindStringSubmatch(unit)[1])
	require.NoError(t, err)
	require.Greater(t, timeout, e.drain(t)+leaving)
	require.Contains(t, unit, "\nStateDirectory="+strings.TrimPrefix(e.DeadLetters.DataDir, "/var/lib/")+"\n")
	require.Equal(t, "127.0.0.1:8080", e.HTTP.Listen)
}

// To systemd, death by SIGHUP, SIGINT, SIGTERM or SIGPIPE is no failure.
func TestF156SystemdRestartsAfterEveryExit(t *testing.T) {
	require.Contains(t, file(t, "deploy/systemd/delay-scheduler.service"), "\nRestart=always\n")
}
