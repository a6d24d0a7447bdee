package rootfs

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

func TestPayloadCacheNeedsOnlyItsDirectory(t *testing.T) {
	const n = 6000
	for name, dir := range map[string]string{"volume": dataDir + "/cache", "read-only": "/var/cache"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRoot(t)
			b := testkafka.Fake(t)
			b.CreateTopic("orders", 1, nil)
			b.CreateTopic("orders-delay", 1, nil)
			listen, err := port.Free()
			require.NoError(t, err)
			p := testproc.Run(t, r.command(t, "run", "--topic", "orders", "--brokers", b.Addrs()[0], "--set", "http.listen="+listen,
				"--set", "memory.budget=8MiB", "--set", "memory.max_in_flight=2MiB", "--set", "memory.cache_dir="+dir))
			require.NoError(t, p.AwaitReady(t.Context(), listen, testkafka.Timeout))

			records := make([]*kgo.Record, n)
			for i := range records {
				records[i] = &kgo.Record{Topic: "orders-delay", Value: make([]byte, 4000), Headers: []kgo.RecordHeader{
					{Key: "target-topic", Value: []byte("orders")},
					{Key: "delay-ms", Value: fmt.Append(nil, 3000+i*7919%3000)},
				}}
			}
			testkafka.ProduceTo(t, b, records...)
			require.Equal(t, n, len(testkafka.ReadAll(t, b, "orders", n, testkafka.Timeout)))

			resp, err := http.Get("http://" + listen + "/metrics")
			require.NoError(t, err)
			defer resp.Body.Close()
			metrics, err := io.ReadAll(resp.Body)
			require.NoError(t, err)
			hits := regexp.MustCompile(`(?m)^delay_scheduler_cache_hits_total [1-9]`).Match(metrics)
			if !hits && strings.Contains(p.Output(), "free space on the disk") {
				t.Skip("less than 16% of this disk is free")
			}
			require.Equal(t, name == "volume", hits)
			if !hits {
				require.Equal(t, 1, strings.Count(p.Output(), "the payload cache is off"))
				require.Contains(t, string(metrics), "delay_scheduler_budget_limit_bytes 8.388608e+06", "it takes no part of the budget")
				require.Eventually(t, func() bool {
					out, _ := r.command(t, "status", "--topic", "orders", "--brokers", b.Addrs()[0]).CombinedOutput() // Its exit code is the verdict.
					return strings.Contains(string(out), "A payload cache is not working")
				}, testkafka.Timeout, 500*time.Millisecond)
			}
		})
	}
}
