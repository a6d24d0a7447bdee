//go:build !linux

package proc

import "os/exec"

// DieWithParent does nothing on this platform, so the child processes of a killed test must be ended by hand.
func DieWithParent(*exec.Cmd) {}
