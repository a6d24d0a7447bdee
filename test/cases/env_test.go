package cases

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

// atATime is how many cases run in parallel. They mostly wait for due times, so it may exceed the CPUs. Up to four wait
// for testproc.Exclusive.
const atATime = 6

func TestMain(m *testing.M) {
	testkafka.Together(atATime)
	os.Exit(testkafka.Main(m))
}

func binary(t *testing.T) string {
	t.Helper()
	return testproc.Scheduler(t)
}

// program builds a command of this repository.
func program(t *testing.T, command string) string {
	t.Helper()
	return testproc.Program(t, strings.TrimPrefix(command, "delay-scheduler/"))
}

// testEnv is one test's topics on a broker, and the processes that the test runs.
type testEnv struct {
	t      *testing.T
	broker testkafka.Broker
	name   string
	addrs  string // the broker addresses given to processes; may be a proxy's
}

func newTestEnv(t *testing.T, b testkafka.Broker) *testEnv {
	t.Helper()
	binary(t) // Build it now, so that the build does not use up a test's delays.
	return &testEnv{t: t, broker: b, name: testkafka.UniqueName(t), addrs: strings.Join(b.Addrs(), ", ")}
}

// bootstrapFrom gives the processes that start from now on the address of only one node.
func (w *testEnv) bootstrapFrom(node int32) { w.addrs = w.broker.Addrs()[node] }

// topic returns the test's own topic name: delay becomes <name>-delay.
func (w *testEnv) topic(suffix string) string { return w.name + "-" + suffix }

// create creates topics with one partition and LogAppendTime.
func (w *testEnv) create(suffixes ...string) {
	w.t.Helper()
	for _, s := range suffixes {
		w.broker.CreateTopic(w.topic(s), 1, testkafka.LogAppendTime())
	}
}

func (w *testEnv) createWith(suffix string, partitions int, configs map[string]string) {
	w.t.Helper()
	w.broker.CreateTopic(w.topic(suffix), partitions, configs)
}

// record builds a record for the topic to, with target as its target-topic.
func (w *testEnv) record(to, target string, headers ...kgo.RecordHeader) *kgo.Record {
	h := headers
	if target != "" {
		h = append([]kgo.RecordHeader{{Key: "target-topic", Value: []byte(w.topic(target))}}, headers...)
	}
	return &kgo.Record{Topic: w.topic(to), Headers: h}
}

// later builds a record for the delay topic, with a delay in ms.
func (w *testEnv) later(target string, ms int64) *kgo.Record {
	return w.record("delay", target, kgo.RecordHeader{Key: "delay-ms", Value: strconv.AppendInt(nil, ms, 10)})
}

func (w *testEnv) produce(records ...*kgo.Record) []*kgo.Record {
	w.t.Helper()
	return testkafka.Produce(w.t, w.broker, records...)
}

// arrived reads a topic until n records are there.
func (w *testEnv) arrived(suffix string, n int, within time.Duration) []*kgo.Record {
	w.t.Helper()
	recs := testkafka.ReadAll(w.t, w.broker, w.topic(suffix), n, within)
	require.Equal(w.t, n, len(recs), "records in %s after %v", suffix, within)
	return recs
}

// exactly checks that a topic gets n records, and no more during the quiet time.
func (w *testEnv) exactly(suffix string, n int, within, quiet time.Duration) []*kgo.Record {
	w.t.Helper()
	recs := testkafka.ReadOn(w.t, w.broker, w.topic(suffix), n, within, quiet)
	require.Equal(w.t, n, len(recs), "records in %s after %v", suffix, within)
	return recs
}

// process is one scheduler, or another program that is run beside it.
type process struct {
	*testproc.Process
	w      *testEnv
	cmd    *exec.Cmd
	listen string
	log    string
}

// start runs a scheduler on the test's *-delay and *-retry topics. extra is YAML added to its configuration.
func (w *testEnv) start(extra ...string) *process {
	w.t.Helper()
	p := w.startUnready(extra...)
	p.ready()
	return p
}

func (w *testEnv) startUnready(extra ...string) *process {
	w.t.Helper()
	file, listen := filepath.Join(w.t.TempDir(), "scheduler.yaml"), freeAddress(w.t)
	require.NoError(w.t, os.WriteFile(file, []byte(w.config(listen, extra)), 0o600))
	p := w.launch(exec.Command(binary(w.t), "run", "-c", file))
	p.listen = listen
	return p
}

// launch runs a program until the test ends at the latest, and prints its output if the test fails.
func (w *testEnv) launch(cmd *exec.Cmd) *process {
	w.t.Helper()
	child := testproc.Run(w.t, cmd)
	return &process{Process: child, w: w, cmd: cmd, log: child.Log()}
}

// config returns a scheduler's YAML configuration with the extra sections appended. They may replace the default group
// and sources sections, but must not include kafka, http or log.
func (w *testEnv) config(listen string, extra []string) string {
	text := fmt.Sprintf("kafka:\n  brokers: [%s]\n  metadata_refresh: 1s\nhttp:\n  listen: %q\nlog:\n  format: console\n", w.addrs, listen)
	all := strings.Join(extra, "\n")
	if !strings.Contains(all, "group:") {
		text += fmt.Sprintf("group:\n  id: %s\n  session_timeout: 6s\n", w.name)
	}
	if !strings.Contains(all, "sources:") {
		text += fmt.Sprintf("sources:\n  - topics: [\"%s-*delay\"]\n  - topics: [\"%s-*retry\"]\n    retry: {}\n", w.name, w.name)
	}
	return text + all + "\n"
}

