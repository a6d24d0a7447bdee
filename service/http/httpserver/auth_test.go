package httpserver

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
)

// protect returns a function that sends a request to a protected handler.
func protect(t *testing.T, c config.HTTP) func(method, path, authorization string) *httptest.ResponseRecorder {
	guard, err := NewGuard(&config.Config{HTTP: c}, zap.NewNop())
	require.NoError(t, err)
	require.Equal(t, c.Guarded(), Admits(guard) != nil)
	handler := Protect(guard, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), []string{"/api"}, "/livez")
	return func(method, path, authorization string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, nil)
		r.Header.Set("Authorization", authorization)
		handler.ServeHTTP(w, r)
		return w
	}
}

func TestAllButPublicPathsRequireToken(t *testing.T) {
	send := protect(t, config.HTTP{Token: "secret"})
	require.Equal(t, http.StatusOK, send("GET", "/livez", "").Code)
	require.Equal(t, http.StatusOK, send("GET", "/metrics", "Bearer secret").Code)
	require.Equal(t, http.StatusUnauthorized, send("GET", "/metrics", "Bearer wrong").Code)
	require.Contains(t, send("GET", "/api/groups", "").Body.String(), `"code": "token"`)
}

func TestServerWithoutTokenAllowsAllRequests(t *testing.T) {
	require.Equal(t, http.StatusOK, protect(t, config.HTTP{})("GET", "/", "").Code)
}

func TestRoutesAreReadOnlyForViewersByDefault(t *testing.T) {
	send := protect(t, config.HTTP{ReadToken: "read"})
	require.Equal(t, http.StatusUnauthorized, send("GET", "/new", "").Code)
	require.Equal(t, http.StatusOK, send("GET", "/new", "Bearer read").Code)
	require.Equal(t, http.StatusForbidden, send("DELETE", "/new", "Bearer read").Code)
	require.Equal(t, http.StatusForbidden, send("GET", "/debug/pprof/profile", "Bearer read").Code)
}

func TestWrongTokensSentToLivezLockClientOutOfAPIButNotLivez(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		send := protect(t, config.HTTP{Token: "secret"})
		for i := range 20 {
			require.Equal(t, http.StatusOK, send("GET", "/livez", "Bearer "+strconv.Itoa(i)).Code)
		}
		refused := send("GET", "/api/groups", "Bearer secret")
		require.Equal(t, http.StatusTooManyRequests, refused.Code)
		require.Equal(t, "60", refused.Header().Get("Retry-After"))
		require.Contains(t, refused.Body.String(), `"code": "attempts"`)
	})
}
