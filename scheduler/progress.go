package scheduler

import (
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler/internal/pending"
)

const commitOverflow = "the commit metadata has no room for what it must not drop, so progress is not saved: " +
	"raise commit.metadata_limit and the broker's offset.metadata.max.bytes"

// recorder is a strategy for encoding a partition's progress in commits. It also limits reading and sending to what it
// can encode. Times are on the boot clock.
type recorder interface {
	// readLimit returns how many records may be read in this loop iteration. Call the method observe after reading them.
	readLimit(offsets *offset.Tracker, boot time.Duration) int
	observe(offsets *offset.Tracker)
	maySend() bool
	// mayCarry reports whether old pending records may be copied now. That needs commits that can record which copies were
	// accepted.
	mayCarry(offsets *offset.Tracker) bool
	// keepsCommit reports whether the group's stored commit must not be overwritten for now.
	keepsCommit() bool
	// full reports whether due records wait for space in the commit metadata.
	full() bool
	// maxInFlight bounds the records in flight to one target.
	maxInFlight() int
	// maxRefetching bounds the due records that wait for their payloads.
	maxRefetching() int
	// commitsEarly reports whether a transaction should begin before the transaction interval is over. The argument crowded is true if
	// further due records cannot be sent until the current batch is committed.
	commitsEarly(crowded bool) bool
	// encode prepares the next commit. final is true for the last commit before a rebalance or stop.
	encode(store *pending.Store, final bool, boot time.Duration) draft
	// rebuildFrom returns nil unless the partition must be read again. Otherwise it returns a function that lists the completed
	// records, which the new read skips.
	rebuildFrom(offsets *offset.Tracker, boot time.Duration) func(*offset.Tracker) *offset.Set
	reset()
	describe(st *PartitionStatus)
}

// draft is a commit that is not sent yet, with the records of its transaction under exactly-once.
type draft struct {
	offset.Encoded

	records  []delay.Outgoing
	ok       bool // false: repeat the previous commit instead
	waits    bool // the commit must wait for a write to the progress topic
	outdated bool // the commit lacks the latest completions
}

// commitParts are the components of a partition that a recorder needs to encode commits.
type commitParts struct {
	*scope

	intake       *intake
	committer    *committer
	transactions *transactions // nil: delivery is at least once
	carrier      *carrier      // nil: carry is off
}

// progress holds the encoder of a partition's commits, and switches between two kinds. With the progress topic, commits describe
// completed records by offset (type exact); without it, by due time (type predicted). It also reads that topic at assignment.
type progress struct {
	recorder

	parts   *commitParts
	writer  *progressWriter
	results chan func() // callbacks of background work, run by the loop
	allowed func() (use, known bool)
	wasUsed bool          // whether the group uses the progress topic, as last known
	tryAt   time.Duration // when to try again to stop using the progress topic
	// switchBy is how long a rebalance or stop waits for the first snapshot, without which commits cannot use the progress topic.
	switchBy time.Duration
}

func newProgress(parts *commitParts, s *Scheduler) *progress {
	results := make(chan func(), 1)
	return &progress{
		recorder: newPredicted(parts), parts: parts, results: results, allowed: s.opts.exactProgress,
		writer: &progressWriter{commitParts: parts, s: s, results: results, checkAt: parts.clock.Boot() + checkEvery},
	}
}

// restore calls apply with the completed records that the group's commit lists (set, which may be nil). If they must first be
// read from the progress topic, restore returns at once, and the partition's loop calls apply later.
func (g *progress) restore(set *offset.Set, offsets *offset.Tracker, apply func(*offset.Set)) {
	finish := func(loaded *offset.Set) {
		apply(loaded)
		if g.wasUsed = offsets.IsExact(); g.wasUsed {
			g.recorder = &exact{commitParts: g.parts, writer: g.writer}
		} else {
			g.recorder = newPredicted(g.parts)
		}
	}
	if set == nil || !set.NeedsLoad() {
		finish(set)
		return
	}
	l := &loading{exact: exact{commitParts: g.parts}}
	g.recorder = l
	l.load(g.writer.s, set, func(loaded *offset.Set) { g.results <- func() { finish(loaded) } })
}

