package launch

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

// Binary starts the program with the arguments, on free ports and in a temporary directory, and waits until it is ready.
func Binary(ctx context.Context, t testing.TB, binary string, args []string) (Addresses, error) {
	path, err := exec.LookPath(binary)
	if err != nil {
		return Addresses{}, fmt.Errorf("%w: install the scheduler (make install), or set DELAY_SCHEDULER_BINARY to its path", err)
	}
	dir := t.TempDir()
	logFile := filepath.Join(dir, "scheduler.log")
	local := []string{"--stop-with-stdin", "--data", filepath.Join(dir, "data"), "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"}
	// The process outlives ctx, and also the test's context: the test's own cleanups may still need the broker.
	cmd := exec.CommandContext(context.WithoutCancel(ctx), path, slices.Concat(args, local)...)
	stdout, err := start(cmd, logFile)
	if err != nil {
		return Addresses{}, fmt.Errorf("run %s: %w", path, err)
	}
	kill := func() { _ = cmd.Process.Kill() } // It fails only if the process has ended.
	t.Cleanup(func() {
		kill()
		_ = cmd.Wait() // The status is that of the kill.
	})

	// A kill closes stdout, which ends the scan.
	stopKill := context.AfterFunc(ctx, kill)
	defer stopKill()
	for stdout.Scan() {
		if addresses, ok := Ready(stdout.Text()); ok {
			LogOnFailure(t, func() string { return readTail(logFile) })
			return addresses, nil
		}
	}
	if ctx.Err() != nil {
		return Addresses{}, fmt.Errorf("%s is not ready: %w\n%s", path, context.Cause(ctx), readTail(logFile))
	}
	return Addresses{}, fmt.Errorf("%s ended before it was ready:\n%s", path, readTail(logFile))
}

func start(cmd *exec.Cmd, logFile string) (stdout *bufio.Scanner, err error) {
	log, err := os.Create(logFile)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }() // The process has its own descriptor.
	cmd.Stderr = log
	// cmd keeps this pipe open until Wait. If the test process is killed, it closes, and the scheduler stops.
	if _, err := cmd.StdinPipe(); err != nil {
		return nil, err
	}
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	return bufio.NewScanner(pipe), cmd.Start()
}

func readTail(logFile string) string {
	log, err := os.ReadFile(logFile)
	if err != nil {
		return err.Error()
	}
	return Tail(log)
}
