package cases

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// withSource returns the settings with more keys for the delay topic.
func (d *deployment) withSource(keys string) []string {
	return append(d.settings(), fmt.Sprintf("sources:\n  - {topics: [%s], %s}", d.topic("delay"), keys))
}

func (p *process) awaitListed(n int) {
	p.w.t.Helper()
	require.Eventually(p.w.t, func() bool {
		all := p.status().Partitions
		return len(all) == 1 && !all[0].Rebuilding && all[0].Progress == "exact" && all[0].Pending == n
	}, waitTimeout, 20*time.Millisecond)
}

func TestRetentionCoversTimerAboveLoweredMaxDelay(t *testing.T) {
	eachDeployment(t, func(t *testing.T, d *deployment) {
		testkafka.SetTopicConfig(t, d.broker, d.topic("delay"), "retention.ms", fmt.Sprint((97 * day).Milliseconds()))
		timer := d.produce(d.later("a", (50 * day).Milliseconds()))[0]
		d.run(1).stop()
		lowered := d.withSource("max_delay: 5d")
		p := d.start(lowered...)
		d.produce(d.later("a", (80 * day).Milliseconds())) // It is dead-lettered, and needs no retention.
		d.arrived("dlq", 1, waitTimeout)
		p.awaitListed(1)

		file := filepath.Join(t.TempDir(), "lowered.yaml")
		require.NoError(t, os.WriteFile(file, []byte(d.config("127.0.0.1:0", lowered)), 0o600))
		lower := []string{"topics", "retention", "--topic", d.topic("delay"), "--yes", "--to"}
		out, err := exec.CommandContext(t.Context(), binary(t), append(lower, "25d", "-c", file)...).CombinedOutput()
		require.Error(t, err, "%s", out)
		require.Contains(t, string(out), "the lowest safe retention is 57d")
		d.cliWith(lowered, append(lower, "57d")...)
		require.Contains(t, d.cliWith(lowered, "pending", "list", "-o", "csv"), d.position(timer))
		out, _ = exec.CommandContext(t.Context(), binary(t), "explain", d.position(timer), "-o", "json", "-c", file).CombinedOutput()
		require.Contains(t, string(out), "when due: ")
	})
}

func TestRefusalThatWaitedForItsDLQIsNotDeferredByRestart(t *testing.T) {
	eachDeployment(t, func(t *testing.T, d *deployment) {
		settings := d.withSource("max_delay: 1m, dead_letter_topic: " + d.topic("late-dlq"))
		p := d.start(settings...)
		d.produce(d.later("a", day.Milliseconds()))
		p.awaitListed(1)
		p.stop()
		p = d.start(settings...)
		p.awaitListed(1)
		p.stop()
		d.start(append(settings, "targets: {deny: [unrelated]}")...).awaitListed(1)
		d.create("late-dlq")
		require.Equal(t, "DELAY_OUT_OF_RANGE", header(d.arrived("late-dlq", 1, waitTimeout)[0], "dlq-reason"))
	})
}

func TestRestartAmongRefusalsDefersNone(t *testing.T) {
	eachDeployment(t, func(t *testing.T, d *deployment) {
		const n = 60_000
		settings := append(d.withSource("max_delay: 1m"), "memory: {max_in_flight: 1MiB}")
		p := d.start(settings...)
		p.awaitListed(0)
		records := make([]*kgo.Record, n)
		for i := range records {
			records[i] = d.later("a", time.Hour.Milliseconds())
		}
		d.produce(records...)
		p.stop()
		p = d.start(settings...)
		d.awaitCommit(0, n)
		d.exactly("dlq", n, waitTimeout, time.Second)
		require.NotContains(t, p.logText(t), "refuses pending records")
	})
}
