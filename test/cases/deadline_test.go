package cases

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// expiryCLI returns a function that runs a command with a scheduler's configuration, and gives its output and exit code.
func (w *testEnv) expiryCLI(extra ...string) func(args ...string) (string, int) {
	w.t.Helper()
	file := filepath.Join(w.t.TempDir(), "cli.yaml")
	require.NoError(w.t, os.WriteFile(file, []byte(w.config(freeAddress(w.t), extra)), 0o600))
	return func(args ...string) (string, int) {
		cmd := exec.Command(binary(w.t), append(args, "-c", file)...)
		out, _ := cmd.CombinedOutput()
		return string(out), cmd.ProcessState.ExitCode()
	}
}

func (p *process) requireBodyContains(path, want string) {
	p.w.t.Helper()
	var body []byte
	require.Eventually(p.w.t, func() bool {
		req, _ := http.NewRequestWithContext(p.w.t.Context(), http.MethodGet, "http://"+p.listen+path, nil)
		req.Header.Set("HX-Request", "true") // The console loads records only for such a request.
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		body, _ = io.ReadAll(resp.Body)
		return strings.Contains(string(body), want)
	}, waitTimeout, 200*time.Millisecond, "%s has no %q: %s", path, want, lazy(func() any { return string(body) }))
}

// inherit returns a delivered record with all its headers and some more, for another topic.
func (w *testEnv) inherit(to string, delivered *kgo.Record, more ...kgo.RecordHeader) *kgo.Record {
	return &kgo.Record{Topic: w.topic(to), Key: delivered.Key, Value: delivered.Value, Headers: slices.Concat(delivered.Headers, more)}
}

func TestF71InheritedDeadlineHeaderExpiresOnlyRetries(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "retry", "a", "a-billing-redelivery", "b", "dlq")
	sources := fmt.Sprintf("sources: [{topics: [%s]}, {topics: [%s], retry: {steps: [1ms, 2h]}}]", w.topic("delay"), w.topic("retry"))
	run, p := w.expiryCLI(sources), w.start(sources)
	deadline := time.Now().Add(time.Hour)
	w.produce(w.order("123456", 0, text("delay-expires-at", millis(deadline))))
	code := w.arrived("a", 1, waitTimeout)[0]
	require.Equal(t, millis(deadline), header(code, "delay-deadline"))

	w.produce(w.inherit("retry", code, text("original-topic", w.topic("a")), text("target-group", "billing")))
	retried := w.arrived("a-billing-redelivery", 1, waitTimeout)[0]
	require.Equal(t, millis(deadline), header(retried, "delay-deadline"))
	w.produce(
		w.inherit("delay", code, text("target-topic", w.topic("a")), text("delay-ms", "7200000")),
		w.inherit("retry", code, text("kafka_dlt-original-topic", w.topic("b")), text("retry-count", "2")),
		w.inherit("retry", retried), // its second step ends after the deadline
	)

	dead := w.arrived("dlq", 1, waitTimeout)[0]
	require.Equal(t, "EXPIRED", header(dead, "dlq-reason"))
	require.Regexp(t, deadline.UTC().Format("2006-01-02T15:04:05.000Z")+`, because it is not due until \S+; read at \S+/0/2$`, header(dead, "dlq-detail"))
	p.awaitPending(2, waitTimeout)
	out, exit := run("explain", w.topic("retry")+"/0/2")
	require.Equal(t, 1, exit, out)
	require.Contains(t, out, "from the header delay-deadline")
	require.Contains(t, out, "as soon as it is read")
	out, exit = run("explain", w.topic("retry")+"/0/1")
	require.Zero(t, exit, out)
	require.Contains(t, out, "delay-deadline is ignored")

	w.produce(w.inherit("retry", code, text("original-topic", w.topic("a")), text("delay-ms", "1800000")))
	at := w.topic("retry") + "/0/3"
	out, _ = run("pending", "show", at)
	require.Regexp(t, `expires +\d{4}-`, out)
	p.requireBodyContains("/v1/pending/"+at, `"expires"`)
	p.requireBodyContains("/ui/pending-record?at="+at, "<dt>Expires</dt>")
	require.Len(t, w.all("dlq"), 1)
}

func TestF71CommandsWarnIfRecordExpiresBeforeItIsDue(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a")
	run := w.expiryCLI()
	inAnHour := text("delay-expires-at", millis(time.Now().Add(time.Hour)))
	out, exit := run("send", "--topic", w.topic("delay"), "--target", w.topic("a"), "--delay", "2h", "--header", inAnHour.Key+"="+string(inAnHour.Value), "x")
	require.Equal(t, 2, exit, out)
	require.Contains(t, out, "because it is not due until")
	w.produce(
		w.order("too late", 7_200_000, inAnHour), w.order("in time", 1_800_000, inAnHour, text("delay-name", "in time")),
		w.order("cancelled", 7_200_000, inAnHour, text("delay-name", "n")), w.cancelOf("n"),
	)

	// The record waits for its dead-letter topic, and is shown as expired meanwhile.
	p := w.start()
	p.awaitPending(2, waitTimeout)
	out, _ = run("pending", "list")
	require.Regexp(t, `/0/0 .*pending, expired`, out)
	require.NotRegexp(t, `/0/1 .*expired`, out)
	at := w.topic("delay") + "/0/0"
	out, _ = run("pending", "show", at)
	require.Contains(t, out, "pending, expired")
	p.requireBodyContains("/v1/pending/"+at, `"expired"`)
	p.requireBodyContains("/ui/pending-record?at="+at, ">expired<")
	p.requireBodyContains("/ui/pending?search=1", ">expired<")
	out, _ = run("pending", "reschedule", "--name", "in time", "--delay", "2h", "--dry-run")
	require.Contains(t, out, "1 of the 1 matches would be due after their deadline")

	w.create("dlq")
	w.awaitCommitSum(1)
	p.awaitPending(1, waitTimeout)
	w.requireDead("EXPIRED", map[string]string{"too late": "because it is not due until"})
}
