//go:build ui

package ui

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The other tests pass if the browser reports no error. This test proves that errors are reported.
func TestHarnessCatchesScriptNetworkAndLayoutErrors(t *testing.T) {
	t.Parallel()
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(other.Close)
	mux := http.NewServeMux()
	mux.HandleFunc("/{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Security-Policy", "script-src 'self'")
		fmt.Fprintf(w, `<!doctype html><html lang=en><title>Faults</title><script>1</script><script src=fail.js></script>
			<img alt="" src=missing.png><img alt="" src=%q><input><div style="width:2000px">wide</div>`, other.URL)
	})
	mux.HandleFunc("/fail.js", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `console.error("logged"); throw new Error("thrown")`)
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)

	b := newTab(t, server.URL+"/")
	b.errors.expect("favicon")
	b.open("")
	found := strings.Join(b.problems(), "\n")
	for _, want := range []string{"px wide", "label:", "Content Security Policy", "missing.png", "request outside", "logged", "thrown"} {
		b.until(func() error {
			found += strings.Join(b.errors.take(), "\n")
			if !strings.Contains(found, want) {
				return fmt.Errorf("%q is not among: %s", want, found)
			}
			return nil
		})
	}
	require.Empty(t, b.errors.take())
}
