//go:build clients

package clients

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

const goGuide = root + "/docs/guides/consumers-go.md"

// goProject is a user's directory outside the checkout.
type goProject struct {
	dir string
	env []string
}

func newGoProject(t *testing.T) goProject {
	return goProject{t.TempDir(), append(os.Environ(), "DELAY_SCHEDULER_IMAGE=", "DELAY_SCHEDULER_BINARY="+testproc.Scheduler(t))}
}

// run returns a command's standard output.
func (p goProject) run(t *testing.T, name string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env, cmd.Stderr = p.dir, p.env, &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "%s:\n%s%s", cmd, out, &stderr)
	return string(out)
}

// install runs the guide's commands, except the last, which it returns. Git finds their repository in a local copy of the
// working tree, and may use no network.
func (p *goProject) install(t *testing.T) (last string) {
	t.Helper()
	host := t.TempDir()
	p.env = append(p.env,
		// With fixed dates, an unchanged tree adds nothing to the module cache.
		"GIT_AUTHOR_DATE=2026-01-01T00:00:00Z", "GIT_COMMITTER_DATE=2026-01-01T00:00:00Z",
		"GIT_CONFIG_GLOBAL="+write(t, host, "gitconfig", `
[user]
name = test
email = test@example.com
[protocol]
allow = never
[protocol "file"]
allow = always
[url "file://`+host+`/"]
insteadOf = https://git.example.com/team/
`))
	repository := filepath.Join(host, "delay-scheduler.git")
	p.run(t, "git", "init", "--bare", repository)
	git := func(args ...string) string {
		return p.run(t, "git", append([]string{"--git-dir", repository, "--work-tree", path(t, root)}, args...)...)
	}
	git("add", "--all")
	git("commit", "--quiet", "--message", "the working tree")
	commit := strings.TrimSpace(git("rev-parse", "HEAD"))

	commands := slices.Collect(strings.Lines(strings.Replace(printedIn(t, goGuide, "sh", "GOPRIVATE"), "COMMIT", commit, 1)))
	p.run(t, "bash", "-euc", strings.Join(commands[:len(commands)-1], ""))
	p.env = append(p.env, "GOPRIVATE=git.example.com")
	require.Contains(t, p.run(t, "go", "list", "-m", "delay-scheduler"), commit[:12])
	return commands[len(commands)-1]
}

func (p goProject) configure(t *testing.T, broker string) (file string) {
	t.Helper()
	text := p.run(t, testproc.Scheduler(t), "config", "init", "--brokers", broker, "--topic", "orders", "--consumer-group", "shop")
	return write(t, p.dir, "scheduler.yaml", text)
}

// startScheduler runs a scheduler with the file and the topics that a new user gets.
func (p goProject) startScheduler(t *testing.T, c *testkafka.Cluster) {
	t.Helper()
	file := p.configure(t, c.Addrs()[0])
	c.CreateTopic("orders", 12, nil)
	c.CreateTopic("orders-delay", 12, testkafka.LogAppendTime())
	p.run(t, testproc.Scheduler(t), "topics", "create", "-c", file, "--topic", "orders", "--consumer-group", "shop", "--yes")
	start(t, "run", "-c", file, "--set", "group.id=timers")
}

// awaitTimersComplete waits until the commits cover orders-delay. They pass a timer only if it was sent or cancelled.
func awaitTimersComplete(t *testing.T, c *testkafka.Cluster, records int) {
	t.Helper()
	testkafka.ReadExactly(t, c, "orders-delay", records)
	require.Eventually(t, func() bool {
		complete := 0
		for _, commit := range testkafka.Committed(t, c, "timers", "orders-delay") {
			complete += int(commit.Offset)
		}
		return complete == records
	}, patience, 200*time.Millisecond, "a timer is still pending")
}

func installOrderService(t *testing.T) goProject {
	t.Helper()
	p := newGoProject(t)
	require.NoError(t, os.CopyFS(p.dir, os.DirFS("testdata/orders")))
	p.install(t)
	return p
}

func TestGoServicePassesItsTimeSkippingTest100Times(t *testing.T) {
	p := installOrderService(t)
	p.configure(t, address)
	require.Equal(t, 100, strings.Count(p.run(t, "go", "test", "-v", "-count=100"), "--- PASS"))
}

const cancelInPython = `
import sys
from delay_scheduler import DelayProducer

producer = DelayProducer({"bootstrap.servers": sys.argv[1]})
for n in range(20):
    producer.cancel("orders", key=f"paid-in-python-{n}", name="close")
`

func TestGoServiceClosesOnlyUnpaidOrdersAcrossBrokerRestart(t *testing.T) {
	p := installOrderService(t)
	p.run(t, "go", "build", "-o", "orders")
	c := testkafka.Start(t)
	p.startScheduler(t, c)
	cmd := exec.Command(filepath.Join(p.dir, "orders"), c.Addrs()...)
	requests, err := cmd.StdinPipe()
	require.NoError(t, err)
	service := testproc.Run(t, cmd)
	calls := 0
	request := func(formats ...string) {
		for _, format := range formats {
			for n := range 20 {
				fmt.Fprintf(requests, format+"\n", n)
				calls++
			}
		}
	}
	await := func(text string, times int) {
		t.Helper()
		require.Eventually(t, func() bool { return strings.Count(service.Output(), text) >= times }, patience, 20*time.Millisecond, text)
	}

	// The paid orders have long timers, so that no cancel is late on a slow machine.
	request("place unpaid-before-%d 3s", "place paid-before-%d 30m", "place paid-during-%d 30m", "place paid-in-python-%d 30m")
	await("done ", calls)
	request("pay paid-before-%d")
	await("done ", calls)
	c.Kill(0)
	request("place unpaid-during-%d 3s", "pay paid-during-%d")
	await("began ", calls)
	c.Restart(0)
	await("done ", calls)
	out, err := python(t, "-c", cancelInPython, c.Addrs()[0]).CombinedOutput()
	require.NoError(t, err, "%s", out)

	awaitTimersComplete(t, c, calls+20)
	for n := range 20 {
		await(fmt.Sprintf("closed unpaid-before-%d\n", n), 1)
		await(fmt.Sprintf("closed unpaid-during-%d\n", n), 1)
	}
	for _, r := range testkafka.ReadOn(t, c, "orders", 40, patience, quiet) {
		require.Contains(t, string(r.Key), "unpaid")
	}
	require.NotContains(t, service.Output(), "closed paid")
}
