package cases

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/targets"
)

// pauser pauses the targets of one scheduler through its CLI, API and console.
type pauser struct{ *rescheduler }

func newPauser(t *testing.T, extra ...string) pauser {
	return pauser{newRescheduler(newTestEnv(t, testkafka.Need(t)), extra...)}
}

// change pauses or resumes a target, and waits for the members.
func (p pauser) change(action, target string, flags ...string) (c targets.Change) {
	p.t.Helper()
	out := p.cli(append([]string{"targets", action, p.topic(target), "--wait", waitTimeout.String(), "-o", "json"}, flags...)...)
	require.NoError(p.t, json.Unmarshal(out, &c))
	return c
}

// fails runs a command that must exit with the given code, and returns its output.
func (p pauser) fails(code int, args ...string) string {
	p.t.Helper()
	cmd := exec.CommandContext(p.t.Context(), binary(p.t), append(args, "-c", p.file)...)
	out, _ := cmd.CombinedOutput()
	require.Equal(p.t, code, cmd.ProcessState.ExitCode(), "%s", out)
	return string(out)
}

func (p pauser) console() *webtest.Client {
	c := webtest.New(p.t, nil, web.Options{})
	c.Handler = httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: p.listen})
	require.Equal(p.t, http.StatusSeeOther, c.Do(http.MethodPost, "login", url.Values{"token": {reschedulerToken}, "name": {"test"}}).Status)
	return c
}

// due writes n records for a target that are due at once.
func (p pauser) due(target string, n int) []*kgo.Record {
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = p.later(target, 0)
	}
	return p.produce(records...)
}

type pauseStatus struct {
	Partitions []struct{ Limited map[string]int }
	Lanes      []struct {
		Target  string
		GivenUp bool `json:"given_up"`
	}
}

func (p pauser) awaitStatus(done func(pauseStatus) bool) {
	p.t.Helper()
	require.Eventually(p.t, func() bool {
		var s pauseStatus
		p.request("/status", "", &s)
		return done(s)
	}, waitTimeout, 50*time.Millisecond)
}

// awaitWaiting waits until n due records wait for a target's pause.
func (p pauser) awaitWaiting(target string, n int) {
	p.t.Helper()
	p.awaitStatus(func(s pauseStatus) bool {
		waiting := 0
		for _, part := range s.Partitions {
			waiting += part.Limited[p.topic(target)]
		}
		return waiting == n
	})
}

func TestF67PausedMissingTargetKeepsItsBacklog(t *testing.T) {
	t.Parallel()
	p := newPauser(t, "forward:\n  give_up_after: 1s")
	p.create("delay", "dlq")
	p.run(0)
	p.due("late", 1)
	p.arrived("dlq", 1, waitTimeout)

	p.change("pause", "late")
	p.due("late", 20)
	p.awaitWaiting("late", 20)
	p.awaitStatus(func(s pauseStatus) bool {
		for _, l := range s.Lanes {
			if l.Target == p.topic("late") {
				return !l.GivenUp
			}
		}
		return false
	})
	p.create("late")
	p.change("resume", "late")
	p.arrived("late", 20, waitTimeout)
	p.requireCount("dlq", 1)
}

// The member may be at any point of its start when the pause creates the state topic.
func TestPauseAppliesToSchedulerThatIsStarting(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "dlq", "orders", "other")
	p := w.startUnready()
	w.cli("targets", "pause", w.topic("orders"), "--wait", waitTimeout.String())
	w.produce(w.later("orders", 0), w.later("other", 1))
	w.arrived("other", 1, waitTimeout)
	p.stop()
	w.requireCount("orders", 0)
}

func TestF69PauseCoversRedeliveryTopicsOnlyWithFlag(t *testing.T) {
	t.Parallel()
	const billing, later = "orders-billing-redelivery", "orders-later-redelivery"
	p := newPauser(t)
	p.create("delay", "retry", "dlq", "orders", billing)
	retry := func(group string) {
		p.produce(p.record("retry", "", text("original-topic", p.topic("orders")), text("target-group", group), text("retry-count", "1"), text("delay-ms", "0")))
	}
	p.run(0)
	require.Contains(t, p.fails(2, "targets", "pause", p.topic("dlq")), "is a dead-letter topic")
	require.Contains(t, p.change("pause", "orders").Warnings[0], p.topic(billing))
	retry("billing")
	p.arrived(billing, 1, waitTimeout)

	require.True(t, p.change("pause", "orders", "--redelivery").Redelivery[0].Paused)
	p.create(later)
	retry("billing")
	retry("later")
	p.awaitWaiting(billing, 1)
	p.awaitWaiting(later, 1)

	var resumed targets.Change
	p.request("/targets/"+p.topic("orders")+"/resume", `{"by": "test", "wait": "2m"}`, &resumed)
	require.Contains(t, resumed.Warnings[0], "stay paused for "+p.topic(billing)+", "+p.topic(later))
	p.requireCount(billing, 1)
	p.requireCount(later, 0)

	c := p.console()
	page := c.Submit(c.Get("targets-resume?target="+p.topic("orders")), "targets-resume", url.Values{"redelivery": {"1"}})
	require.Contains(t, page.Text(), "This includes "+p.topic(billing))
	p.arrived(billing, 2, waitTimeout)
	p.arrived(later, 1, waitTimeout)
}

