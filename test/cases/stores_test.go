package cases

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/deadletter"
)

func TestReplayPreviewedOnAnotherDLQDatabaseIsRefused(t *testing.T) {
	t.Parallel()
	const letters, token = 40, "the-token-of-the-test-of-separate-stores"
	w := newTestEnv(t, testkafka.Need(t))
	w.create("orders", "delay")
	w.createWith("orders-dlq", 4, nil)
	records := make([]*kgo.Record, letters)
	for i := range records {
		records[i] = w.record("orders-dlq", "", text("original-topic", w.topic("orders")))
		records[i].Partition = int32(i * i % 7 % 4)
	}
	testkafka.ProduceTo(t, w.broker, records...)

	// Each process has its own directory, and so its own store.
	command := func(listen string, args ...string) *exec.Cmd {
		dir := t.TempDir()
		config := w.config(listen, []string{"dead_letters: {enabled: true, topics: [" + w.topic("orders-dlq") + "]}"})
		require.NoError(t, os.WriteFile(filepath.Join(dir, "scheduler.yaml"), []byte(config), 0o600))
		cmd := exec.Command(binary(t), append(args, "-c", "scheduler.yaml")...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "SCHEDULER_HTTP_TOKEN="+token)
		return cmd
	}
	start := func(args ...string) (*process, http.Handler) {
		listen := freeAddress(t)
		p := w.launch(command(listen, args...))
		p.listen = listen
		return p, httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: listen})
	}
	member, toMember := start("run")
	service, toService := start("dlq", "run")
	eventually := func(what string, holds func() bool) {
		t.Helper()
		require.Eventually(t, holds, waitTimeout, 100*time.Millisecond, what)
	}
	for _, p := range []*process{member, service} {
		eventually("the warning", func() bool { return strings.Contains(p.Output(), "separate_stores") })
	}

	browser := webtest.New(t, nil, web.Options{})
	browser.Handler = toMember
	require.Equal(t, http.StatusSeeOther, browser.Do(http.MethodPost, "login", url.Values{"token": {token}, "name": {"test"}}).Status)
	var preview webtest.Response
	for _, browser.Handler = range []http.Handler{toMember, toService} {
		eventually("the preview", func() bool {
			preview = browser.Get("dead-letters-replay?topic=" + w.topic("orders-dlq"))
			return strings.Contains(preview.Text(), "Replay 40 dead letters?")
		})
	}
	browser.Handler = toMember
	refused := browser.Submit(preview, "dead-letters-replay", nil)
	require.Equal(t, http.StatusConflict, refused.Status)
	require.Contains(t, refused.Text(), "another incident store")

	balancer := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/plan") {
			toService.ServeHTTP(rw, r)
			return
		}
		toMember.ServeHTTP(rw, r)
	}))
	defer balancer.Close()
	replay := func(server string, flags ...string) (string, error) {
		args := append([]string{"dlq", "replay", w.topic("orders-dlq"), "--yes", "--set", "dead_letters.server=" + server}, flags...)
		out, err := command(freeAddress(t), args...).CombinedOutput()
		return string(out), err
	}
	out, err := replay(balancer.URL)
	require.Error(t, err)
	require.Contains(t, out, "another incident store")
	out, err = replay(balancer.URL, "--precheck", "true")
	require.Error(t, err)
	require.Contains(t, out, "--precheck runs locally, but dead_letters.server is")
	out, err = replay(balancer.URL, "--scan", "--dry-run")
	require.NoError(t, err, "--scan needs no server: %s", out)

	out, err = replay("http://"+service.listen, "-o", "json")
	require.NoError(t, err, out)
	require.Contains(t, out, string(deadletter.ReplayDone))
	w.arrived("orders", letters, waitTimeout)

	service.stop()
	eventually("the end of the warning", func() bool {
		for line := range strings.Lines(member.Output()) {
			if strings.Contains(line, "no longer degraded") && strings.Contains(line, "separate_stores") {
				return true
			}
		}
		return false
	})
}
