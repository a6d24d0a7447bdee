package cases

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"delay-scheduler/internal/testing/testkafka"
)

// Two members share a cache directory, and have room for a fraction of the records. One's file is overwritten, and the other's is
// cut off. The first is then killed, and its successor's disk is full.
func TestChaosSmallDamagedAndFailingCacheChangesNoDelivery(t *testing.T) {
	const n = 100_000
	rnd := seeded(t)
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("delay", 4, nil)
	w.create("target", "dlq")
	dir := t.TempDir()
	config := fmt.Sprintf("delivery: exactly-once\nmemory: {budget: 8MiB, max_in_flight: 2MiB, cache_dir: %q, cache_size: 24MiB}", dir)
	first := w.start(config)
	second := w.start(config)

	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = w.later("target", 10_000+rnd.Int64N(70_000))
		records[i].Key = strconv.AppendInt(nil, int64(i), 10)
		records[i].Value = bytes.Repeat(fmt.Appendf(nil, "%09d,", i), 100)
	}
	w.produce(records...)

	first.breakCache(dir, func(f *os.File) error {
		_, err := f.WriteAt(make([]byte, 4<<20), rnd.Int64N(4<<20))
		return err
	})
	second.breakCache(dir, func(f *os.File) error { return f.Truncate(1 << 20) })
	first.kill()
	third := w.startUnready(config)
	require.NoError(t, unix.Prlimit(third.Pid(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: 2 << 20, Max: 2 << 20}, nil))
	third.ready()
	third.awaitCount(`delay_scheduler_cache_errors_total{operation="write"}`)

	got := testkafka.ReadOn(t, w.broker, w.topic("target"), n, 2*waitTimeout, 3*time.Second, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	require.Equal(t, n, len(got))
	for _, r := range got {
		i, err := strconv.Atoi(string(r.Key))
		require.NoError(t, err)
		require.NotNil(t, records[i], "record %d arrived twice", i)
		require.Equal(t, records[i].Value, r.Value)
		due, err := strconv.ParseInt(header(r, "delay-due"), 10, 64)
		require.NoError(t, err)
		require.GreaterOrEqual(t, ms(r), due, "record %d is early", i)
		records[i] = nil
	}
	require.Equal(t, 1, strings.Count(second.Output(), "the payload cache is full"))
	for _, p := range []*process{second, third} {
		require.Equal(t, 1, strings.Count(p.Output(), "the payload cache has failed"))
		require.Eventually(t, func() bool { return p.cacheFile(dir) == "" }, waitTimeout, 100*time.Millisecond, "an empty cache has no file")
		p.stop()
	}
	names, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, names)
}

func (p *process) awaitCount(series string) {
	p.w.t.Helper()
	require.Eventually(p.w.t, func() bool { return p.metric(series) > 0 }, waitTimeout, 100*time.Millisecond, series)
}

// cacheFile returns a path to the process's unlinked file in dir, or "".
func (p *process) cacheFile(dir string) string {
	paths, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", p.Pid())) // The pattern is valid.
	for _, path := range paths {
		if target, err := os.Readlink(path); err == nil && filepath.Dir(target) == dir {
			return path
		}
	}
	return ""
}

// breakCache changes the cache's file once it is in use, and waits until the process has noticed.
func (p *process) breakCache(dir string, change func(*os.File) error) {
	p.w.t.Helper()
	p.awaitCount("delay_scheduler_cache_hits_total")
	f, err := os.OpenFile(p.cacheFile(dir), os.O_WRONLY, 0)
	require.NoError(p.w.t, err)
	defer f.Close()
	require.NoError(p.w.t, change(f))
	p.awaitCount(`delay_scheduler_cache_errors_total{operation="read"}`)
}
