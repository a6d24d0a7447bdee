package cli

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cluster/preflight"
)

func TestCheckWarnsWithoutHTTPToken(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "orders-delay", "orders-dlq")
	findings := func(http string) []preflight.Finding {
		file := filepath.Join(t.TempDir(), "scheduler.yaml")
		require.NoError(t, os.WriteFile(file, []byte("dead_letters: {enabled: true}\nhttp: "+http), 0o600))
		all := testcli.Parse[[]preflight.Finding](t, scheduler(t, "check", "-c", file, "--brokers", brokers, "-o", "json"))
		return slices.DeleteFunc(all, func(f preflight.Finding) bool { return f.ID != preflight.IDHTTP })
	}

	open := findings("{listen: ':8080'}")
	require.Len(t, open, 1)
	require.Equal(t, preflight.Warn, open[0].Severity)
	require.Contains(t, open[0].Found, "can read status, metrics and the targets and due times of pending records")
	require.Contains(t, open[0].Do, "http.token_file")
	require.Empty(t, findings("{listen: ':8080', token: x}"))
	require.Empty(t, findings("{listen: '127.0.0.1:8080'}"))
}
