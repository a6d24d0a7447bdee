package testclock

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
)

func configFile(t *testing.T, text string) string {
	file := filepath.Join(t.TempDir(), "scheduler.yaml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func TestFileIsRunWithoutWhatItNames(t *testing.T) {
	t.Parallel()
	var contacted atomic.Bool
	production := httptest.NewUnstartedServer(http.NotFoundHandler())
	production.Config.ConnState = func(net.Conn, http.ConnState) { contacted.Store(true) }
	production.Start()
	defer production.Close()
	store := filepath.Join(t.TempDir(), "store")
	d := start(t, "--topic", "orders-schedule", "-c", configFile(t, fmt.Sprintf(`
kafka: {brokers: ["%[1]s"], properties_file: /missing, sasl: {password: "${NOT_SET}"}}
http: {listen: "%[1]s", token: the-secret-of-production}
schema_registry: {url: "http://%[1]s"}
dead_letters: {store: "postgres://%[1]s/db", server: "http://%[1]s", data_dir: %[2]q, alerts: {webhook: "http://%[1]s"}}
sources:
  - {topics: [orders-delay], max_delay: 400d}
  - {topics: [pay.retry.1h], business_topic: pay.v1, ladder: [1h], dead_letter_topic: pay.dead}
targets: {limits: [{topics: [mail, "sms-*"], rate: 1/h}]}
`, production.Listener.Addr(), store)))

	require.Contains(t, d.Output(), "scheduler.yaml: dead_letters.alerts, dead_letters.data_dir, dead_letters.server, dead_letters.store, "+
		"http, kafka.brokers, kafka.properties_file, kafka.sasl, schema_registry; the test clock turns retry jitter off and sets forward.precision to 1ms\n")
	require.Contains(t, d.Output(), "the schedules in orders-schedule will not run")
	topics, err := kadm.NewClient(d.client()).ListTopics(t.Context())
	require.NoError(t, err)
	for _, name := range []string{"orders-delay", "orders", "orders-dlq", "pay.retry.1h", "pay.v1", "pay.dead", "mail"} {
		require.Len(t, topics[name].Partitions, 3, name)
	}
	require.False(t, topics.Has("orders-retry"), "a built-in topic")

	d.produce(delayed(0, "renewal", 365*day), delayed(0, "too far", 401*day), schedule("not run", "24h"))
	require.Zero(t, d.advance("364d")["orders"])
	require.Equal(t, map[string]int{"orders": 1}, d.advance("1d"))
	require.Contains(t, d.cli("dlq", "groups"), "DELAY_OUT_OF_RANGE")
	require.Regexp(t, `mail .*1/h`, d.cli("targets", "list"))

	require.False(t, contacted.Load())
	require.NoDirExists(t, store)
	require.NotContains(t, d.Output(), "the-secret-of-production")
}

func TestFileWithOnlyPatternsRunsSchedules(t *testing.T) {
	t.Parallel()
	for _, topic := range []string{"orders-schedule", "reports-schedule"} {
		t.Run(topic, func(t *testing.T) {
			if testing.Short() && topic == "reports-schedule" {
				t.Skip("a topic that is created on first use takes seconds")
			}
			d := start(t, "-c", configFile(t, `{schedules.topics: ["*-schedule"], dead_letters.topics: ["*.DLT"]}`))
			daily := schedule("report", "24h", "schedule-start", epoch(time.Now().Add(time.Hour)))
			daily.Topic = topic
			d.produce(daily)
			require.Equal(t, 7, d.advance("7d")["orders"])
		})
	}
}

func TestStepOfExactlyTheDelaySendsTheRecordAtAnyPrecision(t *testing.T) {
	t.Parallel()
	d := start(t, "-c", configFile(t, "forward: {precision: 250ms}"))
	for range 5 { // One step could pass a multiple of the precision by chance.
		d.produce(delayed(0, "close", 30*time.Minute))
		require.Equal(t, map[string]int{"orders": 1}, d.advance("30m"))
	}
}
