//go:build ui

package ui

import (
	"bytes"
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// proxy starts a reverse proxy that strips a prefix, and returns the console's address
// behind it. Every request goes through intercept, unless that is nil.
func (w *world) proxy(prefix string, intercept func(next http.Handler, out http.ResponseWriter, r *http.Request)) string {
	reverse := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: w.listen})
	reverse.ErrorLog = log.New(io.Discard, "", 0) // every navigation cancels a poll
	var handler http.Handler = reverse
	if intercept != nil {
		handler = http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) { intercept(reverse, out, r) })
	}
	server := httptest.NewServer(http.StripPrefix(prefix, handler))
	w.t.Cleanup(server.Close)
	return server.URL + prefix + "/ui/"
}

// repeat sends a copy of a request, and drops the answer.
func repeat(next http.Handler, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // A short body fails at the server.
	copied := r.Clone(context.Background())
	r.Body, copied.Body = io.NopCloser(bytes.NewReader(body)), io.NopCloser(bytes.NewReader(body))
	next.ServeHTTP(httptest.NewRecorder(), copied)
}

var sections = []string{"Overview", "Pending", "Targets", "Dead letters", "Cluster"}

func TestLoginReturnsToRequestedPage(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	w.produce(w.order("order-42", time.Now().Add(time.Hour)))
	w.start()

	b := newTab(t, w.console())
	b.open("pending?key=order-42")
	require.NotContains(t, b.text(), "order-42")
	b.errors.expect(`status of 403 .*/login`)
	b.fill(field("^Token$"), "wrong")
	b.follow(button("^Log in$"))
	b.see("The token is wrong")
	b.audit("login")

	b.fill(field("^Token$"), token)
	b.follow(button("^Log in$"))
	b.see("close-order-42")
	require.Empty(t, value[string](b, "document.cookie"), "scripts can read the session")

	b.follow(button("^Log out$"))
	b.open("pending?key=order-42")
	require.NotEmpty(t, b.names(field("^Token$")))
	require.NotContains(t, b.text(), "order-42")
}

// Any browser request outside the proxy's path prefix fails the test.
func TestConsoleLinksAndRequestsKeepProxysPathPrefix(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	w.produceGroup("GatewayTimeout", 2)
	w.start()
	w.awaitDeadLetters(2)

	b := newTab(t, w.proxy("/ops/scheduler", nil))
	b.logIn("anna")
	b.see("Nothing falls due")
	w.produce(w.order("order-42", time.Now().Add(30*time.Minute)))
	b.follow(link(": 1 record$")) // appears with a refresh
	b.follow(link(`-delay/0/0$`))
	b.follow(link("^Release now$"))
	b.follow(button("^Release 1 record$"))
	b.see("1 record was released")

	b.follow(link("^Dead letters$"))
	b.follow(link("^GatewayTimeout$"))
	b.follow(link(`^Discard [\d,]+…$`))
	b.follow(button("^Discard 2 dead letters$"))
	b.see("Discarded 2 dead letters")
	for _, section := range sections {
		b.follow(link("^" + section + "$"))
		require.Empty(t, value[[]string](b, "[...document.links].map(a => a.href).filter(href => !href.startsWith(%s))", b.base), section)
	}
	b.follow(button("^Log out$"))
	require.NotEmpty(t, b.names(field("^Token$")))
	require.Equal(t, []string{"order-42"}, w.delivered("order-42"))
}

func TestConsoleIsReadOnlyWithoutAToken(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	w.token = ""
	w.produce(w.order("order-42", time.Now().Add(time.Hour)))
	w.produceGroup("GatewayTimeout", 2)
	w.start()
	w.awaitPending(1)
	w.awaitDeadLetters(2)

	b := newTab(t, w.console())
	requireNoAction := func() {
		t.Helper()
		const actions = "^(Cancel|Reschedule|Release|Pause|Resume|Replay|Acknowledge|Resolve|Discard|Reopen)( |…|$)"
		b.see("Read-only: set http.token_file")
		require.Empty(t, b.names(link(actions)))
		require.Empty(t, b.names(button(actions)))
	}
	b.open("")
	b.findOrder("order-42")
	requireNoAction()
	b.follow(link("^Pending$"))
	requireNoAction()
	b.audit("read-only-pending")
	b.follow(link("^Targets$"))
	requireNoAction()
	b.follow(link("^Dead letters$"))
	requireNoAction()
	b.follow(link("^GatewayTimeout$"))
	requireNoAction()
	b.audit("read-only-group")
	b.follow(link("^Read-only$"))
	b.see("The console is read-only")

	// The console treats a request that comes through a proxy as coming from another machine.
	remote := newTab(t, w.proxy("", nil))
	for address, want := range map[string]string{
		"pending": "-delay/0/0", "pending-record?at=" + w.orders + "-delay/0/0": "are hidden",
		"dead-letters-records": "-dlq/0/0", "dead-letters-record?at=" + w.orders + "-dlq/0/0": "are hidden",
	} {
		remote.open(address)
		remote.see(want)
		require.NotRegexp(t, `order-42|gatewaytimeout-\d|payment \d+ failed`, value[string](remote, "document.documentElement.outerHTML"), address)
	}
}
