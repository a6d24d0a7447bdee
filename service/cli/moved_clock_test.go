package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testproc"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/schedules/manage"
	"delay-scheduler/service/verdict"
)

const (
	movedBy    = 30 * 24 * time.Hour
	movedNote  = "note: using the test clock, which is 30 d ahead\n"
	movedToken = "the-token-of-the-moved-clock"
)

// movedDev is "scheduler dev --test-clock". It and every command run in a process of their own, because a process has one clock.
type movedDev struct {
	t       *testing.T
	binary  string
	config  string
	url     string
	browser *http.Client
	began   time.Time
}

func startMovedDev(t *testing.T) *movedDev {
	data := t.TempDir()
	d := &movedDev{t: t, binary: testproc.Scheduler(t), config: filepath.Join(data, "dev-config.yaml"), began: time.Now()}
	p := testproc.Run(t, exec.Command(d.binary, "dev", "--test-clock", "-o", "json", "--data", data,
		"--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--set", "http.token="+movedToken))
	require.NoError(t, p.Await(t.Context(), "the addresses", func() bool {
		for line := range strings.Lines(p.Output()) {
			var ready struct {
				HTTP string `json:"http"`
			}
			if json.Unmarshal([]byte(line), &ready) == nil && ready.HTTP != "" {
				d.url = ready.HTTP
			}
		}
		return d.url != ""
	}))
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	d.browser = &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}
	d.body(d.browser.PostForm(d.url+"/ui/login", url.Values{"token": {movedToken}}))
	return d
}

func (d *movedDev) command(line string) *exec.Cmd {
	cmd := exec.CommandContext(d.t.Context(), d.binary, append(strings.Fields(line), "-c", d.config)...)
	cmd.Env = append(cmd.Environ(), "SCHEDULER_HTTP_TOKEN="+movedToken)
	return cmd
}

func (d *movedDev) try(line string) testcli.Result {
	d.t.Helper()
	var stdout, stderr strings.Builder
	cmd := d.command(line)
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	err := cmd.Run()
	require.NotNil(d.t, cmd.ProcessState, "%v", err)
	return testcli.Result{Code: cmd.ProcessState.ExitCode(), Stdout: stdout.String(), Stderr: stderr.String()}
}

// run requires that a command succeeds after the step, with one note about the clock and no warning.
func (d *movedDev) run(line string) testcli.Result {
	d.t.Helper()
	r := testcli.RequireOK(d.t, d.try(line))
	require.Equal(d.t, 1, strings.Count(r.Stderr, movedNote), "%s: %s", line, r.Stderr)
	require.NotContains(d.t, r.Stdout+r.Stderr, "warning:", line)
	return r
}

