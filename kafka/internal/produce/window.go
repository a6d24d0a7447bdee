package produce

import (
	"errors"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/forward"
)

// Up to five batches of a partition are numbered and not over at a time: its window. A
// broker takes them only in the order of their numbers, and that is what keeps the order
// of the records:
//
//   - When a batch fails, all that follow it come back as well. They keep their numbers
//     and leave again in order. That the broker then refuses the followers as out of
//     order is a consequence and no loss of its memory; only the first of the window can
//     tell that the broker does not know us (see probeNext for when it is in doubt).
//   - Only the first of the window decides anything but to send again, and nothing is
//     decided before everything else of the window is answered: see applyDeferred.
//   - A batch that is written while one before it is in doubt stays in the window. The
//     lane hears in order, and the broker knows the numbers of the last five batches
//     only, so a sixth would make it forget the one in doubt.
//   - A broker that knows nothing of us takes any first number. It would take the second
//     batch for the first if the first failed, so the first travels alone until the
//     partition is proven: after a change of identity, of leader or of log, after a
//     failure, and after a pause.
//
// A transactional producer has the same window. What differs is what the first of it can
// lead to: where the partition would have to take another identity, all of it is given
// back, the transaction is aborted, and the numbers begin anew under the epoch that the
// coordinator gives after that.

const (
	// maxWindow is how many batches of a producer a broker knows again for a partition.
	maxWindow = 5
	// maxCoalesce is when an open batch does not wait any longer for the answer to the one
	// before it. Shorter makes many small batches on a busy broker, which works on one at
	// a time anyway; longer adds the way there and back on a long line once more.
	maxCoalesce = 25 * time.Millisecond
	// establishedFor is for how long a broker is sure to know us without hearing from us. It
	// forgets an idle producer after a day, but may be told to do so sooner.
	establishedFor = time.Minute
)

// deferredAction is what becomes of the first of a window, and with it of all that
// follow, as soon as nothing of the window is unanswered.
type deferredAction struct {
	outcome
	err   error
	block *sarama.ProduceResponseBlock
}

// inFlight counts the batches whose latest attempt is under way.
func (p *partitionState) inFlight() int {
	n := 0
	for _, b := range p.window {
		if b.inFlight {
			n++
		}
	}
	return n
}

// awaitsResponse says whether any attempt is under way, also one that does not count.
func (p *partitionState) awaitsResponse() bool {
	return slices.ContainsFunc(p.window, func(b *batch) bool { return b.attempts > 0 })
}

// busy says whether the partition has anything.
func (p *partitionState) busy() bool { return p.oldest() != nil }

// oldest is the first batch that is not over, nil if there is none.
func (p *partitionState) oldest() *batch {
	switch {
	case len(p.window) > 0:
		return p.window[0]
	case len(p.queue) > 0:
		return p.queue[0]
	}
	return p.open
}

// nextBatch is the batch to be sent next; nil if there is none or it is not its time.
func (p *partitionState) nextBatch() *batch {
	inFlight := p.inFlight()
	if p.deferred != nil || inFlight > 0 && !p.mayPipeline() {
		return nil
	}
	for _, b := range p.window[p.skipped:] {
		if !b.inFlight && !b.written {
			return b
		}
	}
	switch {
	case len(p.window) == maxWindow:
	case len(p.queue) > 0:
		if p.queue[0].rejected == nil {
			return p.queue[0]
		}
	case inFlight == 0 || p.overdue:
		// A batch that is not full had better wait for the answer and grow meanwhile.
		return p.open
	}
	return nil
}

// mayPipeline says whether a batch may leave while others are under way: behind them on
// the same connection, and none if each request might have to wait for the one before.
func (p *partitionState) mayPipeline() bool {
	return p.established && p.node != nil && p.conn == p.node.fast && !p.node.isolated(p)
}

// resendFrom brings a batch back, and all that follow it. What is under way may still succeed.
func (p *partitionState) resendFrom(b *batch) {
	for _, f := range p.window[max(slices.Index(p.window, b), 0):] {
		f.inFlight = false
	}
}

// resendAll brings everything back.
func (p *partitionState) resendAll() {
	if len(p.window) > 0 {
		p.resendFrom(p.window[0])
	}
}

// startAttempt numbers a candidate, unless it has its number, and puts it under way.
func (p *partitionState) startAttempt(b *batch, current identity) {
	if b == p.open {
		p.closeBatch()
	}
	if !b.sequenced {
		p.queue = slices.Delete(p.queue, 0, 1)
		p.window = append(p.window, b)
		p.sequence(b, current)
	}
	b.inFlight, b.lingering = true, false
	b.attempts++
	b.tries++
}

// sequence gives a batch its place in the partition's numbering, once.
func (p *partitionState) sequence(b *batch, current identity) {
	if b.sequenced {
		return
	}
	if p.id.generation == 0 {
		p.id = current
	}
	b.id, b.seq, b.sequenced = p.id, p.next, true
	p.next = nextSequence(p.next, len(b.records))
}

