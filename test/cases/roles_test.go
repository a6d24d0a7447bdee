package cases

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
)

// loginProxy stands in for oauth2-proxy in front of a round-robin balancer. A user without a name gets no headers.
func loginProxy(user, groups string, members ...*process) http.Handler {
	var turn atomic.Int64
	return &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: members[int(turn.Add(1))%len(members)].listen})
		r.SetXForwarded()
		r.Out.Host = r.In.Host
		if user != "" {
			r.Out.Header.Set("X-Forwarded-User", user)
			r.Out.Header.Set("X-Forwarded-Groups", groups)
		}
	}}
}

// callThrough sends an API request to a proxy, and returns the status and the body as one text. A non-empty body is
// posted. The headers are pairs of name and value.
func callThrough(proxy http.Handler, path, body string, headers ...string) string {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "http://scheduler.example"+path, nil)
	if body != "" {
		r.Method, r.Body, r.ContentLength = http.MethodPost, io.NopCloser(strings.NewReader(body)), int64(len(body))
		r.Header.Set("Content-Type", "application/json")
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	proxy.ServeHTTP(w, r)
	return fmt.Sprintf("status=%d retry=%s %s", w.Code, w.Header().Get("Retry-After"), w.Body)
}

func TestRolesAreEnforcedBehindAuthProxy(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "dlq", "orders")
	w.produce(w.record("dlq", "", text("original-topic", w.topic("orders"))))
	const roles = "console: {hosts: [scheduler.example]}\naccess: {proxies: [127.0.0.1], operators: {groups: [on-call]}, viewers: {users: [vic]}}"
	member := w.startUnready(roles) // It has no token.
	dir := t.TempDir()
	file, tokenFile, listen := filepath.Join(dir, "dlq.yaml"), filepath.Join(dir, "token"), freeAddress(t)
	require.NoError(t, os.WriteFile(tokenFile, []byte("first\n"), 0o600))
	require.NoError(t, os.WriteFile(file, []byte(w.config(listen, []string{roles, fmt.Sprintf("dead_letters: {topics: [%s], data_dir: %q}", w.topic("dlq"), dir)})), 0o600))
	dlq := w.launch(exec.Command(binary(t), "dlq", "run", "-c", file, "--set", "http.read_token_file="+tokenFile))
	dlq.listen = listen
	member.ready()
	dlq.ready()
	operator, viewer, anonymous := loginProxy("ann", "dev,on-call", member, dlq), loginProxy("vic", "dev", member, dlq), loginProxy("", "", dlq)
	browser := func(proxy http.Handler) *webtest.Client {
		c := webtest.New(t, nil, web.Options{})
		c.Handler, c.Header = proxy, http.Header{"Host": {"scheduler.example"}, "Origin": {"http://scheduler.example"}}
		return c
	}

	pause := "/v1/targets/" + w.topic("orders") + "/pause"
	for range 2 {
		require.Contains(t, callThrough(viewer, "/v1/status", ""), "status=200")
	}
	require.Regexp(t, `(?s)status=403.*"read_only"`, callThrough(viewer, pause, `{"by": "ann"}`))
	require.Regexp(t, `(?s)status=403.*"cross_origin"`, callThrough(operator, pause, `{"by": "ann"}`, "Sec-Fetch-Site", "cross-site"))
	require.Regexp(t, `(?s)status=403.*"no_role"`, callThrough(loginProxy("eve", "dev", member), "/v1/targets", ""))
	require.Contains(t, browser(loginProxy("eve", "dev", member)).Get("").Text(), `the user "eve" with the groups "dev" has no role`)
	require.Contains(t, browser(loginProxy("", "", member)).Get("").Text(), "Open the console through its proxy")
	require.Equal(t, http.StatusUnauthorized, member.get("/v1/pending", nil))

	// One process renders the form, and the other gets it.
	ann := browser(operator)
	form := ann.Get(web.Link("targets-pause", "target", w.topic("orders")))
	require.Equal(t, http.StatusForbidden, browser(viewer).Submit(form, "targets-pause", nil).Status)
	ann.Submit(form, "targets-pause", nil)
	require.Eventually(t, func() bool {
		return strings.Contains(callThrough(viewer, "/v1/targets", ""), `"by": "ann (verified)"`)
	}, waitTimeout, 100*time.Millisecond)

	cli := func(token string, args ...string) string {
		cmd := exec.CommandContext(t.Context(), binary(t), append(args, "-c", file, "--server", "http://"+listen)...)
		cmd.Env = append(os.Environ(), "SCHEDULER_HTTP_TOKEN="+token)
		out, _ := cmd.CombinedOutput()
		return string(out)
	}
	require.Eventually(t, func() bool {
		return strings.Contains(callThrough(anonymous, "/v1/dead-letters/count", "", "Authorization", "Bearer first"), `"count": 1`)
	}, waitTimeout, 100*time.Millisecond)
	position := w.topic("dlq") + "/0/0"
	require.Contains(t, cli("first", "dlq", "discard", position, "--note", "test", "--yes"), "a viewer may only read")
	change := fmt.Sprintf(`{"action": "discard", "filter": {"positions": [%q]}, "by": "bob", "note": "test"}`, position)
	require.Contains(t, callThrough(loginProxy("ann", "on-call", dlq), "/v1/dead-letters/changes", change), "status=200")
	require.NoError(t, os.WriteFile(tokenFile, []byte("second\n"), 0o600))

	session := browser(anonymous)
	require.Contains(t, session.Submit(session.Get("targets"), "login", url.Values{"token": {"second"}}).Text(), "You are a viewer")
	require.Contains(t, session.Get("dead-letters-history").Text(), "ann (verified)")
	guesses := 0
	require.Eventually(t, func() bool {
		guesses++
		refused := session.Do(http.MethodPost, "login", url.Values{"token": {strconv.Itoa(guesses)}})
		return refused.Status == http.StatusTooManyRequests && refused.Header.Get("Retry-After") != ""
	}, waitTimeout, time.Millisecond)
	require.Contains(t, session.Get("targets").Text(), "You are a viewer")
	require.Contains(t, callThrough(anonymous, "/livez", ""), "status=200")
	require.Regexp(t, `auth_failures_total\{reason="limited"\} [1-9]`, callThrough(loginProxy("vic", "", dlq), "/metrics", ""))
	require.Contains(t, cli("second", "dlq", "show", position, "-o", "json"), `"state": "discarded"`, "another address is not limited")
}