func freeAddress(t *testing.T) string {
	t.Helper()
	address, err := port.Free()
	require.NoError(t, err)
	return address
}

func (p *process) ready() {
	p.w.t.Helper()
	require.NoError(p.w.t, p.AwaitReady(p.w.t.Context(), p.listen, waitTimeout))
}

// get requests a path from the process and returns the HTTP status, or 0 if it does not answer.
func (p *process) get(path string, into any) int {
	req, err := http.NewRequestWithContext(context.Background(), http.MethodGet, "http://"+p.listen+path, nil)
	if err != nil {
		return 0
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	if into != nil {
		_ = json.NewDecoder(resp.Body).Decode(into)
	}
	return resp.StatusCode
}

// status has the fields of /v1/status that the tests use.
type status struct {
	Health struct {
		Ready    bool
		Why      string
		Degraded []struct{ Reason, Subject, Detail string }
	}
	Budget struct {
		Used  int64 `json:"used_bytes"`
		Limit int64 `json:"limit_bytes"`
	}
	Partitions []partitionStatus
	Lanes      []struct{ Target, State, Error string }
}

type partitionStatus struct {
	Topic      string
	Partition  int32
	Progress   string
	Rebuilding bool
	Pending    int
	Overdue    int
	Watermark  int64
	Position   int64
	LogEnd     int64 `json:"log_end"`
}

func (p *process) status() (s status) {
	p.get("/v1/status", &s)
	return s
}

// pending counts the process's pending records.
func (p *process) pending() (n int) {
	for _, part := range p.status().Partitions {
		n += part.Pending
	}
	return n
}

// awaitPending waits until the status shows n pending records. The status lags behind the target topic: the
// acknowledgement must arrive first, and snapshots are published four times a second.
func (p *process) awaitPending(n int, within time.Duration) {
	p.w.t.Helper()
	require.Eventually(p.w.t, func() bool { return p.pending() == n }, within, 20*time.Millisecond,
		"pending is not %d but %v", n, lazy(func() any { return p.pending() }))
}

// awaitDegraded waits until the process reports a degraded reason, or no longer does.
func (p *process) awaitDegraded(reason string, want bool) {
	p.w.t.Helper()
	require.Eventually(p.w.t, func() bool { return p.degraded(reason) == want }, waitTimeout, 20*time.Millisecond,
		"degraded by %s is not %v: %v", reason, want, lazy(func() any { return p.status().Health }))
}

// degraded reports whether the process has the given degraded reason.
func (p *process) degraded(reason string) bool {
	for _, d := range p.status().Health.Degraded {
		if d.Reason == reason {
			return true
		}
	}
	return false
}

// metric reads one series of /metrics, 0 if it is absent. The name includes labels.
func (p *process) metric(name string) float64 {
	req, err := http.NewRequestWithContext(context.Background(), http.MethodGet, "http://"+p.listen+"/metrics", nil)
	require.NoError(p.w.t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(p.w.t, err)
	defer resp.Body.Close()
	var body bytes.Buffer
	_, err = body.ReadFrom(resp.Body)
	require.NoError(p.w.t, err)
	for line := range strings.Lines(body.String()) {
		if rest, ok := strings.CutPrefix(line, name+" "); ok {
			v, err := strconv.ParseFloat(strings.TrimSpace(rest), 64)
			require.NoError(p.w.t, err)
			return v
		}
	}
	return 0
}

// stop ends the process gracefully and checks that it exited cleanly.
func (p *process) stop() {
	p.w.t.Helper()
	require.True(p.w.t, p.Running(), "the process exited by itself")
	require.NoError(p.w.t, p.Stop(syscall.SIGTERM, waitTimeout))
}

// kill ends the process with SIGKILL.
func (p *process) kill() {
	p.w.t.Helper()
	require.True(p.w.t, p.Running(), "the process exited by itself")
	p.Kill()
	require.Error(p.w.t, p.Wait())
}

// ms is a record's append time.
func ms(r *kgo.Record) int64 { return r.Timestamp.UnixMilli() }

// header gives the last value of a header.
func header(r *kgo.Record, key string) string {
	v := ""
	for _, h := range r.Headers {
		if h.Key == key {
			v = string(h.Value)
		}
	}
	return v
}

func text(key, value string) kgo.RecordHeader {
	return kgo.RecordHeader{Key: key, Value: []byte(value)}
}

// internal exposes only a cluster's client addresses.
type internal struct{ c *testkafka.Cluster }

func (i internal) Addrs() []string { return i.c.Addrs() }

// scaled returns full with the build tag long, and short otherwise.
func scaled(short, full time.Duration) time.Duration {
	if long {
		return full
	}
	return short
}

// singleNode is a cluster whose clients are given only one node's address.
type singleNode struct {
	testkafka.Broker
	addr string
}

func (w singleNode) Addrs() []string { return []string{w.addr} }
