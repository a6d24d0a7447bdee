// Package maxprocs lowers GOMAXPROCS to 1 while one processor is enough for the process.
//
// Under steady traffic, many goroutines wake every millisecond for microseconds of work. With several processors, each
// wake-up also wakes a thread, and the producer sends before the other partitions have added their records.
// One processor does the same work in about a quarter less CPU time. The garbage collector then shares that processor, so
// it is made to run less often (gc.go).
//
// The package also sets the memory limit (heap.go).
package maxprocs

import (
	"context"
	"os"
	"runtime"
	"time"

	"delay-scheduler/internal/base/wait"
)

const (
	// period is how long the CPU use is measured before each decision.
	period = time.Second
	// minUse is the share of a core below which a process counts as idle: there is nothing to save, and checks would cost CPU.
	minUse = 0.03
	// maxUse is the share of a core above which one processor may not be enough.
	maxUse = 0.85
	// checkEvery is how often a single processor is checked for overload, so that a burst soon gets all of them.
	checkEvery = 50 * time.Millisecond
	// maxLate is how late a check may run. A later one shows that goroutines wait for the processor, even if CPU use is low.
	maxLate = 20 * time.Millisecond
)

// Adapt postpones the next garbage collection, adjusts GOMAXPROCS until ctx ends, and then restores the default.
// It does nothing if the variable GOMAXPROCS is set.
func Adapt(ctx context.Context) {
	if os.Getenv("GOMAXPROCS") != "" {
		return
	}
	postponeGC()
	process{cpuTime: cpuTime, limit: limit, restore: restore}.adapt(ctx)
}

func limit() {
	runtime.GOMAXPROCS(1)
	setGCPercent(gcPercentFor(liveHeap()))
}

func restore() {
	runtime.SetDefaultGOMAXPROCS()
	setGCPercent(defaultGCPercent)
}

// process has the functions that read the CPU time and change GOMAXPROCS. Tests replace them.
type process struct {
	cpuTime        func() time.Duration
	limit, restore func()
}

func (p process) adapt(ctx context.Context) {
	for ctx.Err() == nil {
		if use, _ := p.measure(ctx, period); use >= minUse && use <= maxUse {
			p.limit()
			for p.sufficed(ctx) {
				p.limit() // The live heap may have changed.
			}
			p.restore()
		}
	}
}

// sufficed measures CPU use for one period, and reports whether one processor was enough for the process. It returns false as
// soon as the processor is overloaded, and also if the process was idle.
func (p process) sufficed(ctx context.Context) bool {
	const checks = period / checkEvery
	var total float64
	for range checks {
		use, late := p.measure(ctx, checkEvery)
		if use > maxUse || late > maxLate || ctx.Err() != nil {
			return false
		}
		total += use
	}
	return total/float64(checks) >= minUse
}

// measure sleeps for d. It returns the share of a core that the process used meanwhile, and how late the sleep ended.
func (p process) measure(ctx context.Context, d time.Duration) (use float64, late time.Duration) {
	began := time.Now()
	before := p.cpuTime()
	if !wait.Sleep(ctx, d) {
		return 0, 0
	}
	used := p.cpuTime() - before
	elapsed := time.Since(began)
	return used.Seconds() / elapsed.Seconds(), elapsed - d
}
