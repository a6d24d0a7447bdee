package main

import (
	"net/http"
	"net/http/httptest"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testproc"
)

// A busy process answers slowly, and keeps sending meanwhile.
func TestKillIsTimestampedAfterFinalMetricsScrape(t *testing.T) {
	answered := make(chan time.Time, 1)
	metrics := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { answered <- time.Now() }))
	defer metrics.Close()
	r := &run{o: options{bin: "true", dir: t.TempDir(), used: "a_metric"}}
	p := &process{o: r.o, listen: metrics.Listener.Addr().String(), child: testproc.Run(t, exec.Command("sleep", "3600"))}

	require.NoError(t, r.kill(p))
	<-p.child.Done()
	require.Len(t, r.kills, 2, "the times before the signal and after the exit")
	require.False(t, r.kills[0].Before(<-answered))
}

func TestKillReturnsFalseIfProcessHadAlreadyCrashed(t *testing.T) {
	crashed := &process{child: testproc.Run(t, exec.Command("false"))}
	<-crashed.child.Done()
	require.False(t, crashed.end(syscall.SIGKILL))

	running := &process{child: testproc.Run(t, exec.Command("sleep", "3600"))}
	require.True(t, running.end(syscall.SIGKILL))
}
