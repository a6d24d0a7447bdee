package cases

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/pending"
)

// rescheduler changes the pending records of one scheduler through its CLI, API and console.
type rescheduler struct {
	*testEnv
	file, listen string
	p            *process
}

func newRescheduler(w *testEnv, extra ...string) *rescheduler {
	dir := w.t.TempDir()
	r, token := &rescheduler{testEnv: w, file: filepath.Join(dir, "scheduler.yaml"), listen: freeAddress(w.t)}, filepath.Join(dir, "token")
	require.NoError(w.t, os.WriteFile(token, []byte(reschedulerToken), 0o600))
	config := strings.Replace(w.config(r.listen, append(extra, "progress:\n  enabled: true")), "http:\n", fmt.Sprintf("http:\n  token_file: %q\n", token), 1)
	require.NoError(w.t, os.WriteFile(r.file, []byte(config), 0o600))
	return r
}

const reschedulerToken = "the-token-of-the-reschedule-tests"

// run starts the scheduler, and waits until it has joined its group and n records are pending.
func (r *rescheduler) run(n int) {
	r.t.Helper()
	r.p = r.launch(exec.Command(binary(r.t), "run", "-c", r.file))
	r.p.listen = r.listen
	r.p.ready()
	require.Eventually(r.t, func() bool {
		var l pending.Listing
		r.request("/pending", "", &l)
		return l.Basis.Members > 0 && len(l.Records) == n
	}, waitTimeout, 100*time.Millisecond)
}

// cli runs a command that must succeed, and returns its standard output.
func (r *rescheduler) cli(args ...string) []byte {
	r.t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(r.t.Context(), binary(r.t), append(args, "-c", r.file)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(r.t, err, "%s\n%s", out, &stderr)
	return out
}

// request calls the API, and decodes an answer that must have the status 200. A non-empty body is posted.
func (r *rescheduler) request(path, body string, into any) {
	r.t.Helper()
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(r.t.Context(), method, "http://"+r.listen+"/v1"+path, strings.NewReader(body))
	require.NoError(r.t, err)
	req.Header.Set("Authorization", "Bearer "+reschedulerToken)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	require.NoError(r.t, err)
	defer resp.Body.Close()
	require.Equal(r.t, http.StatusOK, resp.StatusCode)
	require.NoError(r.t, json.NewDecoder(resp.Body).Decode(into))
}

// post makes a change through the API, which must be complete. It returns the preview's records.
func (r *rescheduler) post(action, fields string) []pending.Record {
	r.t.Helper()
	var report struct {
		Complete bool
		Sample   []pending.Record
		Results  []pending.Result
	}
	r.request("/pending/"+action, `{"by": "test", "timeout": "2m", `+fields+`}`, &report)
	require.True(r.t, report.Complete, "%+v", report.Results)
	return report.Sample
}

// confirm previews a change in the console, confirms it, and waits until the result page says done.
func (r *rescheduler) confirm(query, done string) {
	r.t.Helper()
	c := webtest.New(r.t, nil, web.Options{})
	c.Handler = httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: r.listen})
	require.Equal(r.t, http.StatusSeeOther, c.Do(http.MethodPost, "login", url.Values{"token": {reschedulerToken}, "name": {"test"}}).Status)
	page := c.Submit(c.Partial("pending-change?"+query), "pending-change", nil)
	for deadline := time.Now().Add(waitTimeout); !strings.Contains(page.Text(), "records: result") && time.Now().Before(deadline); {
		<-time.After(50 * time.Millisecond) // A slow change shows its progress first.
		page = c.Get(page.URL)
	}
	require.Contains(r.t, page.Text(), done)
}

func (r *rescheduler) list() []pending.Record {
	r.t.Helper()
	var l pending.Listing
	r.request("/pending", "", &l)
	return l.Records
}

