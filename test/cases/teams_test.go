package cases

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

const teamPartitions = 4

// startFromInit creates the topics and starts a scheduler with the file that "config init" prints for the consumer groups.
func (w *testEnv) startFromInit(groups ...string) *process {
	w.t.Helper()
	run := func(args ...string) []byte {
		args = append(args, "--topic", w.topic("orders"))
		for _, group := range groups {
			args = append(args, "--consumer-group", group)
		}
		out, err := exec.CommandContext(w.t.Context(), binary(w.t), args...).CombinedOutput()
		require.NoError(w.t, err, "%s", out)
		return out
	}
	file := filepath.Join(w.t.TempDir(), "scheduler.yaml")
	require.NoError(w.t, os.WriteFile(file, run("config", "init", "--brokers", w.addrs), 0o600))
	run("topics", "create", "-c", file, "--partitions", strconv.Itoa(teamPartitions), "--replication", "1", "--yes")
	listen := freeAddress(w.t)
	p := w.launch(exec.Command(binary(w.t), "run", "-c", file, "--http-listen", listen))
	p.listen = listen
	p.ready()
	return p
}

func TestF125SidecarsRetryForGroupsThatTheirFileDoesNotName(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sidecars [][]string     // the consumer groups that each was configured for
		retries  map[string]int // by consumer group
	}{
		"two teams": {[][]string{{"billing"}, {"shipping"}}, map[string]int{"billing": 20, "shipping": 20}},
		"canary":    {[][]string{{"billing"}, {"billing"}, {"billing", "fraud"}}, map[string]int{"fraud": 60}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newTestEnv(t, testkafka.Need(t))
			var sidecars []*process
			for _, groups := range c.sidecars {
				sidecars = append(sidecars, w.startFromInit(groups...))
			}
			for _, p := range sidecars {
				require.Eventually(t, func() bool { return len(p.status().Partitions) > 0 }, waitTimeout, 20*time.Millisecond)
			}

			records := []*kgo.Record{w.record("orders-delay", "orders", text("delay-ms", "500"))}
			outcomes := []string{"orders", "orders-dlq"}
			for group, n := range c.retries {
				outcomes = append(outcomes, "orders-"+group+"-redelivery")
				for i := range n {
					r := w.record("orders-retry", "", text("target-group", group))
					r.Partition = int32(i % teamPartitions)
					records = append(records, r)
				}
			}
			testkafka.ProduceTo(t, w.broker, records...)
			require.Eventually(t, func() bool { return w.recordsIn(outcomes...) >= len(records) }, waitTimeout, 100*time.Millisecond)
			for _, p := range sidecars {
				p.stop()
			}

			require.Zero(t, w.recordsIn("orders-dlq"), "dead letters")
			require.Equal(t, 1, w.recordsIn("orders"), "timers")
			for group, n := range c.retries {
				require.Equal(t, n, w.recordsIn("orders-"+group+"-redelivery"), group)
			}
		})
	}
}

// recordsIn adds up the end offsets of the topics.
func (w *testEnv) recordsIn(suffixes ...string) (n int) {
	for _, suffix := range suffixes {
		for _, end := range w.ends(suffix) {
			n += int(end)
		}
	}
	return n
}