// nextSequence counts records; after 2^31-1 comes 0.
func nextSequence(first int32, n int) int32 {
	return int32((int64(first) + int64(n)) & 0x7fffffff)
}

// requeueWindow moves all of the window to the front of the queue, without numbers. What is
// written ends here: the broker cannot have taken it without what is before it, unless it
// has lost that since, and then there is no order left to keep.
func (l *eventLoop) requeueWindow(p *partitionState) {
	back := make([]*batch, 0, len(p.window))
	for _, b := range p.window {
		if b.written {
			l.complete(b, nil, false)
			continue
		}
		b.sequenced = false
		back = append(back, b)
	}
	clear(p.window)
	p.window, p.deferred, p.skipped = p.window[:0], nil, 0
	p.queue = slices.Insert(p.queue, 0, back...)
}

// rewindSequence takes back the numbers of the whole window, of which nothing may be
// unanswered and the first is certainly in no log. So the others are in no log either.
// But a request for one of them that was lost may still be waiting in the broker, which
// would take it for the next as soon as the numbers came that far again. Another producer
// id keeps it out: under the old one nothing will ever lead up to it. (The next epoch
// would do as well, but there are brokers that count epochs for all partitions at once.)
//
// In a transaction the numbers lead up to it only if all that was before it is written, in
// smaller batches: then it is the same batch, and known again. Otherwise the transaction is
// aborted.
func (l *eventLoop) rewindSequence(p *partitionState) {
	if len(p.window) == 0 {
		return
	}
	p.next = p.window[0].seq
	ambiguous := false
	for _, b := range p.window {
		ambiguous = ambiguous || b.ambiguous || b.written
		b.ambiguous = false
	}
	l.requeueWindow(p)
	if ambiguous && l.transaction == nil {
		l.resetIdentity(p, false)
	}
}

// applyDeferred does what the first of a window has been sentenced to, once nothing of the
// window is unanswered: until then what follows may not get other numbers.
func (l *eventLoop) applyDeferred(p *partitionState, now time.Time) {
	s := p.deferred
	if s == nil || p.awaitsResponse() {
		return
	}
	p.deferred = nil
	switch b := p.window[0]; {
	case l.transaction != nil && s.action == actionResequence:
		l.failAll(p, partitionError(p, forward.Fatal, s.err), now)
	case s.action == actionSplit && b.restamp(s.err, now):
		l.resend(p, s.err, outcome{class: forward.Transient}, now)
	case s.action == actionSplit:
		l.split(p, b, partitionError(p, s.class, s.err), s.block, now)
	case s.action == actionFail && p.allUnwritten():
		l.failAll(p, partitionError(p, s.class, s.err), now)
	case s.action == actionResequence && p.probeNext(s.err):
		l.schedule(p, now)
	default:
		if s.action == actionResequence {
			l.resequence(p, s.err)
		}
		l.resend(p, s.err, s.outcome, now)
	}
}

// probeNext lets the next batch in doubt tell what became of those before it, and says
// whether there is one. A broker that was stopped in good order knows the last batch of a
// producer only, so it calls those before it out of order although it has them. But it takes
// a number only after the one before: if it knows a later batch, or takes it now, all before
// are written. Only if it takes none of them has it lost them.
func (p *partitionState) probeNext(err error) bool {
	next := p.skipped + 1
	if !errors.Is(err, sarama.ErrOutOfOrderSequenceNumber) || !p.window[0].ambiguous || next >= len(p.window) {
		return false
	}
	b := p.window[next]
	if !b.ambiguous && !b.written {
		return false // Nor is anything behind it.
	}
	b.ambiguous, b.written = true, false // It may have been lost since.
	p.skipped = next
	return true
}

// resolveSkipped takes those that were passed over for written, because a later one is. There must
// be room for them before it in the log. If there is not, it is another log, of a topic that
// was made again: that refuses every number but 0 while it is empty, and takes any when
// somebody has written to it.
func (p *partitionState) resolveSkipped(b *batch) {
	start := b.offset
	for _, before := range p.window[:p.skipped] {
		start -= int64(len(before.records))
	}
	switch {
	case p.skipped == 0:
	case start < p.end:
		p.deferred = &deferredAction{outcome: classify(sarama.ErrUnknownProducerID), err: sarama.ErrUnknownProducerID}
	default:
		for _, before := range p.window[:p.skipped] {
			before.written, before.offset = true, NoOffset
		}
	}
	p.skipped = 0
	if b.offset != NoOffset {
		p.end = b.offset + int64(len(b.records))
	}
}

// pop removes the oldest batch, nil if there is none.
func (p *partitionState) pop() *batch {
	if len(p.window)+len(p.queue) == 0 {
		p.closeBatch()
	}
	list := &p.window
	if len(p.window) == 0 {
		list = &p.queue
	}
	if len(*list) == 0 {
		return nil
	}
	b := (*list)[0]
	*list = slices.Delete(*list, 0, 1)
	p.skipped = 0
	return b
}
