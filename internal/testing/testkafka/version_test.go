package testkafka

import (
	"fmt"
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// failureRecorder keeps a test's failure instead of reporting it.
type failureRecorder struct {
	testing.TB
	failure string
}

func (r *failureRecorder) Errorf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
}

func (r *failureRecorder) Fatalf(format string, args ...any) {
	r.Errorf(format, args...)
	r.FailNow()
}

func (r *failureRecorder) FailNow()    { runtime.Goexit() }
func (r *failureRecorder) Skip(...any) { runtime.Goexit() }

// failureOf returns the message with which get fails a test, or "" if it passes or skips.
func failureOf(t *testing.T, get func(testing.TB) *Cluster) string {
	r := &failureRecorder{TB: t}
	var wg sync.WaitGroup
	wg.Go(func() { get(r) })
	wg.Wait()
	return r.failure
}

func TestRequiredVersionFailsTestsWithoutThatBroker(t *testing.T) {
	t.Setenv(EnvRequiredVersion, "2.8.2")
	t.Setenv(EnvOnlyShared, "")
	t.Setenv(EnvOnlyReal, "")
	t.Setenv("JAVA_HOME", "/nowhere")

	t.Setenv(EnvBrokers, "")
	require.Contains(t, failureOf(t, Need), "there is no Java")
	require.Contains(t, failureOf(t, func(t testing.TB) *Cluster { return Start(t) }), "there is no Java")

	t.Setenv(EnvBrokers, Fake(t).Addrs()[0])
	t.Setenv(EnvBrokersVersion, "2.8.1")
	require.Contains(t, failureOf(t, Shared), `the broker's version is "2.8.1"`)

	t.Setenv(EnvBrokersVersion, "2.8.2") // The embedded broker is newer than that.
	require.Contains(t, failureOf(t, Shared), "want those of 2.8.2")
}

func TestVersionsWithoutProductionKRaftUseZooKeeper(t *testing.T) {
	for version, want := range map[string]bool{"2.8.2": true, "3.2.3": true, "3.3.0": false, "3.10.0": false, "4.0.0": false} {
		require.Equal(t, want, usesZooKeeper(version), version)
	}
}

func TestZooKeeperClusterRejectsUnsupportedOptions(t *testing.T) {
	for _, opt := range []Option{WithBrokers(3), WithACLs()} {
		_, err := Launch(WithVersion("2.8.2"), opt)
		require.ErrorContains(t, err, "want one broker without security")
	}
}
