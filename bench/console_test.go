package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/proc"
)

// serving returns a process whose HTTP server answers each request with the next page, and then repeats the last page.
func serving(t *testing.T, pages ...string) (*process, *atomic.Int64) {
	requests := new(atomic.Int64)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, pages[min(int(requests.Add(1)), len(pages))-1])
	}))
	t.Cleanup(server.Close)
	return &process{Scheduler: proc.Scheduler{Addr: server.Listener.Addr().String()}}, requests
}

func TestConsolePageTimingPollsUntilExpectedTextAppears(t *testing.T) {
	p, requests := serving(t, "999", `10,000,050 <span class="spinner">`, "10,000,050")

	err := try(func() { p.timePage(t.Context(), overviewPage, withCommas(10_000_050)) })

	require.NoError(t, err)
	require.EqualValues(t, 3, requests.Load())
}

func TestTimingConsolePageFailsIfPageShowsError(t *testing.T) {
	p, _ := serving(t, `1,000 <div role="alert" data-problem>The store is unavailable`)

	err := try(func() { p.timePage(t.Context(), groupsPage, "1,000") })

	require.ErrorContains(t, err, "The store is unavailable")
}
