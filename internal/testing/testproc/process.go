package testproc

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/prometheus/procfs"

	"delay-scheduler/internal/base/proc"
)

// Process is a child process.
type Process = proc.Process

// DieWithParent makes the kernel kill cmd when this process exits (on Linux). Start calls it.
func DieWithParent(cmd *exec.Cmd) { proc.DieWithParent(cmd) }

// Start starts cmd and appends its output to the file at the path `log`. The caller must stop the process.
func Start(cmd *exec.Cmd, log string) (*Process, error) {
	DieWithParent(cmd)
	return proc.Start(cmd, log)
}

// Run starts cmd, kills it when the test ends, and logs its output if the test failed.
func Run(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p, err := Start(cmd, filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("output of %s:\n%s", filepath.Base(cmd.Path), p.Output())
		}
	})
	return p
}

// Memory returns the current and the peak resident memory of a process, in bytes. Both are 0
// for a zombie. It works on Linux only.
func Memory(pid int) (resident, peak int64, err error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0, 0, err
	}
	status, err := p.NewStatus()
	return int64(status.VmRSS), int64(status.VmHWM), err
}
