//go:build soak

package soak

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/proc"
	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testproc"
)

// The memory settings of each process, in MiB. They are small, so that payloads are evicted and refetched.
const (
	budget     = 32
	inFlight   = 8
	documented = budget*6/5 + inFlight + 80 // docs/operate/memory.md
)

const (
	commitInterval = time.Second
	sessionTimeout = 10 * time.Second
	// lastChunk is the most records that a lane sends between two commits during a rebalance.
	lastChunk    = 128
	readyTimeout = 60 * time.Second
	stopTimeout  = 60 * time.Second
)

// process is one group member, which may be restarted. Only the test's goroutine uses it.
type process struct {
	t      *testing.T
	name   string
	config func(listen, instance string) string
	child  proc.Scheduler // its Process is nil while none is running
	peak   int64          // peak resident bytes over all its starts
	doubts float64        // sends in doubt, summed over the process's earlier runs
	last   float64        // sends in doubt in the current run, at the last sample
}

func (p *process) start() {
	p.t.Helper()
	var err error
	p.child.Addr, err = port.Free()
	require.NoError(p.t, err)
	require.NoError(p.t, p.child.Configure(p.config(p.child.Addr, p.name)))
	require.NoError(p.t, p.child.Start("run"))
	p.t.Cleanup(p.child.Kill)
	require.NoError(p.t, p.child.AwaitReady(p.t.Context(), p.child.Addr, readyTimeout))
}

func (p *process) started() bool { return p.child.Process != nil }

// end signals the process and returns the result of its exit.
func (p *process) end(sig syscall.Signal) (exit error) {
	p.t.Helper()
	p.check()
	p.requireRunning()
	exit = p.child.Stop(sig, stopTimeout)
	require.ErrorIs(p.t, exit, p.child.Wait(), "%s did not exit after %v", p.name, sig)
	p.doubts += p.last
	p.child.Process, p.last = nil, 0
	return exit
}

// requireRunning fails the test if the process has exited.
func (p *process) requireRunning() {
	p.t.Helper()
	if !p.child.Running() {
		require.Fail(p.t, "the process exited by itself", "%s: %v", p.name, p.child.Wait())
	}
}

// sample is the resource usage and the backlog of a process at one time.
type sample struct {
	resident, goroutines, files, pending, far, readBack float64
}

// check requires that the process's peak memory is within the documented total, and returns a sample.
func (p *process) check() (s sample) {
	p.t.Helper()
	resident, peak, err := testproc.Memory(p.child.Pid())
	require.NoError(p.t, err)
	p.peak = max(p.peak, peak)
	require.LessOrEqual(p.t, p.peak>>20, int64(documented), "MiB that %s had resident", p.name)
	s.resident = float64(resident)
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	metrics, err := p.child.Metrics(ctx)
	if err != nil {
		return s // The process is busy. The next sample will have its metrics.
	}
	s.goroutines, s.files = metrics["go_goroutines"], metrics["process_open_fds"]
	s.pending, s.far = metrics["delay_scheduler_pending_records"], metrics["delay_scheduler_far_records"]
	s.readBack = metrics["delay_scheduler_payloads_read_back_total"]
	p.last = metrics["delay_scheduler_in_doubt_records_total"]
	return s
}
