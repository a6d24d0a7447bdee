// Package proc runs child processes for the demos, the benchmark and the tests. Process is any child. Scheduler adds
// a configuration file, restarts and HTTP requests.
//
// The package imports only the standard library, because both the shipped binary and test/checker use
// it. A Process is safe for concurrent use. Scheduler.Start must not overlap other calls.
package proc

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"
)

// Process is a child process.
type Process struct {
	cmd  *exec.Cmd
	log  string
	done chan struct{}
	err  error // valid once done is closed
}

// Start starts cmd and appends its output to the file log. The caller must stop or kill the process.
func Start(cmd *exec.Cmd, log string) (*Process, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", cmd.Path, err)
	}
	defer func() { _ = out.Close() }() // The child has its own descriptor.
	cmd.Stdout = out
	cmd.Stderr = out
	p := &Process{cmd: cmd, log: log, done: make(chan struct{})}
	started := make(chan error, 1)
	go func() {
		// Keep this thread alive: with DieWithParent, the kernel kills the child when the thread that forked it exits.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(p.done)
		err := cmd.Start()
		started <- err
		if err == nil {
			p.err = cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s: %w", cmd.Path, err)
	}
	return p, nil
}

// Pid returns the process id.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Log returns the path of the file that receives the output.
func (p *Process) Log() string { return p.log }

// Output returns the output so far, or why it cannot be read.
func (p *Process) Output() string {
	text, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// Done is closed when the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Wait waits for the process to exit and returns the result of exec.Cmd.Wait. It may be called repeatedly.
func (p *Process) Wait() error {
	<-p.done
	return p.err
}

// Running reports whether the process has not exited.
func (p *Process) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Signal sends sig unless the process has exited.
func (p *Process) Signal(sig os.Signal) { _ = p.cmd.Process.Signal(sig) }

// Kill sends SIGKILL and waits for the exit.
func (p *Process) Kill() {
	p.Signal(syscall.SIGKILL)
	<-p.done
}

// Stop sends sig and returns the result of Wait. After timeout it kills the process and
// returns an error.
func (p *Process) Stop(sig os.Signal, timeout time.Duration) error {
	p.Signal(sig)
	select {
	case <-p.done:
		return p.err
	case <-time.After(timeout):
		p.Kill()
		return fmt.Errorf("stop %s: still running %v after signal %q, see %s", p.cmd.Path, timeout, sig, p.log)
	}
}

// Await polls until the condition function returns true. It fails as soon as the process exits.
func (p *Process) Await(ctx context.Context, what string, condition func() bool) error {
	for !condition() {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-p.done:
			if condition() {
				return nil
			}
			return fmt.Errorf("wait for %s: the process exited (%v), see %s", what, p.cmd.ProcessState, p.log)
		case <-ctx.Done():
			return fmt.Errorf("wait for %s, see %s: %w", what, p.log, ctx.Err())
		}
	}
	return nil
}

// AwaitReady waits until /readyz at addr (host:port) answers 200.
func (p *Process) AwaitReady(ctx context.Context, addr string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return p.Await(ctx, "http://"+addr+"/readyz", func() bool {
		_, err := Get(ctx, addr, "/readyz")
		return err == nil
	})
}
