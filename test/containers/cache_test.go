package containers

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/stretchr/testify/require"
	"github.com/testcontainers/testcontainers-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The cache's file is larger than the memory limit, against which the kernel counts its cached pages.
func payloadCache(t *testing.T, w *world) {
	const n, size, limit = 60_000, 4000, 192 << 20
	dir := t.TempDir()
	require.NoError(t, os.Chmod(dir, 0o777)) // as an emptyDir
	c := w.startOn(func(h *container.HostConfig) {
		h.Memory = limit
		h.MemorySwap = limit
		h.Binds = append(h.Binds, dir+":/var/cache/delay-scheduler")
	}, nil, "memory: {budget: 32MiB, max_in_flight: 8MiB, cache_dir: /var/cache/delay-scheduler}", "http: {public_metrics: true}")

	random := rand.New(rand.NewPCG(1, 2))
	records := make([]*kgo.Record, n)
	for i := range records {
		wait := 25*time.Second + time.Duration(random.IntN(15_000))*time.Millisecond
		records[i] = w.later(int32(i%2), "target", wait, fmt.Sprintf("%0*d", size, i))
	}
	require.NoError(t, w.client.ProduceSync(t.Context(), records...).FirstErr())

	all := w.read("target", func(all []*kgo.Record) bool { return len(all) >= n })
	require.True(t, distinct(n)(all))
	require.True(t, w.inspect(c).State.Running)
	require.Greater(t, w.metric(c, "delay_scheduler_cache_written_bytes_total"), float64(limit))
	require.Greater(t, w.metric(c, "delay_scheduler_cache_hits_total"), float64(n/2))
	names, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, names)
}

// metric returns a scheduler's series that has no labels.
func (w *world) metric(c testcontainers.Container, name string) float64 {
	w.t.Helper()
	ip, err := c.ContainerIP(w.t.Context())
	require.NoError(w.t, err)
	direct := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: timeout}
	resp, err := direct.Get("http://" + ip + ":8080/metrics")
	require.NoError(w.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(w.t, err)
	m := regexp.MustCompile(`(?m)^` + name + ` (.+)`).FindSubmatch(text)
	require.NotNil(w.t, m, "no %s in %s", name, text)
	value, err := strconv.ParseFloat(string(m[1]), 64)
	require.NoError(w.t, err)
	return value
}