func (g *progress) close() {
	if l, ok := g.recorder.(*loading); ok {
		l.cancel()
	}
}

func (g *progress) wanted() bool {
	if use, known := g.allowed(); known {
		g.wasUsed = use
	}
	return g.wasUsed && g.parts.committer.limit >= offset.MinProgressLimit
}

// advance writes to the progress topic, and starts or stops using that topic; both happen only if mayCommit is true. It returns the
// boot time at which to call it again.
func (g *progress) advance(store *pending.Store, mayCommit bool, now int64, boot time.Duration) time.Duration {
	offsets, wanted := store.Offsets(), g.wanted()
	switch r := g.recorder.(type) {
	case *loading:
		return never
	case *exact:
		if r.leaving = !wanted; wanted && offsets.Ordered() {
			offsets.UseExact()
		} else if !wanted && mayCommit && g.leaveExact(store, boot) {
			return never
		}
	case *predicted:
		if !wanted || !g.mayReplace(r) || offsets.Merging() {
			offsets.UsePrediction()
			return never
		}
	}
	j := offsets.Journal()
	if j == nil {
		return never
	}
	if j.Maintain(); !mayCommit {
		return never
	}
	wakeAt := g.writer.advance(j, now, boot)
	if !offsets.IsExact() && j.Whole() {
		offsets.UseExact()
		g.use(&exact{commitParts: g.parts, writer: g.writer})
	}
	return wakeAt
}

// mayReplace reports whether the partition may start using the progress topic. That needs an existing offset commit that is safe
// to overwrite. During the first write to the topic, the partition keeps its lease by sending that commit again.
func (g *progress) mayReplace(r *predicted) bool {
	in := g.parts.intake
	return !r.unsure && in.start.done() && !in.candidate.undecided && g.parts.committer.hasPrevious()
}

// leaveExact stops using the progress topic once the commit metadata alone can describe all completed records. Under
// at-least-once delivery, it also stops if the progress topic is unusable. It reports whether it stopped.
func (g *progress) leaveExact(store *pending.Store, boot time.Duration) (left bool) {
	offsets, c := store.Offsets(), g.parts.committer
	if !offsets.CanPredict() || boot < g.tryAt {
		return false
	}
	g.tryAt = boot + c.interval
	enc, fits := store.EncodeWith(nil, c.limit)
	stuck := g.writer.failures >= maxCommitFailures || c.limit < offset.MinProgressLimit
	if fits = fits && len(enc.Metadata) <= c.limit*3/4; !fits && (g.parts.transactions != nil || !stuck) {
		return false
	}
	offsets.UsePrediction()
	r := newPredicted(g.parts)
	r.verified = true
	g.use(r)
	g.parts.log.Info("commits no longer use the progress topic", zap.Bool("complete", fits))
	return true
}

func (g *progress) use(r recorder) {
	g.recorder = r
	g.parts.committer.resume()
	g.parts.committer.markDirty()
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
		g.switchBy = boot + timeout
	}
}

// checking reports whether a rebalance or a stop still waits for the check that the progress records exist, or for
// the first snapshot.
func (g *progress) checking(boot time.Duration) bool {
	return boot < g.writer.awaitedUntil || boot < g.switchBy && g.writer.running
}

// idle reports whether there is no running or failed write to the progress topic, and no pending switch away from it.
func (g *progress) idle() bool {
	r, isExact := g.recorder.(*exact)
	return !g.writer.running && g.writer.err == nil && (!isExact || !r.leaving)
}

func (g *progress) describe(st *PartitionStatus) {
	g.recorder.describe(st)
	g.writer.describe(st)
}