func (d *movedDev) body(resp *http.Response, err error) string {
	d.t.Helper()
	require.NoError(d.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(d.t, err)
	require.Equal(d.t, http.StatusOK, resp.StatusCode, "%s", text)
	return string(text)
}

func (d *movedDev) page(path string) string {
	d.t.Helper()
	req, err := http.NewRequestWithContext(d.t.Context(), http.MethodGet, d.url+"/ui/"+path, http.NoBody)
	require.NoError(d.t, err)
	req.Header.Set("HX-Request", "true") // Include the regions that the browser loads after the page.
	return d.body(d.browser.Do(req))
}

// requireIn requires that at was the given duration ahead of the moved clock at some moment of the test.
func (d *movedDev) requireIn(in time.Duration, at time.Time) {
	d.t.Helper()
	require.WithinRange(d.t, at.Add(-movedBy-in), d.began, time.Now().Add(time.Second))
}

func TestCommandsAndConsoleUseTheMovedClock(t *testing.T) {
	t.Parallel()
	d := startMovedDev(t)
	const send = "send --topic orders-delay --target orders "
	testcli.RequireOK(t, d.try(send+"--header delay-ms=soon --force old"))
	testcli.RequireOK(t, d.try("schedules set old --target orders --every 7d -y"))
	waiting := testproc.Run(t, d.command(send+"--delay 1h --key waiting --wait x"))
	require.NoError(t, waiting.Await(t.Context(), "its record", func() bool {
		return strings.Contains(d.try("pending list --key waiting -o csv").Stdout, "orders-delay")
	}))

	testcli.RequireOK(t, d.try("dev advance 25d"))
	testcli.RequireOK(t, d.try(send+"--delay 5d5h30m --key far x"))
	testcli.RequireOK(t, d.try("dev advance 5d"))

	require.Eventually(t, func() bool { return !waiting.Running() }, testTimeout, 10*time.Millisecond)
	require.NoError(t, waiting.Wait())
	require.Contains(t, waiting.Output(), "note: using the test clock")
	require.Regexp(t, `\d ?m?s +orders/`, waiting.Output(), "the step is no lateness")
	d.checkPending(send)
	d.checkSchedules()
	d.checkDeadLetters(send)
	d.checkHealth()
	d.checkConsole()
	for _, line := range []string{"run", "dlq run", "bench"} {
		r := d.try(line)
		require.Equal(t, command.ExitUsage, r.Code, line)
		require.Contains(t, r.Stderr, "runs only on the machine's clock")
	}
}

func (d *movedDev) checkPending(send string) {
	t := d.t
	sent := testcli.Parse[admin.SendResult](t, d.run(send+"--delay 2h30m --key new -o json x"))
	d.requireIn(150*time.Minute, sent.Records[0].Due)
	explained := testcli.Parse[admin.Explanation](t, d.run("explain --topic orders-delay --header target-topic=orders --header delay-ms=60000 -o json"))
	d.requireIn(time.Minute, *explained.Due)

	listed := d.run("pending list --due-from 1h --due-before 6h").Stdout
	require.Contains(t, listed, "in 2h")
	require.Contains(t, listed, "in 5h")
	require.Contains(t, d.run("pending show --key far").Stdout, "in 5h")
	d.run("pending reschedule --key new --at 8h30m --yes")
	require.Contains(t, d.run("pending show --key new").Stdout, "in 8h")
	d.run("pending cancel --key new --yes")
	require.NotContains(t, d.run("pending list").Stdout, "in 8h")
}

func (d *movedDev) checkSchedules() {
	t := d.t
	start := time.Now().Add(movedBy + 210*time.Minute)
	d.run("schedules set new --target orders --every 1d -y --start " + start.Format(time.RFC3339))
	listed := testcli.Parse[manage.Listing](t, d.run("schedules list -o json"))
	require.Empty(t, listed.Warnings)
	require.WithinDuration(t, start, listed.Schedules[0].NextRuns[0], time.Second)
	old := listed.Schedules[1]
	require.WithinRange(t, old.NextRuns[0], d.began.Add(movedBy), time.Now().Add(movedBy+7*24*time.Hour))
	require.Equal(t, 7*24*time.Hour, old.NextRuns[0].Sub(old.LastRun))
	require.Contains(t, d.run("schedules show old").Stdout, old.NextRuns[0].UTC().Format(time.DateOnly))
}

func (d *movedDev) checkDeadLetters(send string) {
	t := d.t
	testcli.RequireOK(t, d.try(send+"--header delay-ms=soon --force new"))
	d.run("dev advance 0s")
	for _, from := range []string{"", "--scan", "--server " + d.url} {
		recent := testcli.Parse[deadletter.Listing](t, d.run("dlq list --since 1h -o json "+from))
		require.Len(t, recent.Incidents, 1, from)
		d.requireIn(0, recent.Incidents[0].Died)
	}
	require.Contains(t, d.run("dlq list --until 29d").Stdout, "30d ago")
	groups := testcli.Parse[[]deadletter.Group](t, d.run("dlq groups -o json"))
	require.EqualValues(t, 2, groups[0].Open)
	d.requireIn(-movedBy, groups[0].First)
	replay := testcli.Parse[deadletter.Replay](t, d.run("dlq replay orders-dlq --since 1h --yes -o json"))
	require.EqualValues(t, 1, replay.Sent)
	d.requireIn(0, replay.Began)
}

func (d *movedDev) checkHealth() {
	t := d.t
	status := testcli.Parse[verdict.Document](t, d.run("status -o json"))
	require.Equal(t, verdict.OK.Name(), status.Verdict)
	d.requireIn(0, status.Time)
	d.run("health --strict")
	require.Contains(t, d.run("check").Stdout, "0 fail")
}

func (d *movedDev) checkConsole() {
	for path, want := range map[string]string{
		"":                     "Offsets as of",
		"pending":              "in 5 h",
		"schedules":            "in 3 h",
		"targets":              "orders",
		"cluster":              "Cluster",
		"dead-letters-records": "orders-dlq",
	} {
		var page string
		require.Eventually(d.t, func() bool {
			page = d.page(path)
			return strings.Contains(page, want)
		}, testTimeout, 50*time.Millisecond, path)
		require.Contains(d.t, page, "The test clock is 30 d ahead", path)
		require.Contains(d.t, page, "Log out", "the session has outlived the step")
		require.NotContains(d.t, page, "30 d ago", path)
		require.NotContains(d.t, page, "in 30 d", path)
	}
}
