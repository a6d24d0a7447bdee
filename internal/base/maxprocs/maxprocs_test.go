package maxprocs

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wait"
)

// fake is a process that uses a given share of a core.
type fake struct {
	ctx     context.Context
	mu      sync.Mutex
	use     float64
	used    time.Duration
	at      time.Time
	stall   time.Duration // delays the next reading of the CPU time
	reads   int
	limited bool
}

func (f *fake) cpuTime() time.Duration {
	f.mu.Lock()
	stall := f.stall
	f.stall = 0
	f.mu.Unlock()
	if stall > 0 {
		wait.Sleep(f.ctx, stall)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reads++
	f.account()
	return f.used
}

func (f *fake) account() {
	f.used += time.Duration(float64(time.Since(f.at)) * f.use)
	f.at = time.Now()
}

func (f *fake) locked(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

// run uses a share of a core for d, and reports whether the process then has one processor.
func (f *fake) run(use float64, d time.Duration) (limited bool) {
	f.locked(func() { f.account(); f.use = use })
	wait.Sleep(f.ctx, d)
	synctest.Wait()
	f.locked(func() { limited = f.limited })
	return limited
}

func withFake(t *testing.T, test func(t *testing.T, f *fake)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		f := &fake{ctx: ctx, at: time.Now()}
		set := func(limited bool) func() { return func() { f.locked(func() { f.limited = limited }) } }
		go process{cpuTime: f.cpuTime, limit: set(true), restore: set(false)}.adapt(ctx)
		test(t, f)
		cancel()
		synctest.Wait()
		require.False(t, f.limited, "the default is restored at the end")
	})
}

func TestHighCPUUseRestoresGOMAXPROCSQuickly(t *testing.T) {
	withFake(t, func(t *testing.T, f *fake) {
		require.True(t, f.run(0.5, time.Minute))
		require.False(t, f.run(1, 2*checkEvery))
		require.False(t, f.run(1.8, time.Minute))
		require.True(t, f.run(0.5, 2*period))
	})
}

func TestIdleProcessSamplesItsCPUUseOncePerSecond(t *testing.T) {
	withFake(t, func(t *testing.T, f *fake) {
		require.True(t, f.run(0.1, time.Minute))
		require.False(t, f.run(0.01, 2*period))
		f.locked(func() { f.reads = 0 })
		require.False(t, f.run(0.01, 100*period))
		f.locked(func() { require.Equal(t, 200, f.reads) })
	})
}

func TestGOMAXPROCSIsRaisedAgainIfGoroutinesRunLate(t *testing.T) {
	withFake(t, func(t *testing.T, f *fake) {
		require.True(t, f.run(0.3, time.Minute))
		f.locked(func() { f.stall = 2 * maxLate })
		require.False(t, f.run(0.3, 3*checkEvery))
	})
}

func TestGOMAXPROCSEnvVariableDisablesAutomaticTuning(t *testing.T) {
	t.Setenv("GOMAXPROCS", "4")
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		Adapt(ctx)
		require.NoError(t, ctx.Err())
	})
}
