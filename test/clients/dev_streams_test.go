//go:build clients

package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
	"delay-scheduler/schedulertest"
)

func TestKafkaStreamsAndAdminClientWorkUnderDev(t *testing.T) {
	cache, err := os.UserCacheDir()
	require.NoError(t, err)
	jars := filepath.Join(cache, "delay-scheduler", "clients", "streams-"+testkafka.Version())
	output, err := exec.CommandContext(t.Context(), "./jars.sh", jars, "org.apache.kafka:kafka-streams:"+testkafka.Version()).CombinedOutput()
	require.NoError(t, err, "%s", output)
	dev := schedulertest.Start(t, schedulertest.Options{Binary: testproc.Scheduler(t)})

	output, err = exec.CommandContext(t.Context(), "java", "-XX:TieredStopAtLevel=1", "-cp", jars+"/libs/*",
		"testdata/Counts.java", dev.Brokers()[0], t.TempDir()).CombinedOutput()

	require.NoError(t, err, "%s", output)
	require.Contains(t, string(output), `created: DYNAMIC_TOPIC_CONFIG
first: 1
restored: 2
partitions: {counts-totals-changelog=2, counts-totals-repartition=2}
policy: compact
nodes: 1
groups: [counts]
`)
}
