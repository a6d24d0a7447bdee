package scheduler

import (
	"flag"
	"math/rand/v2"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/testing/testdisk"
	"delay-scheduler/scheduler/internal/diskcache"
)

var alwaysCache = flag.Bool("model.cache", false, "give every run of the models a faulty payload cache")

// fakeCache configures a harness's payload cache. The zero value is none.
type fakeCache struct {
	disk         *testdisk.Disk
	size, memory int64
}

func (c fakeCache) addTo(o Options) Options {
	if c.disk != nil {
		o.CacheDir = "fake"
		o.CacheSize = c.size
		o.CacheMemory = c.memory
		o.openCacheFile = func(string) (diskcache.File, error) { return c.disk.Open() }
	}
	return o
}

func (w *harness) useCache(size, memory int64) {
	w.cache = fakeCache{disk: testdisk.New(), size: size, memory: memory}
	w.t.Cleanup(func() {
		w.cache.disk.Set(testdisk.Healthy)
		w.after(time.Second)
		require.Zero(w.t, w.cache.disk.Stats().Open, "a file has outlasted its scheduler")
	})
}

// useFaultyCache gives a model a small cache, on a disk whose fault changes every few seconds.
func (w *harness) useFaultyCache(seed uint64) {
	r := rand.New(rand.NewPCG(seed, 75))
	w.useCache(16<<10<<r.IntN(6), minCacheBytes<<r.IntN(3))
	done := make(chan struct{})
	w.t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		for wait.Sleep(w.t.Context(), time.Duration(1+r.IntN(8000))*time.Millisecond) {
			w.cache.disk.SetRandom(r)
		}
	}()
}

// maybeFaultyCache calls useFaultyCache for two seeds in five, which is independent of the models' other choices.
func (w *harness) maybeFaultyCache(seed uint64) {
	if *alwaysCache || seed%5 >= 3 {
		w.useFaultyCache(seed)
	}
}
