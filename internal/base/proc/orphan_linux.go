package proc

import (
	"os/exec"
	"syscall"
)

// DieWithParent makes the kernel kill cmd when this process exits. It also gives cmd its own
// process group, so that Ctrl-C does not end a broker before the tests that use it.
func DieWithParent(cmd *exec.Cmd) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Setpgid = true
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
}
