package kubernetes

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testproc"
)

// traffic is a running test/checker process, which writes delays, cancels, retries and dead letters until
// it is stopped.
type traffic struct {
	t       *testing.T
	process *testproc.Process
	input   io.WriteCloser
}

// startTraffic returns once records are being delivered to the business topic, which has 12 partitions.
func startTraffic(t *testing.T, topic, group string) *traffic {
	t.Helper()
	cmd := exec.Command("checker", "-brokers", openBroker, "-attach", topic, "-group", group, "-parts", "12", "-json",
		"-rate", "200", "-n", "120000", "-delay", "5s", "-grace", "1m", "-named", "0.2", "-cancel", "0.3", "-retries", "0.1", "-refused", "0.01")
	input, err := cmd.StdinPipe()
	require.NoError(t, err)
	p := testproc.Run(t, cmd)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	require.NoError(t, p.Await(ctx, "the first delivery", func() bool { return strings.Contains(p.Output(), "attached\n") }))
	return &traffic{t: t, process: p, input: input}
}

// kill sends SIGKILL to a pod's container. The checker cannot read the pods' logs, so it then allows duplicates of what was just sent.
func (c *traffic) kill(p pod) {
	c.t.Helper()
	id := strings.TrimPrefix(p.Status.ContainerStatuses[0].ContainerID, "containerd://")
	before := time.Now()
	out, err := exec.Command("ctr", "tasks", "kill", "--signal", "SIGKILL", id).CombinedOutput()
	require.NoError(c.t, err, "%s", out)
	// The checker gets the interval in which the signal arrived.
	_, err = fmt.Fprintf(c.input, "%d\n%d\n", before.UnixMilli(), time.Now().UnixMilli())
	require.NoError(c.t, err)
}

// requireKept ends the traffic. Nothing may be lost, early or changed, and only a kill may repeat records.
func (c *traffic) requireKept() {
	c.t.Helper()
	require.NoError(c.t, c.input.Close())
	require.NoError(c.t, c.process.Wait())
	lines := regexp.MustCompile(`(?m)^(\{.*)\n(.*)`).FindStringSubmatch(c.process.Output())
	require.NotNil(c.t, lines, "no verdict")
	c.t.Log(lines[2])
	require.Positive(c.t, decode[struct{ Delivered int }](c.t, lines[1]).Delivered)
}
