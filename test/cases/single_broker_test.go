package cases

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
)

func TestF151SingleBrokerWithDefaultTransactionLog(t *testing.T) {
	t.Parallel()
	const setting = "transaction.state.log.replication.factor"
	w := newTestEnv(t, testkafka.Start(t, testkafka.WithProperty(setting, "3"), testkafka.WithProperty("transaction.state.log.min.isr", "2")))
	w.create("orders", "delay", "dlq")
	letter := w.record("dlq", "", text("original-topic", w.topic("orders")))
	letter.Key = []byte("key")
	w.produce(letter)
	dir := t.TempDir()
	file := filepath.Join(dir, "scheduler.yaml")
	require.NoError(t, os.WriteFile(file, []byte(w.config(freeAddress(t), []string{"dead_letters: {enabled: true, data_dir: " + dir + "}"})), 0o600))
	run := func(args ...string) (string, error) {
		out, err := exec.Command(binary(t), append(args, "-c", file)...).CombinedOutput()
		return strings.Join(strings.Fields(string(out)), " "), err
	}

	out, err := run("check")
	require.NoError(t, err, out)
	require.NotContains(t, out, setting)

	replay := []string{"dlq", "replay", "--scan", "--again", "--topic", w.topic("dlq"), "--yes"}
	out, err = run(replay...)
	require.NoError(t, err, out)
	testkafka.ReadExactly(t, w.broker, w.topic("orders"), 1)

	w.createWith("compacted", 1, map[string]string{"cleanup.policy": "compact"})
	out, err = run(append(replay, "--to", w.topic("compacted"))...)
	require.Error(t, err)
	require.Regexp(t, "scheduler: .*"+setting+".*because it is compacted", out)
}
