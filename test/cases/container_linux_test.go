package cases

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
)

// inContainer returns a command that reads this memory limit, in a mount namespace of its own. Nothing enforces the limit.
func inContainer(t *testing.T, limitMiB int, program ...string) *exec.Cmd {
	t.Helper()
	script := fmt.Sprintf(`mount -t tmpfs none /sys/fs/cgroup && echo %d >/sys/fs/cgroup/memory.max && exec "$@"`, limitMiB<<20)
	return exec.Command("unshare", append([]string{"--map-root-user", "--mount", "sh", "-c", script, "sh"}, program...)...)
}

func TestRunLowersBudgetToItsContainerAndStatusSaysSo(t *testing.T) {
	t.Parallel()
	if out, err := inContainer(t, 1, "true").CombinedOutput(); err != nil {
		t.Skipf("needs a mount namespace: %v: %s", err, out)
	}
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("delay", 2, map[string]string{"message.timestamp.type": "LogAppendTime"})
	w.create("a", "dlq")
	file := filepath.Join(t.TempDir(), "scheduler.yaml")
	require.NoError(t, os.WriteFile(file, []byte(w.config(freeAddress(t), []string{"memory: {budget: 293MiB}"})), 0o600))

	for limit, budget := range map[int]int{400: 209, 560: 293} {
		listen := freeAddress(t)
		member := w.launch(inContainer(t, limit, binary(t), "run", "-c", file, "--http-listen", listen))
		member.listen = listen
		member.ready()
		require.EqualValues(t, budget<<20, member.metric("delay_scheduler_budget_limit_bytes"), "a limit of %d MiB", limit)
	}
	w.produce(w.later("a", 1))
	w.arrived("a", 1, waitTimeout)

	program := binary(t)
	var status []byte
	require.Eventually(t, func() bool {
		var err error
		status, err = exec.Command(program, "status", "-c", file).CombinedOutput()
		return err == nil && strings.Contains(string(status), "from 293MiB to 209MiB, for a limit of 400MiB")
	}, waitTimeout, time.Second, "the status lacks the lowered budget")
	require.Equal(t, 1, strings.Count(string(status), "from 293MiB"))
}
