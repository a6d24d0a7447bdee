package app

import (
	"context"
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/console"
	"delay-scheduler/service/deadletter/api"
	"delay-scheduler/service/deadletter/dlqservice"
	"delay-scheduler/service/dev/testclock"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/http/httpserver"
	"delay-scheduler/service/pendingapi"
)

func (a *App) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("ok\n")) })
	mux.HandleFunc("GET /readyz", a.readyz)
	mux.HandleFunc("GET /v1/status", a.status)
	mux.HandleFunc(dlqservice.Path, a.deadLetters)
	mux.HandleFunc(dlqservice.Path+"/", a.deadLetters)
	pending := pendingapi.New(a.pending, pendingapi.Options{Admits: httpserver.Admits(a.guard), OpenAPI: api.OpenAPI(), Group: a.groupView}, a.log)
	for _, path := range pendingapi.Paths() {
		mux.Handle(path, pending)
		mux.Handle(path+"/", pending)
	}
	if a.testClock != nil {
		mux.Handle(testclock.Path+"/", a.testClock.routes(a))
	}
	mux.Handle("GET /metrics", promhttp.HandlerFor(a.metrics(), promhttp.HandlerOpts{Registry: prometheus.NewRegistry()}))
	if a.config.HTTP.PProf {
		mux.HandleFunc("GET /debug/pprof/", pprof.Index)
		mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
		mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	}
	public := []string{"/livez", "/readyz"}
	if a.config.HTTP.PublicMetrics {
		public = append(public, "/metrics")
	}
	return console.Wrap(httpserver.Protect(a.guard, mux, append(pendingapi.Paths(), dlqservice.Path, testclock.Path), public...), a.consoleOptions())
}

// readyz responds with 503 if the process is not ready, and with ?strict=1 also if it is degraded. The reasons for
// being degraded are shown only to viewers and operators.
func (a *App) readyz(w http.ResponseWriter, r *http.Request) {
	h := a.health.now()
	code := http.StatusOK
	if !h.Ready || (r.URL.Query().Get("strict") == "1" && len(h.Degraded) > 0) {
		code = http.StatusServiceUnavailable
	}
	if a.guard.Enabled() && httpapi.IdentityOf(r).Role == httpapi.NoRole {
		h.Degraded = nil
	}
	safejson.Respond(w, code, h)
}

func (a *App) status(w http.ResponseWriter, _ *http.Request) {
	safejson.Respond(w, http.StatusOK, a.Status())
}

// groupView returns the members' status reports and whether the brokers answer. The API computes the group's health from these. The
// brokers are probed only if the console is enabled.
func (a *App) groupView(ctx context.Context) (*status.View, monitor.Contact) {
	// Wait for the members' status reports to load. The status topic is read only while requests for it keep coming, so without
	// this wait a script that polls rarely would always get "loading".
	const loadingWait, loadingPoll = 5 * time.Second, 50 * time.Millisecond
	view := a.group.View(ctx)
	for end := time.Now().Add(loadingWait); view.Loading && time.Now().Before(end) && wait.Sleep(ctx, loadingPoll); {
		view = a.group.View(ctx)
	}
	if !a.config.Console.Enabled {
		return view, monitor.Contact{}
	}
	return view, a.state.probe.Contact()
}

func (a *App) deadLetters(w http.ResponseWriter, r *http.Request) {
	if !a.dlqOnly && !a.config.DeadLetters.Enabled {
		safejson.Respond(w, http.StatusNotFound, api.Problem{Code: "path", Message: "this process does not run the DLQ service: set dead_letters.enabled, or start scheduler dlq run"})
		return
	}
	if !a.guard.Enabled() && !httpapi.Local(r) {
		safejson.Respond(w, http.StatusForbidden, notLocal(r))
		return
	}
	a.dlq.ServeHTTP(w, r)
}

// notLocal explains why a server without a token refuses to show dead letters.
func notLocal(r *http.Request) api.Problem {
	if httpapi.Loopback(r) && !httpapi.IsLocalName(r.Host) {
		return api.Problem{Code: "host", Message: httpapi.ErrHost.Error()}
	}
	return api.Problem{Code: "no_token", Message: "the server has no token, so it shows dead letters only to its own machine: " +
		"set http.token_file there, and send the token as Authorization: Bearer TOKEN"}
}
