//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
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

const (
	timeout = 2 * time.Minute // bounds each wait; reached only on failure
	token   = "token-of-the-compatibility-tests"
)

// run returns the output of a scheduler command that must succeed.
func (v version) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := output("", v.binary, args...)
	require.NoError(t, err)
	return out
}

func (v version) file(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(v.dir, path))
	require.NoError(t, err)
	return string(text)
}

// deployment is a configuration and its topics, for either version to run on.
type deployment struct {
	t         *testing.T
	broker    testkafka.Broker
	name      string     // of the group and the target topic; other topics add a suffix
	config    string     // path
	data      string     // dead_letters.data_dir
	postgres  string     // dead_letters.store; empty for SQLite
	recording *recording // nil unless it is for a recorded release
}

// deploy creates a deployment on the shared broker. deadLetters is YAML to add to the dead_letters configuration section.
func deploy(t *testing.T, partitions int, deadLetters string) *deployment {
	t.Helper()
	return deployOn(t, testkafka.Need(t), partitions, deadLetters)
}

func deployOn(t *testing.T, broker testkafka.Broker, partitions int, deadLetters string) *deployment {
	t.Helper()
	return deployAs(t, broker, testkafka.UniqueName(t), partitions, deadLetters)
}

// deploy creates a deployment for a test that calls stored.
func (v version) deploy(t *testing.T, partitions int, deadLetters string) *deployment {
	t.Helper()
	if !v.recorded {
		return deploy(t, partitions, deadLetters)
	}
	r := v.newRecording(t)
	r.startBroker(t)
	d := &deployment{t: t, broker: r, name: "orders", data: filepath.Join(r.dir, "data"), recording: r}
	require.NoError(t, os.Mkdir(d.data, 0o700))
	return d.create(partitions, deadLetters)
}

// deployFake is like deploy, but always on the embedded broker.
func (v version) deployFake(t *testing.T, partitions int, deadLetters string) *deployment {
	t.Helper()
	if v.recorded {
		return v.deploy(t, partitions, deadLetters)
	}
	return deployOn(t, testkafka.Fake(t), partitions, deadLetters)
}

// fake returns the broker of deployFake.
func (d *deployment) fake() *testkafka.FakeCluster {
	if d.recording != nil {
		return d.recording.FakeCluster
	}
	return d.broker.(*testkafka.FakeCluster)
}

func deployAs(t *testing.T, broker testkafka.Broker, name string, partitions int, deadLetters string) *deployment {
	t.Helper()
	d := &deployment{t: t, broker: broker, name: name, data: t.TempDir()}
	return d.create(partitions, deadLetters)
}

// create makes the topics and the configuration file.
func (d *deployment) create(partitions int, deadLetters string) *deployment {
	t, broker := d.t, d.broker
	t.Helper()
	d.config = filepath.Join(t.TempDir(), "scheduler.yaml")
	broker.CreateTopic(d.name, 1, nil)
	broker.CreateTopic(d.name+"-retry", 1, nil)
	for _, suffix := range []string{"-delay", "-dlq"} {
		broker.CreateTopic(d.name+suffix, partitions, map[string]string{"retention.ms": "31536000000"})
	}
	require.NoError(t, os.WriteFile(d.config, fmt.Appendf(nil, `
kafka: {brokers: [%[1]s], metadata_refresh: 1s}
group: {id: %[2]s}
sources:
  - {topics: [%[2]s-delay]}
  - {topics: [%[2]s-retry], retry: {}}
http: {token: %[3]s, pprof: true}
dead_letters:
  topics: [%[2]s-dlq]
  data_dir: %[4]s
  %[5]s
`, strings.Join(broker.Addrs(), ", "), d.name, token, d.data, deadLetters), 0o600))
	return d
}

// with returns a copy of the deployment, with the text old replaced by changed in its configuration file.
func (d *deployment) with(old, changed string) *deployment {
	d.t.Helper()
	text, err := os.ReadFile(d.config)
	require.NoError(d.t, err)
	require.Contains(d.t, string(text), old)
	other := *d
	other.config = filepath.Join(d.t.TempDir(), "scheduler.yaml")
	require.NoError(d.t, os.WriteFile(other.config, []byte(strings.Replace(string(text), old, changed, 1)), 0o600))
	return &other
}

func (d *deployment) exactlyOnce() *deployment {
	d.t.Helper()
	return d.with("\nsources:", "\ndelivery: exactly-once\nsources:")
}

// withStore returns the deployment with its dead letters in PostgreSQL, or in SQLite if the URL is empty.
func (d *deployment) withStore(postgres string) *deployment {
	d.t.Helper()
	other := d.with("\n  data_dir:", "\n  store: "+strconv.Quote(postgres)+"\n  data_dir:")
	other.postgres = postgres
	return other
}

