package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// serving is a process that answers with the pages in turn, and then repeats the last.
func serving(t *testing.T, pages ...string) (*process, *atomic.Int64) {
	requests := new(atomic.Int64)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, pages[min(int(requests.Add(1)), len(pages))-1])
	}))
	t.Cleanup(server.Close)
	return &process{listen: server.Listener.Addr().String()}, requests
}

func TestPageIsTimedUntilItIsComplete(t *testing.T) {
	p, requests := serving(t, "999", `10,000,050 <span class="spinner">`, "10,000,050")

	_, err := p.timePage(t.Context(), overviewPage, withCommas(10_000_050))

	require.NoError(t, err)
	require.EqualValues(t, 3, requests.Load())
}

func TestPageThatReportsAProblemIsNoMeasurement(t *testing.T) {
	p, _ := serving(t, `1,000 <div role="alert" data-problem>The store is unavailable`)

	_, err := p.timePage(t.Context(), groupsPage, "1,000")

	require.ErrorContains(t, err, "The store is unavailable")
}

func TestTotalAddsAllSeriesOfTheNamedMetrics(t *testing.T) {
	p, _ := serving(t, "# HELP a_total 7\na_total{class=\"x y\"} 1e+06\na_total{class=\"z\"} 2\na_total_bytes 40\nb 3\n")

	total, err := p.total(t.Context(), "a_total", "b")

	require.NoError(t, err)
	require.EqualValues(t, 1_000_005, total)
}
