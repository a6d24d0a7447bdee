package containers

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// compose runs docker-compose on deploy/compose.yaml, which is not changed in any way.
type compose struct {
	t     *testing.T
	env   []string
	token string
}

func (c compose) do(args ...string) (string, error) {
	cmd := limited(c.t, "docker-compose", append([]string{"--ansi", "never", "-f", os.Getenv("CLONE") + "/deploy/compose.yaml", "-p", "delay-scheduler-test"}, args...)...)
	cmd.Env = append(os.Environ(), c.env...)
	var out, progress bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &progress
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("docker-compose %s: %w\n%s%s", strings.Join(args, " "), err, &progress, &out)
	}
	return out.String(), nil
}

func (c compose) must(args ...string) string {
	c.t.Helper()
	out, err := c.do(args...)
	require.NoError(c.t, err)
	return out
}

// Not parallel: this broker's log is on disk, where an fsync would wait behind the other tests' image builds.
func TestComposeDeliversRecord(t *testing.T) {
	images(t)
	httpPort := freePort(t)
	// No image has this name, so Compose has to build it.
	image := "delay-scheduler-test/compose:" + strings.ToLower(rand.Text())
	c := compose{t: t, env: []string{"KAFKA_PORT=" + freePort(t), "HTTP_PORT=" + httpPort, "SCHEDULER_IMAGE=" + image}}
	down := []string{"--profile", "sender", "down", "-v", "--timeout", "40"}
	c.must(down...) // An interrupted run leaves its containers and volumes.
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := c.do("logs", "--tail", "60")
			t.Log(out)
		}
		c.must(down...)
		_ = limited(t, "docker", "rmi", "--no-prune", image).Run()
	})
	c.must("up", "-d")
	await(t, timeout, "ready and not degraded", func(ctx context.Context) error {
		_, err := c.get(ctx, httpPort, "/readyz?strict=1")
		return err
	})
	require.NotContains(t, c.must("ps"), "sender", "the profile starts nothing by itself")

	c.token = c.must("run", "--rm", "-T", "token", "cat", "/run/secrets/token")
	require.Regexp(t, `^[0-9a-f]{64}$`, c.token)
	resp, err := http.Get("http://127.0.0.1:" + httpPort + "/v1/status")
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusUnauthorized, resp.StatusCode)

	t.Log(c.must("run", "--rm", "-T", "sender"))
	groups := c.must("exec", "-T", "scheduler", "scheduler", "dlq", "groups")
	require.Contains(t, groups, "No open error groups", "the incident store is on a volume that the image's user may write")

	// A record that is pending during a crash must still be delivered, which `scheduler send --wait` confirms.
	// Its target is paused until after the crash, so it is pending however slow the machine is.
	c.must("exec", "-T", "scheduler", "scheduler", "targets", "pause", "orders", "--wait", timeout.String())
	waited := make(chan error, 1)
	go func() {
		_, err := c.do("run", "--rm", "-T", "sender", "send", "--brokers", inside, "--topic", "orders-delay", "--target", "orders",
			"--delay", "1s", "--wait", "--timeout", (3 * timeout).String(), "pending")
		waited <- err
	}()
	c.awaitPending(httpPort, 1)
	c.must("kill", "-s", "KILL", "scheduler")
	c.must("up", "-d", "scheduler")
	c.awaitPending(httpPort, 1)
	c.must("exec", "-T", "scheduler", "scheduler", "targets", "resume", "orders", "--wait", timeout.String())
	require.NoError(t, <-waited)
	c.awaitPending(httpPort, 0) // A restart keeps the token.

	// The scheduler must stop within its grace period. Otherwise Docker kills it, with exit code 137.
	id := strings.TrimSpace(c.must("ps", "-q", "scheduler"))
	c.must("stop", "scheduler")
	code, err := limited(t, "docker", "inspect", "--format", "{{.State.ExitCode}}", id).Output()
	require.NoError(t, err)
	require.Equal(t, "0", strings.TrimSpace(string(code)))
}

// awaitPending waits until the scheduler reports want pending records.
func (c compose) awaitPending(port string, want int) {
	c.t.Helper()
	await(c.t, timeout, "pending records", func(ctx context.Context) error {
		body, err := c.get(ctx, port, "/v1/status")
		if err != nil {
			return err
		}
		var status struct{ Partitions []struct{ Pending int } }
		require.NoError(c.t, json.Unmarshal(body, &status))
		n := 0
		for _, p := range status.Partitions {
			n += p.Pending
		}
		if n != want {
			return fmt.Errorf("%d are pending, want %d", n, want)
		}
		return nil
	})
}

// get returns the body of the scheduler's answer, or an error unless its status is 200.
func (c compose) get(ctx context.Context, port, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:"+port+path, nil)
	if err != nil {
		return nil, err
	}
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s: %s", path, resp.Status, body)
	}
	return body, err
}
