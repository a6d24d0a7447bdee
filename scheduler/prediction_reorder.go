package scheduler

import (
	"math"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// Under exactly-once, records that are sent out of due order can fill a predicted commit. The code here restores that order.

const (
	// reorderAfter is how long sending may be blocked by full commit metadata before the partition is read again. Reading again
	// restores due order, which needs less metadata. The wait doubles, up to maxReorderAfter, while nothing is sent.
	reorderAfter    = 500 * time.Millisecond
	maxReorderAfter = time.Minute
	// Once that wait has grown to logOrderAfter, or the commit has no room for another attempt, due order is given up.
	logOrderAfter = 8 * reorderAfter
	// Reading pauses while too many records wait to be sent out of due order. It resumes anyway if none of them is sent for
	// exceptionsTimeout.
	exceptionsTimeout = 2 * time.Second
	// charactersPerException is the commit metadata reserved for each record that is sent out of due order, and so must be listed by
	// offset. It suffices however scattered the offsets are.
	charactersPerException = 8
)

// exceptionLimit limits how many records may wait to be sent out of due order, after such records have filled the commit metadata.
type exceptionLimit struct {
	active bool
	// logOrder stops all reading ahead, so that records are sent as they are read. That is slow, but needs neither index space nor
	// more than one new range in the commit.
	logOrder bool
	timeout  time.Duration // if longer, it replaces exceptionsTimeout: each named record waits for a scan of the log
	// size is how many records may wait to be sent out of due order. It halves each time the partition is read again, and grows by
	// one with each transaction. It is at least 1, because a single record needs no commit metadata.
	size      int
	count     int           // the last value of offset.Tracker.Exceptions: the offsets that the commit must list
	changedAt time.Duration // when the field count last changed, or reading was last allowed
}

func (l *exceptionLimit) activate(boot time.Duration) {
	l.active = true
	l.changedAt = boot
}

// readLimit returns how many more records may be read without filling the commit, up to chunk.
func (l *exceptionLimit) readLimit(store *pendingstore.Store, chunk int, boot time.Duration) int {
	if !l.active {
		return chunk
	}
	offsets := store.Offsets()
	count := offsets.Open()
	if store.HasDue() { // Until sending begins, a due record is not open.
		count = max(count, 1)
	}
	free := min(l.size-count, chunk)
	if !l.logOrder {
		count = offsets.Exceptions()
		free = int(min(max(int64(l.size-count), offsets.Described()), int64(chunk)))
	}
	if free > 0 || count != l.count {
		l.count = count
		l.changedAt = boot
	}
	// Resume reading if the records that wait to be sent out of due order are stuck. Their target is paused or failing, and
	// must not block other targets.
	if boot-l.changedAt >= max(l.timeout, exceptionsTimeout) {
		l.active = false
		return chunk
	}
	return max(free, 0)
}

// mergeWatch detects whether an extra read of the partition, made only to shrink the commit, is stuck. It stores the read position,
// the number of pending records, and when either last changed.
type mergeWatch struct {
	position  int64
	pending   int
	changedAt time.Duration
}

func (m *mergeWatch) unchangedFor(offsets *offset.Tracker, boot time.Duration) time.Duration {
	if m.position != offsets.Next() || m.pending != offsets.Pending() {
		*m = mergeWatch{position: offsets.Next(), pending: offsets.Pending(), changedAt: boot}
	}
	return boot - m.changedAt
}

func (r *predicted) full() bool { return r.fullSince != never || r.exceptions.active }

func (r *predicted) isBackInOrder(offsets *offset.Tracker) bool {
	reader := r.intake.reader
	if !r.intake.rebuild.done || reader.busy {
		return false
	}
	// The commit's other parts, such as rejected copies, may leave no room even for records in due order.
	nothingSent := r.rebuildDelay > reorderAfter && offsets.Pending() > 0
	needsReserve := nothingSent || len(r.committer.previous().metadata) > r.committer.limit*3/4
	if r.exceptions.logOrder && needsReserve {
		return false
	}
	return offsets.Next() >= reader.logEnd && offsets.Exceptions() == 0
}

// readLimit lets old records be read even if the commit is full. An unread record is not carried, so Kafka would delete it.
func (r *predicted) readLimit(store *pendingstore.Store, boot time.Duration) int {
	offsets := store.Offsets()
	chunk := r.scale.Of(readChunk)
	limit := 0
	if mergeIsRead := offsets.Merging() && !offsets.Restoring(); !mergeIsRead {
		limit = r.exceptions.readLimit(store, chunk, boot)
	}
	if limit == chunk {
		return limit
	}
	unread := r.intake.reader.unread
	return max(limit, r.carrier.wanted(unread[:min(len(unread), chunk)]))
}

// maxRefetching returns how many due records may wait for their payload to be refetched. While the commit metadata is nearly full,
// each transaction can send only a few records. Refetching more payloads would take the memory that those few records need.
func (r *predicted) maxRefetching() int {
	if r.exceptions.active {
		return r.exceptions.size
	}
	return math.MaxInt
}

func (r *predicted) commitsEarly(blocked bool) bool {
	if r.fullSince != never {
		return false
	}
	return blocked || r.exceptions.active
}

// rebuildFrom asks for the partition to be read again once the commit metadata has been full for rebuildDelay. Records are then
// sent in due order again, so the commit has fewer offsets to list.
func (r *predicted) rebuildFrom(offsets *offset.Tracker, boot time.Duration) snapshotFunc {
	if r.carrier.urgent() { // Nothing is carried during a rebuild.
		return nil
	}
	if offsets.Merging() {
		return r.endMerge(offsets, boot)
	}
	if r.fullSince == never || boot-r.fullSince < r.rebuildDelay {
		return nil
	}
	r.fullSince = never
	r.rebuildDelay = min(2*r.rebuildDelay, maxReorderAfter)
	r.exceptions.size = max(r.exceptions.size/2, 1)
	r.exceptions.count = 0
	reserveUsed := len(r.committer.previous().metadata) > r.committer.limit*7/8
	if r.rebuildDelay >= logOrderAfter || reserveUsed {
		r.exceptions.logOrder = true
		r.exceptions.timeout = max(r.rebuildDelay, logOrderAfter)
	}
	r.exceptions.activate(boot)
	r.log.Warn("the commit metadata has no room for more records that are sent out of due order: rebuilding", zap.Int("limit", r.committer.limit))
	// The last attempt to read the partition again never finished, and a new one would get stuck at the same offset. So first do an
	// extra read whose only purpose is to shrink the commit.
	if offsets.Restoring() && !r.exceptions.logOrder {
		r.merge = mergeWatch{changedAt: boot}
		return (*offset.Tracker).ForMerging
	}
	return (*offset.Tracker).Smallest
}

// endMerge asks for the partition to be read again normally, once the extra read that shrinks the commit has finished or is stuck.
func (r *predicted) endMerge(offsets *offset.Tracker, boot time.Duration) snapshotFunc {
	stuck := r.merge.unchangedFor(offsets, boot) >= max(exceptionsTimeout, r.rebuildDelay)
	merged := !offsets.Restoring() && offsets.Exceptions() == 0
	if !merged && !stuck {
		return nil
	}
	r.exceptions.activate(boot)
	return (*offset.Tracker).Smallest
}
