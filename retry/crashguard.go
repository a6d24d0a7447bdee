package retry

import (
	"fmt"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// crashClass is the error class of a record that is dead-lettered under MaxCrashes.
const crashClass = "crash"

// crashGuard starts a partition's handlers under MaxCrashes. No handler starts before a commit has counted its possible crash.
//
// An isolated call takes these steps: lock out all other handlers of the process, commit a mark that names the record, call
// the handler, commit a mark that does not count that call, and unlock. So a record is never blamed for another's crash.
type crashGuard struct {
	p     *partition
	count crashCount

	locked    bool // the partition has begun work under the callLock
	exclusive bool // that work is an isolated call
	call      *isolatedCall
	culprit   *task // the record whose dead letter is not yet committed
}

type isolatedCall struct {
	queue   *keyQueue
	task    *task
	counts  bool      // false if a hung handler is still running, which could be the one that crashes
	started time.Time // zero until the mark is committed
}

func newCrashGuard(p *partition, commit *offset.Set) *crashGuard {
	return &crashGuard{p: p, count: crashCount{opts: &p.c.opts, crashMark: markOf(commit), place: p.claim.Committed}}
}

// dispatch does what partition.dispatch does without MaxCrashes. It runs in every turn; active says whether handlers may start.
func (g *crashGuard) dispatch(active bool) {
	p := g.p
	g.endCall(active)
	g.count.review(p.now, &p.progress)
	g.updateMark()
	g.endSearch()
	switch {
	case g.call != nil:
		g.startCall()
	case g.exclusive && !p.commits.markStored():
		// The stored commit may still blame the last record, so the lock stays.
	default:
		g.startNext(active)
	}
}

func (g *crashGuard) updateMark() {
	var alone *task
	if g.call != nil && g.call.counts {
		alone = g.call.task
	}
	// A slow rebalance ends without a last commit, which could take the count back.
	working := g.p.phase == running && !g.p.lingers
	g.p.commits.setMark(g.count.mark(working, alone))
}

func (g *crashGuard) startNext(active bool) {
	p := g.p
	lock := p.c.calls
	committed := p.commits.markStored() && p.commits.uncommitted() < maxUncommitted
	mayStart := committed && g.culprit == nil // A mark names one record, so another call would erase the culprit's count.
	ready := active && mayStart && p.queues.hasNext(p.full())
	if !p.workers.busy() && (g.locked || !ready) {
		g.unlock()
	}
	if g.locked && lock.contended() {
		p.workers.halt()
		return
	}
	if !ready || !lock.acquire(&p.box, g.count.isolating()) {
		return
	}
	g.locked = true
	if g.count.isolating() {
		g.prepareCall()
	} else {
		p.dispatch(p.now)
	}
	if g.count.firstCall.IsZero() {
		g.count.firstCall = p.now
	}
}

func (g *crashGuard) unlock() {
	g.p.c.calls.release(&g.p.box)
	g.locked = false
	g.exclusive = false
}

// prepareCall chooses the record for an isolated call, and asks for a commit that names it.
func (g *crashGuard) prepareCall() {
	p := g.p
	q := p.queues.next(false) // startNext has checked the limit on waiting records.
	g.exclusive = true
	g.call = &isolatedCall{queue: q, task: q.tasks[0], counts: p.c.calls.abandoned.Load() == 0}
	if g.count.firstCall.IsZero() {
		p.log.Warn("the consumer has crashed here repeatedly: handling one record at a time", zap.Int64("offset", g.call.task.offset))
	}
	g.updateMark()
	g.startCall()
}

// startCall starts the isolated call once its mark is committed.
func (g *crashGuard) startCall() {
	p := g.p
	if !g.call.started.IsZero() || !p.commits.markStored() {
		return
	}
	at := g.call.task.offset
	if crashes := g.count.suspect.crashesAt(at); crashes > 0 {
		p.log.Warn("the consumer crashed while it handled only this record: trying it again", zap.Int64("offset", at), zap.Int("crashes", crashes))
	} else {
		p.log.Info("handling a record alone", zap.Int64("offset", at))
	}
	g.call.started = p.now
	p.workers.start(g.call.queue, 1, p.now)
}

// endCall forgets the isolated call if it has returned, or may no longer start.
func (g *crashGuard) endCall(active bool) {
	call := g.call
	switch {
	case call == nil || g.p.workers.busy():
	case !call.started.IsZero():
		// A record that is retried in place returns after each restart, and must not use up the search.
		if len(call.queue.tasks) == 0 || call.queue.tasks[0] != call.task {
			g.count.clear(g.p.now.Sub(call.started))
		}
		g.call = nil
	case !active:
		g.p.queues.putBack(call.queue)
		g.call = nil
	}
}

// deadLetter queues a record for the dead-letter topic without calling the handler.
func (g *crashGuard) deadLetter(t *task) {
	p := g.p
	crashes := g.count.suspect.crashes
	p.log.Error("the record keeps crashing the consumer, and goes to the dead-letter topic", zap.Int64("offset", t.offset), zap.Int("crashes", crashes))
	f := &fault{class: crashClass, message: fmt.Sprintf("the consumer crashed %d times while it handled only this record", crashes)}
	g.culprit = t
	p.waiting.charge(t)
	p.outbox.add(p.retrier.failedRecord(t, f, decision{action: toDLQ, reason: delay.ReasonNonRetryable}, p.c.opts.calendarTime(p.now)))
}

// endSearch tells the other partitions once the culprit's dead letter is committed. Any earlier, a second culprit there could
// crash the process first, at every restart. In this partition the search goes on, because such records tend to come together.
func (g *crashGuard) endSearch() {
	written := g.culprit != nil && g.culprit.rec == nil
	if !written || !g.p.commits.markStored() {
		return
	}
	g.culprit = nil
	for _, other := range g.p.c.owned() {
		if other != g.p {
			other.box.post(other.guard.causeFound)
		}
	}
}

// causeFound ends the search in a partition without a suspect, because another partition's record explains the crashes.
func (g *crashGuard) causeFound() {
	if g.count.suspect.crashes == 0 {
		g.count.reset()
	}
}

const (
	// isolateAfter is the number of crashes at one place after which records are handled one at a time. A single crash
	// is usually no record's fault, and should cost no throughput.
	isolateAfter = 2
	// maxUncommitted is how many completed records may await their commit before the partition starts no more.
	maxUncommitted = 2 * runLength
	// crashRecords and crashIntervals bound how far a crashed worker was ahead of its last commit: in records, and in
	// commit intervals.
	crashRecords   = 1000
	crashIntervals = 3
	// isolationIdle ends the isolation of a partition without records, which cannot have caused the crashes.
	isolationIdle = time.Minute
)

// crashCount knows how often a partition's owners have crashed at its current place, and decides when that place is passed.
type crashCount struct {
	opts *ConsumerOptions
	crashMark
	place int64 // the committed offset at the last crash

	firstCall   time.Time
	lastPending time.Time     // when the partition last had an incomplete record
	cleared     int           // records that were handled alone without a crash
	clearedTime time.Duration // their time in the handler
}

func (c *crashCount) isolating() bool { return c.crashes >= isolateAfter }

// exceeded reports whether the record at this offset must be dead-lettered.
func (c *crashCount) exceeded(at int64) bool { return c.suspect.crashesAt(at) >= c.opts.MaxCrashes }

// mark returns the mark to commit. If working is set, it counts one more crash, and one more for alone unless that is nil.
func (c *crashCount) mark(working bool, alone *task) crashMark {
	m := c.crashMark
	if working {
		m.crashes = min(m.crashes+1, isolateAfter)
	}
	if working && alone != nil {
		m.suspect = suspect{offset: alone.offset, crashes: c.suspect.crashesAt(alone.offset) + 1}
	}
	if m.suspect.crashes > 0 {
		m.crashes = isolateAfter
	}
	return m
}

// review forgets the crashes once the partition is past all records that can have caused them.
func (c *crashCount) review(now time.Time, g *taskList) {
	if g.first != nil || c.lastPending.IsZero() {
		c.lastPending = now
	}
	if c.suspect.offset < g.watermark() { // Kafka has deleted it.
		c.suspect = suspect{}
	}
	if c.crashes == 0 || !c.passed(now, g) {
		return
	}
	// No crash is that far ahead of its commit. A stored commit can have a wholly random nonce that reads as such a suspect.
	if c.suspect.offset >= g.next {
		c.suspect = suspect{}
	}
	c.reset()
}

func (c *crashCount) passed(now time.Time, g *taskList) bool {
	reach := crashIntervals * c.opts.CommitInterval
	if c.isolating() {
		searched := c.cleared >= crashRecords || c.clearedTime >= reach*time.Duration(c.opts.Workers)
		idle := now.Sub(c.lastPending) >= isolationIdle && c.suspect.crashes == 0
		return searched || idle
	}
	moved := g.watermark() > c.place
	survived := !c.firstCall.IsZero() && now.Sub(c.firstCall) >= reach
	return moved && survived
}

// reset forgets the crashes, except those of a record whose dead letter is not yet written.
func (c *crashCount) reset() {
	c.crashes = 0
	if c.suspect.crashes < c.opts.MaxCrashes {
		c.suspect = suspect{}
	}
}

// clear counts a record that was handled alone. A slow one counts as one interval, since others may have run beside it.
func (c *crashCount) clear(took time.Duration) {
	c.cleared++
	c.clearedTime += min(took, c.opts.CommitInterval)
}

func (c *crashCount) completed(at int64) {
	if c.suspect.offset == at {
		c.suspect = suspect{}
	}
}

// truncated forgets a suspect at or above the log's new end, because another record will get its offset.
func (c *crashCount) truncated(end int64) {
	if c.suspect.offset >= end {
		c.suspect = suspect{}
	}
}

// crashMark is what a commit tells the partition's next owner about crashes. A process cannot commit its own crash, so it
// counts one before it calls the handler, and takes that back when the call or its ownership ends in order.
type crashMark struct {
	crashes int // at this place in the partition, up to isolateAfter
	suspect suspect
}

// suspect is a record that was the only one with a handler when the process crashed. The zero value is no record.
type suspect struct {
	offset  int64
	crashes int
}

func (s suspect) crashesAt(at int64) int {
	if s.offset != at {
		return 0
	}
	return s.crashes
}

// A mark is stored in the commit's nonce, which every release accepts with any value. From the highest bit:
//
//	markTag 16, crashes 2, the suspect's crashes 4, the low bits of its offset 26, the low bits of the writer's nonce 16
const (
	markTag = 0xc7a5

	tagShift            = 48
	crashesShift        = 46
	suspectCrashesShift = 42
	suspectOffsetShift  = 16

	crashesMask       = 1<<2 - 1
	highestMaxCrashes = 1<<4 - 1
	suspectOffsetMask = 1<<26 - 1
	writerMask        = 1<<16 - 1
)

// nonce returns the nonce for a commit of the given offset. It leaves out a suspect whose offset would be ambiguous.
func (m crashMark) nonce(writer uint64, committed int64) uint64 {
	if m.crashes == 0 {
		return unmarked(writer)
	}
	nonce := markTag<<tagShift | uint64(m.crashes)<<crashesShift | writer&writerMask
	if distance := m.suspect.offset - committed; 0 <= distance && distance <= suspectOffsetMask {
		nonce |= uint64(m.suspect.crashes) << suspectCrashesShift
		nonce |= uint64(m.suspect.offset&suspectOffsetMask) << suspectOffsetShift
	}
	return nonce
}

// unmarked returns a writer's nonce for a commit without a mark. It lacks the highest bit of markTag, so it never looks like one.
func unmarked(writer uint64) uint64 { return writer &^ (1 << 63) }

// markOf returns the mark of a commit, which may be nil.
func markOf(commit *offset.Set) crashMark {
	if commit == nil || commit.Nonce>>tagShift != markTag {
		return crashMark{}
	}
	m := crashMark{crashes: int(commit.Nonce >> crashesShift & crashesMask)}
	if m.crashes > isolateAfter {
		return crashMark{}
	}
	crashes := int(commit.Nonce >> suspectCrashesShift & highestMaxCrashes)
	if m.crashes == isolateAfter && crashes > 0 {
		distance := (int64(commit.Nonce>>suspectOffsetShift) - commit.Offset) & suspectOffsetMask
		m.suspect = suspect{offset: commit.Offset + distance, crashes: crashes}
	}
	return m
}

// markedBy reports whether a commit's nonce holds a mark of the given writer.
func markedBy(nonce, writer uint64) bool {
	return nonce>>tagShift == markTag && nonce&writerMask == writer&writerMask
}
