package console

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/service/console/web"
)

func TestNonConsoleURLsArePassedToNextHTTPHandler(t *testing.T) {
	c := config.Default()
	get := func(path string) *httptest.ResponseRecorder {
		next := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) })
		w := httptest.NewRecorder()
		Wrap(next, Options{Config: c, Web: web.Options{Public: true}}).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
		return w
	}
	c.Console.Prefix = "/ops/scheduler"
	for _, prefix := range []string{"", "/ops/scheduler"} {
		require.Equal(t, http.StatusOK, get(prefix+"/ui/login").Code)
		require.Equal(t, "./ui/", get(prefix+"/ui").Header().Get("Location"))
		require.Equal(t, "./ui/", get(prefix+"/").Header().Get("Location"))
		require.Equal(t, http.StatusTeapot, get(prefix+"/v1/status").Code)
	}
	c.Console.Enabled = false
	require.Equal(t, http.StatusTeapot, get("/ui/login").Code)
}