func TestF72ReleasedRetriesArriveInOrderOfPendingList(t *testing.T) {
	t.Parallel()
	const n = 12
	w := newTestEnv(t, testkafka.Need(t))
	w.create("retry", "orders", "dlq")
	records := make([]*kgo.Record, n)
	for i := range records {
		// The due times are not in offset order. Each is a minute from the next.
		records[i] = w.record("retry", "orders", text("retry-count", "2"), text("delay-ms", strconv.Itoa(3_600_000+i*5%n*60_000)))
		records[i].Key = []byte("order")
	}
	w.produce(records...)
	r := newRescheduler(w, fmt.Sprintf("delivery: exactly-once\nsources:\n  - topics: [%s]\n    retry: {steps: [1h, 1h, 1h]}", w.topic("retry")))
	r.run(n)
	want := r.list()
	require.Len(t, want, n)

	r.cli("pending", "release", "--source", w.topic("retry"), "--limit", "4", "--timeout", "2m", "--yes")
	r.awaitListed(n - 4)
	require.Equal(t, want[4:8], r.post("release", `"all": true, "limit": 4`))
	r.awaitListed(n - 8)
	r.confirm("action=release&matching=1&limit=3", "3 records were released")
	r.awaitListed(1)
	r.p.stop()

	for i, got := range w.exactly("orders", n-1, waitTimeout, 200*time.Millisecond) {
		require.Equal(t, []string{want[i].DelayID, "2"}, []string{header(got, "delay-id"), header(got, "retry-attempt")}, "record %d", i)
	}
}

// awaitListed waits until the commit leaves n records pending.
func (r *rescheduler) awaitListed(n int) {
	r.t.Helper()
	require.Eventually(r.t, func() bool { return len(r.list()) == n }, waitTimeout, 100*time.Millisecond)
}

func TestF73PausedOrNearlyDueRecordsCanBeRescheduled(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "orders", "mails", "dlq")
	keyed := func(key string, r *kgo.Record, headers ...kgo.RecordHeader) *kgo.Record {
		r.Key, r.Headers = []byte(key), append(r.Headers, headers...)
		return r
	}
	// With this skew, a record that is due in an hour counts as nearly due.
	r := newRescheduler(w, "clock:\n  max_skew: 2h")
	r.cli("targets", "pause", w.topic("orders"))
	w.produce(
		keyed("named", w.later("orders", 0), text("delay-name", "a")), keyed("unnamed", w.later("orders", 0)),
		keyed("near", w.later("mails", 3_600_000), text("delay-name", "b")), keyed("sentinel", w.later("orders", 0)))
	r.run(4)
	ids := map[string]string{}
	for _, record := range r.list() {
		ids[*record.Key] = record.DelayID
	}
	due := time.Now().Add(48 * time.Hour).Truncate(time.Second).UTC()
	at := due.Format(time.RFC3339)

	r.cli("pending", "reschedule", "--name", "a", "--at", at, "--timeout", "2m", "--yes")
	r.post("reschedule", fmt.Sprintf(`"filter": {"name": "b"}, "due": %q`, at))
	r.confirm("action=reschedule&matching=1&key=unnamed&due="+url.QueryEscape(at), "1 record was rescheduled")
	r.p.kill()
	r.run(4)
	r.cli("targets", "resume", w.topic("orders"))

	// The sentinel was due last, so any record that had kept its time would arrive before it.
	require.Equal(t, "sentinel", string(w.arrived("orders", 1, waitTimeout)[0].Key))
	r.awaitListed(3)
	for _, record := range r.list() {
		require.Equal(t, []any{ids[*record.Key], true}, []any{record.DelayID, due.Equal(record.Due)}, *record.Key)
	}
	var shown pending.Detail
	require.NoError(t, json.Unmarshal(r.cli("pending", "show", w.topic("delay")+"/0/1", "-o", "json"), &shown))
	require.Equal(t, []any{pending.StatePending, true}, []any{shown.State, due.Equal(shown.Due)})

	r.post("release", `"filter": {"key": "unnamed"}`)
	require.Equal(t, ids["unnamed"], header(w.arrived("orders", 2, waitTimeout)[1], "delay-id"))
}
