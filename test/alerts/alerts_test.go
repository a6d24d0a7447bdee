package alerts

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

func TestMain(m *testing.M) { os.Exit(testkafka.Main(m)) }

// server is a child process that serves HTTP.
type server struct {
	*testproc.Process
	t    *testing.T
	addr string
}

func freeAddress(t *testing.T) string {
	t.Helper()
	addr, err := port.Free()
	require.NoError(t, err)
	return addr
}

func write(t *testing.T, text string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "config.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func startScheduler(t *testing.T, broker testkafka.Broker, source string) server {
	t.Helper()
	binary, addr := testproc.Scheduler(t), freeAddress(t)
	config := write(t, fmt.Sprintf(`
kafka: {brokers: [%q]}
group: {id: %[2]s}
sources: [{topics: [%[2]s]}]
http: {listen: %q, metrics_per: topic}
`, broker.Addrs()[0], source, addr))
	return server{testproc.Run(t, exec.Command(binary, "run", "-c", config)), t, addr}
}

// startPrometheus loads the shipped rules and scrapes only the target.
func startPrometheus(t *testing.T, target server) server {
	t.Helper()
	rules, err := filepath.Abs(rulesFile)
	require.NoError(t, err)
	config := write(t, fmt.Sprintf(`
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%q]
scrape_configs: [{job_name: scheduler, static_configs: [{targets: [%q]}]}]
`, rules, target.addr))
	addr := freeAddress(t)
	cmd := exec.Command(program(t, "prometheus"), "--config.file", config, "--web.listen-address", addr, "--storage.tsdb.path", t.TempDir())
	return server{testproc.Run(t, cmd), t, addr}
}

// get returns the response body, or "" while the server is not listening.
func (s server) get(path string) string {
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://"+s.addr+path, nil)
	require.NoError(s.t, err)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(s.t, err)
	return string(body)
}

// finds reports whether a PromQL query has a result.
func (s server) finds(query string) bool {
	var answer struct{ Data struct{ Result []any } }
	err := json.Unmarshal([]byte(s.get("/api/v1/query?query="+url.QueryEscape(query))), &answer)
	return err == nil && len(answer.Data.Result) > 0
}

func (s server) await(what string, condition func() bool) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), testkafka.Timeout)
	defer cancel()
	require.NoError(s.t, s.Await(ctx, what, condition))
}

func (s server) awaitMetric(line string) {
	s.t.Helper()
	s.await(line, func() bool { return strings.Contains(s.get("/metrics"), "\n"+line+"\n") })
}

func TestRecordsLostWhileSchedulerIsDownFireAlert(t *testing.T) {
	const n = 1000
	broker := testkafka.Need(t)
	source, target := testkafka.UniqueName(t)+"-delay", testkafka.UniqueName(t)
	broker.CreateTopic(source, 1, testkafka.LogAppendTime())
	broker.CreateTopic(target, 1, nil)
	records := testkafka.Numbered(source, 0, 0, n)
	for _, r := range records {
		r.Headers = []kgo.RecordHeader{{Key: "target-topic", Value: []byte(target)}, {Key: "delay-ms", Value: []byte("3600000")}}
	}
	testkafka.ProduceTo(t, broker, records...)

	first := startScheduler(t, broker, source)
	first.awaitMetric(fmt.Sprintf("delay_scheduler_pending_records{topic=%q} %d", source, n))
	first.await("a commit", func() bool { return len(testkafka.Committed(t, broker, source, source)) == 1 })
	require.NoError(t, first.Stop(syscall.SIGTERM, testkafka.Timeout))
	testkafka.DeleteRecords(t, broker, source, n)

	second := startScheduler(t, broker, source)
	second.awaitMetric(fmt.Sprintf("delay_scheduler_lost_offsets_total %d", n))
	prometheus := startPrometheus(t, second)
	prometheus.await("the alert", func() bool {
		return prometheus.finds(`ALERTS{alertname="DelaySchedulerOffsetsLost", alertstate="firing", severity="critical"}`)
	})
	prometheus.await("two scrapes without an increase", func() bool {
		return prometheus.finds(`increase(delay_scheduler_lost_offsets_total[15m]) == 0`)
	})
	require.False(t, prometheus.finds(`ALERTS{alertname!="DelaySchedulerOffsetsLost", alertstate="firing"}`), prometheus.get("/api/v1/alerts"))
	require.NotContains(t, prometheus.get("/api/v1/rules"), `"health":"err"`)

	require.True(t, prometheus.finds(`delay_scheduler_degraded{reason="gone_records"} > 0`), second.get("/readyz"))
	require.Contains(t, second.get("/readyz"), "gone_records")
}