func TestF68ReplayObeysTargetsRateLimitAndPause(t *testing.T) {
	t.Parallel()
	const rate, letters, backlog = 10, 5000, 3000 // Neither is used up during the test.
	w := newTestEnv(t, testkafka.Need(t))
	p := pauser{newRescheduler(w, fmt.Sprintf("targets: {limits: [{topics: [%s], rate: %d}]}\ndead_letters: {enabled: true, topics: [%s], data_dir: %q}",
		w.topic("sms"), rate, w.topic("sms-dlq"), t.TempDir()))}
	p.create("delay", "dlq", "sms", "sms-dlq")
	p.writeDeadLetters("sms", letters)
	require.Contains(t, p.fails(1, "dlq", "replay", p.topic("sms-dlq"), "--scan", "--again", "--yes"), "cannot share with the schedulers")
	p.change("pause", "sms", "--reason", "provider down") // This also creates the state topic.
	p.run(0)
	p.due("sms", backlog)
	require.Eventually(t, func() bool {
		out, _ := exec.CommandContext(t.Context(), binary(t), "dlq", "replay", p.topic("sms-dlq"), "--dry-run", "-o", "json", "-c", p.file).Output()
		var plan deadletter.Plan
		return json.Unmarshal(out, &plan) == nil && plan.Total == letters
	}, waitTimeout, 500*time.Millisecond)

	paused := p.topic("sms") + " is paused since"
	require.Regexp(t, paused+`.*provider down`, p.fails(1, "dlq", "replay", p.topic("sms-dlq"), "--yes"))
	require.Contains(t, p.fails(1, "dlq", "replay", p.topic("sms-dlq"), "--scan", "--dry-run"), paused)
	var plan deadletter.Plan
	p.request("/dead-letters/plan", fmt.Sprintf(`{"by": "test", "filter": {"topics": [%q]}}`, p.topic("sms-dlq")), &plan)
	require.Contains(t, plan.Problems[0], paused)
	require.Equal(t, []string{p.topic("sms") + " is limited to 10/s (targets.limits), so the replay waits to stay within that"}, plan.Warnings)
	c := p.console()
	preview := func(says string) (page webtest.Response) {
		require.Eventually(t, func() bool { // The page has a short timeout of its own.
			page = c.Get("dead-letters-replay?topic=" + p.topic("sms-dlq"))
			return page.Status == http.StatusOK
		}, waitTimeout, 100*time.Millisecond)
		require.Contains(t, page.Text(), says)
		return page
	}
	preview(paused)
	p.requireCount("sms", 0)

	began := time.Now()
	p.change("resume", "sms")
	progress := c.Submit(preview("is limited to 10/s"), "dead-letters-replay", nil)
	_, id, started := strings.Cut(progress.URL, "id=")
	require.True(t, started, progress.Text())
	id, _, _ = strings.Cut(id, "&")
	var replay deadletter.Replay
	await := func(done func() bool) {
		require.Eventually(t, func() bool {
			p.request("/dead-letters/replays/"+id, "", &replay)
			return done()
		}, waitTimeout, 100*time.Millisecond)
	}
	await(func() bool { return replay.Sent >= 3*rate })
	require.Contains(t, replay.Warnings, plan.Warnings[0])

	p.change("pause", "sms")
	await(func() bool { return replay.State == deadletter.ReplayStopped })
	require.Contains(t, replay.Why, paused)
	sent := replay.Sent
	require.Contains(t, p.fails(1, "dlq", "replay", "--resume", id, "--yes"), "stopped: "+paused)
	await(func() bool { return replay.State == deadletter.ReplayStopped })
	require.Equal(t, sent, replay.Sent)

	// The replay and the scheduler together stayed within the limit. Each alone would have used all of it.
	arrived := testkafka.ReadOn(t, p.broker, p.topic("sms"), int(sent), waitTimeout, time.Second, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	require.True(t, slices.ContainsFunc(arrived, func(r *kgo.Record) bool { return header(r, "delay-id") != "" }))
	require.LessOrEqual(t, float64(len(arrived)), rate*(arrived[len(arrived)-1].Timestamp.Sub(began).Seconds()+1))
}
