package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// localVolume stands in for a cloud's block storage.
const localVolume = `
apiVersion: v1
kind: PersistentVolume
metadata: {name: incidents}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOncePod]
  local: {path: %q}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]
`

func TestDLQPodStoresBurstOfDeadLetters(t *testing.T) {
	const burst, dlqPod = 2000, release + "-desk-0"
	n := newNamespace(t, "payments")
	volume := filepath.Join(nodeDir, "incidents")
	require.NoError(t, os.Mkdir(volume, 0o755))
	n.apply(fmt.Sprintf(localVolume, volume))
	notes := n.helm(append(n.values("payments"), quickDiscovery, "{replicas: 1, dlq: {enabled: true}}"), wait...)

	n.step("burst")
	want := map[string]int{}
	var failed []*kgo.Record
	for i := range burst {
		value := fmt.Sprint("payment ", i)
		want[value] = 1
		// All records go to one partition, so that the store gets large batches.
		failed = append(failed, &kgo.Record{Topic: "payments-retry", Key: fmt.Append(nil, i), Value: []byte(value), Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte("payments")}, {Key: "retry-count", Value: []byte("99")},
		}})
	}
	require.NoError(t, kafkaClient(t, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), failed...).FirstErr())
	requireOpen := func(want int) {
		t.Helper()
		n.await(func() error {
			require.NotContains(t, n.kubectl("logs", dlqPod), "disk I/O error")
			out := n.scheduler(dlqPod, "dlq", "groups", "--all", "-o", "json")
			groups := decode[[]struct{ Count, Open int }](t, out)
			if len(groups) != 1 || groups[0].Count != burst || groups[0].Open != want {
				return fmt.Errorf("want one error group of %d with %d open: %s", burst, want, out)
			}
			return nil
		})
	}
	requireOpen(burst)
	require.Empty(t, readValues(t, "payments"))

	n.step("console")
	member := n.pods(release)[0].Metadata.Name
	n.scheduler(member, "send", "--topic", "payments-delay", "--target", "payments", "--delay", "1h", "--key", "invoice-4711", "later")
	console := n.openConsole(notes)
	n.awaitPage(console, "pending", "invoice-4711")
	n.awaitPage(console, "dead-letters-records?key=1999", "payments-dlq/")
	n.awaitPage(console, "cluster", "healthy "+n.kubectl("get", "pod", member, "-o", "jsonpath={.status.podIP}"))

	n.step("replay from a scheduler's pod")
	n.resolveService(release + "-console")
	require.Contains(t, n.scheduler(member, "dlq", "groups"), "payments-dlq")
	n.kubectl("exec", member, "--", "scheduler", "dlq", "replay", "payments-dlq", "--by", "test", "--yes")
	require.Equal(t, want, readValues(t, "payments"))
	requireOpen(0)
	require.Zero(t, n.pods(release + "-desk")[0].restarts())
}
