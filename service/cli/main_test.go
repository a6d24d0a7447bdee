package cli

import (
	"bytes"
	"context"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/devbroker"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
)

// asScheduler is an environment variable that makes this test binary run as the scheduler command, so
// that tests can start it as a child process.
const asScheduler = "DELAY_TEST_RUN_AS_SCHEDULER"

func TestMain(m *testing.M) {
	if os.Getenv(asScheduler) != "" {
		os.Exit(Run(context.Background(), "dev", os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
	}
	if err := os.Setenv(asScheduler, "1"); err != nil {
		panic(err)
	}
	testkafka.Together(4)
	testleak.Main(m)
}

// testTimeout bounds every wait in these tests, generously enough for a busy machine.
const testTimeout = 2 * time.Minute

// output is a buffer for a command's output that can be read while the command runs.
type output struct {
	mu sync.Mutex // guards b
	b  bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.String()
}

// scheduler runs a command line in this process and returns its result.
func scheduler(t *testing.T, args ...string) testcli.Result {
	t.Helper()
	return schedulerWith(t, "", args...)
}

func schedulerWith(t *testing.T, stdin string, args ...string) testcli.Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	var out, errOut output
	code := Run(ctx, "dev", args, strings.NewReader(stdin), &out, &errOut)
	require.NoError(t, ctx.Err(), "scheduler %v did not end: %s", args, errOut.String())
	return testcli.Result{Code: code, Stdout: out.String(), Stderr: errOut.String()}
}

// background is a command that runs until stop is called or the test ends.
type background struct {
	t           *testing.T
	out, errOut *output
	cancel      context.CancelFunc
	done        chan int
}

func start(t *testing.T, args ...string) *background {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	b := &background{t: t, out: new(output), errOut: new(output), cancel: cancel, done: make(chan int, 1)}
	go func() { b.done <- Run(ctx, "dev", args, strings.NewReader(""), b.out, b.errOut) }()
	t.Cleanup(func() {
		if b.cancel != nil {
			b.stop()
		}
	})
	return b
}

// stop ends the command as SIGTERM does, and returns its exit code.
func (b *background) stop() int {
	b.t.Helper()
	b.cancel()
	b.cancel = nil
	select {
	case code := <-b.done:
		return code
	case <-time.After(testTimeout):
		require.Fail(b.t, "the command does not stop", b.errOut.String())
		return -1
	}
}

// await waits until the command's output contains text.
func (b *background) await(text string) {
	b.t.Helper()
	require.Eventually(b.t, func() bool { return strings.Contains(b.out.String()+b.errOut.String(), text) },
		testTimeout, 10*time.Millisecond, "no %q", text)
}

// field returns the value that dev printed after name.
func (b *background) field(name string) string {
	b.t.Helper()
	for line := range strings.Lines(b.out.String()) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == name {
			return f[1]
		}
	}
	require.Fail(b.t, "dev does not print "+name, b.out.String())
	return ""
}

// dev starts "scheduler dev" and waits until it is ready.
func dev(t *testing.T, data string, more ...string) (d *background, brokers, url string) {
	t.Helper()
	d = start(t, append([]string{"dev", "--data", data, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"}, more...)...)
	d.await("Ctrl-C stops it.")
	return d, d.field("broker"), strings.TrimSuffix(d.field("status"), "/v1/status")
}

// broker starts an embedded broker with the given topics, without a scheduler or topic auto-creation.
func broker(t *testing.T, topics ...string) string {
	t.Helper()
	o := devbroker.Options{}
	for _, name := range topics {
		o.Topics = append(o.Topics, devbroker.Topic{Name: name, Partitions: 2})
	}
	b, err := devbroker.Start(o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, b.Close()) })
	return b.Addr()
}
