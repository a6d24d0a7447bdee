package cases

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"delay-scheduler/internal/testing/testkafka"
)

// service returns the arguments of "run" or "dlq run".
func (w *testEnv) service(command, listen string) []string {
	dir := w.t.TempDir()
	file := filepath.Join(dir, "scheduler.yaml")
	deadLetters := fmt.Sprintf("dead_letters: {topics: [%s], data_dir: %q}", w.topic("dlq"), dir)
	require.NoError(w.t, os.WriteFile(file, []byte(w.config(listen, []string{deadLetters})), 0o600))
	return append(strings.Fields(command), "-c", file)
}

// startLoggingTo starts a service whose standard error is log, and closes this process's copy of log.
func (w *testEnv) startLoggingTo(log *os.File, command string) *process {
	defer log.Close()
	listen := freeAddress(w.t)
	cmd := exec.Command("sh", append([]string{"-c", `exec "$0" "$@" 2>&3`, binary(w.t)}, w.service(command, listen)...)...)
	cmd.ExtraFiles = []*os.File{log}
	p := w.launchHearingHangups(cmd)
	p.listen = listen
	p.ready()
	return p
}

// launchHearingHangups is launch, except that the program does not inherit an ignored SIGHUP, as under nohup.
func (w *testEnv) launchHearingHangups(cmd *exec.Cmd) *process {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	return w.launch(cmd)
}

// spreadTimers returns n records with different keys, which fall due a millisecond apart.
func (w *testEnv) spreadTimers(n int) (records []*kgo.Record) {
	for i := range n {
		r := w.later("a", int64(i))
		r.Key = []byte(strconv.Itoa(i))
		records = append(records, r)
	}
	return records
}

func TestF156ServiceOutlivesSIGHUP(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const timers = 500
		w := newTestEnv(t, b)
		w.create("delay", "a", "dlq")
		var services []*process
		for _, command := range []string{"run", "dlq run"} {
			listen := freeAddress(t)
			p := w.launch(exec.Command(binary(t), w.service(command, listen)...))
			p.listen = listen
			p.ready()
			services = append(services, p)
		}
		w.produce(w.spreadTimers(timers)...)

		for _, p := range services {
			for n := 1; n <= 2; n++ { // A second SIGTERM would abort the process.
				p.Signal(syscall.SIGHUP)
				logged := func() bool { return strings.Count(p.Output(), "restart the process to apply changed settings") == n }
				require.NoError(t, p.Await(t.Context(), "the log line", logged))
			}
		}

		w.awaitCommitSum(timers)
		for _, p := range services {
			p.ready()
			p.stop()
		}
		w.exactly("a", timers, waitTimeout, 100*time.Millisecond)
	})
}

func TestF156ServiceOutlivesItsLogSocket(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		for _, command := range []string{"run", "dlq run"} {
			w := newTestEnv(t, b)
			w.create("delay", "a", "dlq")
			ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
			require.NoError(t, err)
			p := w.startLoggingTo(os.NewFile(uintptr(ends[0]), "log"), command)

			require.NoError(t, unix.Close(ends[1]))

			if command == "run" {
				w.produce(w.later("missing", 0)) // The scheduler logs that.
				require.NoError(t, p.Await(t.Context(), "the record", func() bool { return p.pending() == 1 }))
				w.produce(w.later("a", 0))
				w.arrived("a", 1, waitTimeout)
			}
			p.stop() // Every stop is logged.
		}
	})
}

// openTerminal returns the two ends of a pseudo-terminal.
func openTerminal(t *testing.T) (window, program *os.File) {
	window, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	require.NoError(t, err)
	t.Cleanup(func() { window.Close() })
	require.NoError(t, unix.IoctlSetPointerInt(int(window.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(window.Fd()), unix.TIOCGPTN)
	require.NoError(t, err)
	program, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	require.NoError(t, err)
	return window, program
}

func TestF156ClosedTerminalStopsServiceInOrder(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const timers = 100
		for _, command := range []string{"run", "dlq run"} {
			w := newTestEnv(t, b)
			w.create("delay", "a", "dlq")
			window, log := openTerminal(t)
			p := w.startLoggingTo(log, command+" --log-level warn") // Nobody reads the terminal, whose buffer is small.
			if command == "run" {
				w.produce(w.spreadTimers(timers)...)
				w.arrived("a", timers, waitTimeout)
			}

			require.NoError(t, window.Close())
			require.NoError(t, p.Stop(syscall.SIGHUP, waitTimeout), command)

			if command == "run" {
				require.EqualValues(t, timers, testkafka.Committed(t, b, w.name, w.topic("delay"))[0].Offset)
			}
		}
	})
}

// The demo's scheduler logs to a file, so it would outlive the SIGHUP that a closed terminal sends to both.
func TestF156ClosedTerminalLeavesNoProcessOfTheDemo(t *testing.T) {
	t.Parallel()
	w := &testEnv{t: t}
	dir := t.TempDir()
	cmd := exec.Command(binary(t), "demo")
	cmd.Env = append(os.Environ(), "TMPDIR="+dir)
	p := w.launchHearingHangups(cmd)
	group := -p.Pid()
	gone := func() bool { return syscall.Kill(group, 0) != nil }
	t.Cleanup(func() {
		if !gone() {
			_ = syscall.Kill(group, syscall.SIGKILL)
		}
	})
	require.NoError(t, p.Await(t.Context(), "the demo's scheduler", func() bool {
		logs, _ := filepath.Glob(filepath.Join(dir, "*", "scheduler.log"))
		return len(logs) > 0 && fileHas(logs[0], "starting")
	}))

	require.NoError(t, syscall.Kill(group, syscall.SIGHUP))

	require.Error(t, p.Wait())
	require.True(t, gone(), "the demo has left a process")
}

func fileHas(path, text string) bool {
	content, _ := os.ReadFile(path)
	return strings.Contains(string(content), text)
}
