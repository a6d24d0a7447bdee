package app

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
)

func TestWithoutTokenDeadLettersAreServedOnlyToThisMachine(t *testing.T) {
	r := withoutBroker(t, func(c *config.Config) {
		c.DeadLetters.Enabled = true
		c.DeadLetters.DataDir = t.TempDir()
	})
	routes := r.routes()
	// answer calls the handler as if the request had arrived on the given address.
	answer := func(method, path, address, forwardedFor string) *httptest.ResponseRecorder {
		ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP(address)})
		req := httptest.NewRequestWithContext(ctx, method, "http://localhost/v1/dead-letters"+path, nil)
		req.Header.Set("X-Forwarded-For", forwardedFor)
		w := httptest.NewRecorder()
		routes.ServeHTTP(w, req)
		return w
	}
	for path, method := range map[string]string{
		"/groups": "GET", "/incidents": "GET", "/incidents/a-dlq/0/1": "GET", "/incidents/a-dlq/0/1/record": "GET", "/stats": "GET",
		"/replays": "GET", "/plan": "POST",
	} {
		for _, w := range []*httptest.ResponseRecorder{answer(method, path, "192.0.2.1", ""), answer(method, path, "127.0.0.1", "192.0.2.2")} {
			require.Equal(t, http.StatusForbidden, w.Code, "%s: %s", path, w.Body)
			require.Contains(t, w.Body.String(), `"no_token"`)
			require.Contains(t, w.Body.String(), "http.token_file")
		}
		require.NotEqual(t, http.StatusForbidden, answer(method, path, "127.0.0.1", "").Code, path)
	}
}