// command returns a scheduler command with the deployment's clock.
func (d *deployment) command(v version, args ...string) *exec.Cmd {
	d.t.Helper()
	require.NotEmpty(d.t, v.binary, "a recorded release runs only in stored")
	r := d.recording
	if r == nil {
		return exec.Command(v.binary, args...)
	}
	binary, env := v.binary, os.Environ()
	if r.shift != 0 {
		var err error
		binary, err = shiftedScheduler()
		require.NoError(d.t, err)
		env = append(env, fmt.Sprint("TEST_CLOCK_SHIFT=", int64(r.shift.Seconds())))
	}
	if r.FakeCluster != nil { // It has a new port after stored.
		env = append(env, "SCHEDULER_KAFKA_BROKERS="+r.Addrs()[0])
	}
	cmd := exec.Command(binary, args...)
	cmd.Env = env
	return cmd
}

// try runs a command with the deployment's file.
func (d *deployment) try(v version, args ...string) (string, error) {
	d.t.Helper()
	return outputOf(d.command(v, append(args, "-c", d.config)...))
}

func (d *deployment) cli(v version, args ...string) string {
	d.t.Helper()
	out, err := d.try(v, args...)
	require.NoError(d.t, err)
	return out
}

// record builds a record. headers are pairs of name and value.
func (d *deployment) record(suffix string, partition int, value string, headers ...string) *kgo.Record {
	r := &kgo.Record{Topic: d.name + suffix, Partition: int32(partition), Key: []byte(value), Value: []byte(value)}
	for i := 0; i < len(headers); i += 2 {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: headers[i], Value: []byte(headers[i+1])})
	}
	return r
}

func (d *deployment) delayed(partition int, value string, delay time.Duration) *kgo.Record {
	return d.record("-delay", partition, value, "target-topic", d.name, "delay-ms", strconv.FormatInt(delay.Milliseconds(), 10))
}

// waiting builds a record that is due at once, for a target that does not exist yet or is paused.
func (d *deployment) waiting(partition int, value, target string) *kgo.Record {
	return d.record("-delay", partition, value, "target-topic", target, "delay-ms", "0")
}

// wave produces 100 records that complete out of offset order, and returns their values.
// They are due after everything delivered before, so a repeat would arrive ahead of them.
func (d *deployment) wave(name string, partitions int) []string {
	d.t.Helper()
	var records []*kgo.Record
	for i := range 100 {
		records = append(records, d.delayed(i%partitions, fmt.Sprint(name, "-", i), time.Duration(i*37%300)*time.Millisecond))
	}
	return d.produce(records...)
}

func (d *deployment) produce(records ...*kgo.Record) []string {
	d.t.Helper()
	for _, r := range records {
		if r.Timestamp.IsZero() {
			r.Timestamp = d.now()
		}
	}
	return values(testkafka.ProduceTo(d.t, d.broker, records...))
}

// emptyTarget deletes what has been delivered, to keep a recording small.
func (d *deployment) emptyTarget() {
	d.t.Helper()
	testkafka.DeleteRecords(d.t, d.broker, d.name, d.endOf(d.name))
}

