package scheduler

import (
	"time"

	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// progress holds the encoder of a partition's commits. With the progress topic, commits describe completed records by offset (type
// exact). Without it they use the prediction; see prediction_switch.go. It also reads that topic at assignment.
type progress struct {
	recorder

	parts     *commitParts
	writer    *progressWriter
	results   chan func() // callbacks of background work, run by the loop
	switching switching
}

func newProgress(parts *commitParts, s *Scheduler) *progress {
	results := make(chan func(), 1)
	return &progress{
		recorder:  newPredicted(parts),
		parts:     parts,
		writer:    &progressWriter{commitParts: parts, s: s, results: results, checkAt: parts.clock.Boot() + checkEvery},
		results:   results,
		switching: switching{allowed: s.opts.exactProgress},
	}
}

func (g *progress) newExact() *exact {
	return &exact{commitParts: g.parts, unrestricted: unrestricted{g.parts.scale}, writer: g.writer}
}

// suspend keeps the partition from using its completed set until continueAs is called.
func (g *progress) suspend() { g.recorder = &loading{commitParts: g.parts, cancel: func() {}} }

// load calls apply with the completed records that a commit lists (set, which may be nil), or with the reason why they are gone. If
// they must first be read from the progress topic, load returns at once, and the partition's loop calls apply later.
func (g *progress) load(set *offset.Set, apply func(loaded *offset.Set, gone error)) {
	if set == nil || !set.NeedsLoad() {
		apply(set, nil)
		return
	}
	l := &loading{commitParts: g.parts}
	g.recorder = l
	l.load(g.writer.s, set, func(loaded *offset.Set, gone error) { g.results <- func() { apply(loaded, gone) } })
}

func (g *progress) close() {
	if l, ok := g.recorder.(*loading); ok {
		l.cancel()
	}
}

// advance writes to the progress topic, and starts or stops using that topic; both happen only if mayCommit is true. It returns the
// boot time at which to call it again.
func (g *progress) advance(store *pendingstore.Store, mayCommit bool, now int64, boot time.Duration) time.Duration {
	if writes := g.chooseRecorder(store, mayCommit, boot); !writes {
		return never
	}
	j := store.Offsets().Journal()
	if j == nil {
		return never
	}
	j.Maintain()
	if !mayCommit {
		return never
	}
	wakeAt := g.writer.advance(j, now, boot)
	g.enterExactIfWritten(store.Offsets(), j)
	return wakeAt
}

// release prepares for a rebalance or a stop. It starts a check that the progress topic still has the records to which the offset
// commit refers. The check gets less time in a rebalance, because the whole group waits for it.
func (g *progress) release(r drainReason, boot time.Duration) {
	timeout := rebalanceCheckTimeout
	if r == forStop {
		timeout = progressTimeout
	}
	if _, ok := g.recorder.(*exact); ok {
		g.writer.checkNow(boot + timeout)
	} else {
		g.switching.awaitedUntil = boot + timeout
	}
}

// checking reports whether a rebalance or a stop still waits for the check that the progress records exist, or for
// the first snapshot.
func (g *progress) checking(boot time.Duration) bool {
	awaitsSnapshot := boot < g.switching.awaitedUntil && g.writer.busy()
	return awaitsSnapshot || boot < g.writer.awaitedUntil
}

// idle reports whether there is no running or failed write to the progress topic, and no pending switch away from it.
func (g *progress) idle() bool { return g.writer.idle() && !g.switching.leaving }

func (g *progress) describe(st *PartitionStatus) {
	g.recorder.describe(st)
	g.writer.describe(st)
}