// requireDelivered waits until a topic has each value once and nothing else.
func (d *deployment) requireDelivered(topic string, want []string) {
	d.t.Helper()
	got := testkafka.ReadOn(d.t, d.broker, topic, len(want), timeout, 300*time.Millisecond, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	// ElementsMatch takes quadratic time.
	surplus := map[string]int{}
	for _, value := range values(got) {
		surplus[value]++
	}
	for _, value := range want {
		surplus[value]--
	}
	var extra, lacking []string
	for value, n := range surplus {
		if n > 0 {
			extra = append(extra, value)
		} else if n < 0 {
			lacking = append(lacking, value)
		}
	}
	require.Zero(d.t, len(extra)+len(lacking), "%s has %d values too often, such as %q, and lacks %d, such as %q",
		topic, len(extra), extra[:min(10, len(extra))], len(lacking), lacking[:min(10, len(lacking))])
}

// awaitRecord reads a topic from its start, and returns the first committed record that matches.
func (d *deployment) awaitRecord(topic, what string, match func(*kgo.Record) bool) *kgo.Record {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.t.Context(), timeout)
	defer cancel()
	client := testkafka.Client(d.t, d.broker, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.PurgeTopicsFromConsuming(topic)
	for {
		for _, r := range client.PollFetches(ctx).Records() {
			if match(r) {
				return r
			}
		}
		require.NoError(d.t, ctx.Err(), "%s has no record with %s", topic, what)
	}
}

// committedRecords reads a topic with one partition to its end.
func (d *deployment) committedRecords(topic string) (records []*kgo.Record) {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.t.Context(), timeout)
	defer cancel()
	end := d.endOf(topic)
	client := testkafka.Client(d.t, d.broker, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer client.PurgeTopicsFromConsuming(topic)
	for next := int64(0); next < end; {
		for _, r := range client.PollFetches(ctx).Records() {
			next = r.Offset + 1
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
		}
		require.NoError(d.t, ctx.Err(), "%s was read to offset %d of %d", topic, next, end)
	}
	return records
}

// endOf returns the end offset of a topic's first partition.
func (d *deployment) endOf(topic string) int64 {
	d.t.Helper()
	ends, err := testkafka.Admin(d.t, d.broker).ListEndOffsets(d.t.Context(), topic)
	require.NoError(d.t, err)
	require.NoError(d.t, ends.Error())
	return ends[topic][0].Offset
}

// awaitStored waits until one of the group's own topics, such as "progress", has a record whose value matches the pattern.
func (d *deployment) awaitStored(kind, pattern string) {
	d.t.Helper()
	format := regexp.MustCompile(pattern)
	d.awaitRecord("__"+d.name+"-"+kind, pattern, func(r *kgo.Record) bool { return format.Match(r.Value) })
}

func values(records []*kgo.Record) (all []string) {
	for _, r := range records {
		all = append(all, string(r.Value))
	}
	return all
}

// server is a running scheduler.
type server struct {
	*testproc.Process
	t    *testing.T
	addr string
	jar  http.CookieJar // has the console's session after logIn
}

func (d *deployment) start(v version, command ...string) *server {
	d.t.Helper()
	if v.predicts {
		command = append(command, "--set", "progress.enabled=false")
	}
	addr := freeAddr(d.t)
	return d.serve(v, addr, append(command, "-c", d.config, "--set", "http.listen="+addr)...)
}

func (d *deployment) serve(v version, addr string, args ...string) *server {
	d.t.Helper()
	s := &server{Process: testproc.Run(d.t, d.command(v, args...)), t: d.t, addr: addr}
	require.NoError(d.t, s.AwaitReady(d.t.Context(), addr, timeout))
	return s
}

func (s *server) stop() {
	s.t.Helper()
	require.NoError(s.t, s.Stop(syscall.SIGTERM, timeout))
}

func (s *server) request(method, path, body string) (status int, answer string) {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.addr+path, strings.NewReader(body))
	require.NoError(s.t, err)
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Content-Type", "application/json")
	resp, err := (&http.Client{Jar: s.jar}).Do(req)
	require.NoError(s.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(s.t, err)
	return resp.StatusCode, string(text)
}

func (s *server) get(path string) string {
	s.t.Helper()
	status, answer := s.request(http.MethodGet, path, "")
	require.Equal(s.t, http.StatusOK, status, "GET %s: %s", path, answer)
	return answer
}

// logIn opens a session in the console.
func (s *server) logIn(token string) {
	s.t.Helper()
	var err error
	s.jar, err = cookiejar.New(nil)
	require.NoError(s.t, err)
	resp, err := (&http.Client{Jar: s.jar}).PostForm("http://"+s.addr+"/ui/login", url.Values{"token": {token}})
	require.NoError(s.t, err)
	require.NoError(s.t, resp.Body.Close())
	require.Equal(s.t, http.StatusOK, resp.StatusCode)
	require.Equal(s.t, "/ui/", resp.Request.URL.Path, "the page after the login")
}

type status struct {
	Health struct {
		Degraded []struct{ Reason, Subject string }
	}
	Partitions []struct {
		Progress   string
		Pending    int
		Position   int64
		Rebuilding bool
		NamesFrom  int64 `json:"names_from"`
	}
}

func (s *server) status() status { return decode[status](s.t, s.get("/v1/status")) }

func (s *server) degraded() (reasons []string) {
	for _, d := range s.status().Health.Degraded {
		reasons = append(reasons, d.Reason)
	}
	return reasons
}

func (s *server) pending() (n int) {
	for _, p := range s.status().Partitions {
		n += p.Pending
	}
	return n
}

// awaitShared waits until two members have divided the pending records between them.
func awaitShared(first, second *server, pending int) {
	first.t.Helper()
	await(first.t, "both members have delay partitions", true, func() bool {
		a, b := first.pending(), second.pending()
		return a > 0 && b > 0 && a+b == pending
	})
}

func (s *server) awaitIncidents(n int) {
	s.t.Helper()
	await(s.t, "dead letters in the store", n, func() int {
		_, answer := s.request(http.MethodGet, api+"/count", "") // An error until the store is open.
		return decode[struct{ Count int }](s.t, answer).Count
	})
}

// await polls on the test's goroutine, so get may fail the test.
func await[T comparable](t *testing.T, what string, want T, get func() T) {
	t.Helper()
	deadline, pause := time.After(timeout), 50*time.Millisecond
	for got := get(); got != want; got = get() {
		select {
		case <-time.After(pause):
			pause = min(2*pause, time.Second)
		case <-deadline:
			require.Equal(t, want, got, what)
		}
	}
}

func decode[T any](t *testing.T, text string) (v T) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(text), &v), text)
	return v
}

func freeAddr(t *testing.T) string {
	t.Helper()
	addr, err := port.Free()
	require.NoError(t, err)
	return addr
}
