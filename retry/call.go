package retry

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/clone"
	"delay-scheduler/internal/base/wait"
)

// call holds the context and the record for one handler call. The record is a deep copy, so a handler that
// changes it affects neither the next attempt nor the retry.
type call struct {
	callContext
	rec delay.Record
}

// callContext is a handler's context. It ends at the handler timeout or when the partition is revoked. It creates
// its timer on first use, because a timer would double the cost of a call and most fast handlers never need one.
type callContext struct {
	parent   context.Context //nolint:containedctx // it is one itself
	deadline time.Time

	mu   sync.Mutex      // guards what follows
	real context.Context //nolint:containedctx // likewise
	end  context.CancelFunc
	over bool
}

var _ context.Context = (*callContext)(nil)

// Deadline implements context.Context.
func (c *callContext) Deadline() (time.Time, bool) { return c.deadline, true }

// Done implements context.Context.
func (c *callContext) Done() <-chan struct{} { return c.inner().Done() }

// Err implements context.Context.
func (c *callContext) Err() error { return c.inner().Err() }

// Value implements context.Context. It delegates to the wrapped standard context. That lets context.WithCancel attach a
// child context directly, instead of starting a goroutine to watch this one.
func (c *callContext) Value(key any) any {
	c.mu.Lock()
	behind := c.real
	c.mu.Unlock()
	if behind == nil {
		behind = c.parent
	}
	return behind.Value(key)
}

func (c *callContext) inner() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.real == nil {
		c.real, c.end = context.WithDeadline(c.parent, c.deadline)
		if c.over {
			c.end()
		}
	}
	return c.real
}

// finish cancels the context after the handler returns, even if the handler has kept a reference to the context.
func (c *callContext) finish() {
	c.mu.Lock()
	c.over = true
	end := c.end
	c.mu.Unlock()
	if end != nil {
		end()
	}
}

// fault describes a handler call that failed or snoozed.
type fault struct {
	kind                  Kind
	class, message, stack string
	cause                 string        // the cause label of handler_failures_total
	late                  bool          // the handler exceeded its timeout
	retryAfter            time.Duration // the delay that the handler asked for with After, or 0
	snooze                time.Duration // the wait that the handler asked for with Snooze; 0 for a failure
}

// The values of the cause label in handler_failures_total.
const (
	causeTemporary   = "temporary"
	causePermanent   = "permanent"
	causeUndecodable = "undecodable"
	causePanic       = "panic"
	causeTimeout     = "timeout"
)

var causes = []string{causeTemporary, causePermanent, causeUndecodable, causePanic, causeTimeout}

func causeOf(k Kind) string {
	switch k {
	case KindPermanent:
		return causePermanent
	case KindUndecodable:
		return causeUndecodable
	case KindTemporary:
	}
	return causeTemporary
}

func goexitFault() *fault {
	return &fault{kind: KindPermanent, cause: causePanic, class: "exit", message: "the handler ended its goroutine (runtime.Goexit, or a test's FailNow)"}
}

func hangFault(after time.Duration) *fault {
	return &fault{kind: KindTemporary, cause: causeTimeout, class: "timeout", late: true, message: "the handler had not returned after " + after.String()}
}

// handle calls the handler, and returns nil or the classified failure. It recovers panics in the handler,
// in a Rule, and in the methods of the returned error, which may be a typed nil pointer.
func handle(parent context.Context, o *ConsumerOptions, h Handler, rec *delay.Record, deadline time.Time) (failed *fault) {
	c := &call{callContext: callContext{parent: parent, deadline: deadline}, rec: clone.Record(rec)}
	defer func() {
		c.finish()
		if v := recover(); v != nil {
			failed = &fault{kind: KindPermanent, cause: causePanic, class: "panic", message: fmt.Sprintf("panic: %v", v), stack: trimPanicStack(debug.Stack())}
		}
	}()
	err := h(&c.callContext, &c.rec)
	if err == nil {
		return nil
	}
	if wait := snoozeOf(err); wait > 0 {
		return &fault{class: snoozeClass, message: err.Error(), snooze: wait}
	}
	k := kindOf(err, o.Rules)
	f := &fault{kind: k, cause: causeOf(k), class: classOf(err), message: err.Error(), retryAfter: retryAfterOf(err)}
	f.late = !time.Now().Before(deadline)
	if f.late && k == KindTemporary {
		f.cause = causeTimeout
	}
	return f
}

// trimPanicStack removes the runtime's frames above the line that panicked, to leave room for the service's own frames.
func trimPanicStack(stack []byte) string {
	text := string(stack)
	if _, below, found := strings.Cut(text, "\npanic("); found {
		// Skip the rest of the panic line, and the runtime's file position after it.
		if lines := strings.SplitN(below, "\n", 3); len(lines) == 3 {
			return lines[2]
		}
	}
	return text
}

// classOf returns the error class by which failures are grouped. That is the result of the error's Class method, if
// any. Otherwise it is the name of the first type in the error chain that is not a plain text error or a wrapper.
func classOf(err error) string {
	if named, ok := errors.AsType[interface {
		error
		Class() string
	}](err); ok {
		return named.Class()
	}
	for ; err != nil; err = errors.Unwrap(err) {
		switch name := fmt.Sprintf("%T", err); name {
		case "*retry.failure", "*retry.afterError", "*retry.snoozeError",
			"*fmt.wrapError", "*fmt.wrapErrors", "*errors.joinError", "*errors.errorString":
		default:
			return strings.TrimPrefix(name, "*")
		}
	}
	return "error"
}

// processCalls is shared by all consumers with MaxCrashes, because a handler of any of them can end the process.
var processCalls callLock

// callLock is a fair readers-writer lock that partitions hold while they call the handler. It never blocks: a partition is
// known by its mailbox, and is woken when it gets the lock or should release it.
type callLock struct {
	abandoned atomic.Int64 // hung handlers, which keep running without the lock

	mu        sync.Mutex // guards the fields below
	holders   map[*mailbox]bool
	exclusive bool // how the holders hold it
	waiting   []lockRequest
}

type lockRequest struct {
	box       *mailbox
	exclusive bool
}

// acquire reports whether the partition has the lock. If not, its request stays queued until release.
func (l *callLock) acquire(box *mailbox, exclusive bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	request := lockRequest{box, exclusive}
	switch {
	case l.holders[box] || l.position(box) >= 0:
	case len(l.waiting) == 0 && l.allows(request):
		l.grant(request)
	default:
		l.waiting = append(l.waiting, request)
		for holder := range l.holders {
			wait.Signal(holder.wake)
		}
	}
	return l.holders[box]
}

// release gives up the partition's lock or request, if it has one.
func (l *callLock) release(box *mailbox) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.holders, box)
	if i := l.position(box); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	}
	for len(l.waiting) > 0 && l.allows(l.waiting[0]) {
		l.grant(l.waiting[0])
		wait.Signal(l.waiting[0].box.wake)
		l.waiting = slices.Delete(l.waiting, 0, 1)
	}
}

func (l *callLock) contended() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.waiting) > 0
}

func (l *callLock) position(box *mailbox) int {
	return slices.IndexFunc(l.waiting, func(r lockRequest) bool { return r.box == box })
}

func (l *callLock) allows(r lockRequest) bool {
	shared := !l.exclusive && !r.exclusive
	return shared || len(l.holders) == 0
}

func (l *callLock) grant(r lockRequest) {
	if l.holders == nil {
		l.holders = map[*mailbox]bool{}
	}
	l.holders[r.box] = true
	l.exclusive = r.exclusive
}

// runLength is the most records that a partition's only worker gets at once, which saves handoffs between
// goroutines. Such a batch does not delay commits, because each record counts as complete as soon as it is handled.
const runLength = 256

// job is a series of records from one keyQueue that one worker handles in order.
type job struct {
	queue *keyQueue
	tasks []*task         // used only by the partition's goroutine
	recs  []*delay.Record // the tasks' records, for the worker
	// The field at is the index of the record being handled, or one of jobWaits, jobReturned and jobAbandoned. The
	// worker changes it when the handler returns, and the partition's goroutine changes it on a timeout. Both use
	// compare-and-swap, so only one of them decides the result of the handler call.
	at    atomic.Int64
	began atomic.Int64 // when the current call began, in ns since the consumer was created
	halt  atomic.Bool  // tells the worker to start no further record
	seen  int          // how many of the tasks are completed; used only by the partition's goroutine
}

// The values of job.at while no handler is running.
const (
	jobWaits     = -1 // it waits for a worker, or for its first record's key
	jobReturned  = -2
	jobAbandoned = -3
)

func (o *ConsumerOptions) abandonAfter() time.Duration { return o.HandlerTimeout + o.HandlerGrace }

// workerPool runs a partition's handler calls, and abandons those that do not return. The methods work, runJob,
// awaitKey, call and mayCall run on the worker goroutines; all other methods run on the partition's goroutine.
type workerPool struct {
	c       *Consumer
	ctx     context.Context //nolint:containedctx // the parent of the handlers' contexts
	box     *mailbox
	lease   *lease
	keys    *keyLocks
	log     *zap.Logger
	seconds prometheus.Observer
	// onReturn receives each finished job, the number of records that succeeded, and any failure.
	onReturn func(j *job, done int, f *fault)

	jobs    chan *job // never full, because a job is sent only to an idle worker
	size    int       // the number of workers, not counting those abandoned as hung
	idle    int
	running []*job
	present sync.WaitGroup // lets close wait for the workers, except those abandoned as hung
}

func (w *workerPool) available() bool { return w.idle > 0 || w.size < w.c.opts.Workers }

func (w *workerPool) busy() bool { return len(w.running) > 0 }

// start gives the first n records of a queue to a worker, which must be available.
func (w *workerPool) start(q *keyQueue, n int, now time.Time) {
	j := &job{queue: q, tasks: q.tasks[:n:n], recs: make([]*delay.Record, n)}
	for i, t := range j.tasks {
		j.recs[i] = t.rec
	}
	j.at.Store(jobWaits)
	j.began.Store(int64(now.Sub(w.c.clock.start)))
	if w.idle > 0 {
		w.idle--
	} else {
		w.size++
		w.present.Add(1)
		go w.work()
	}
	w.running = append(w.running, j)
	w.jobs <- j
}

// returned marks a job's worker as idle, and passes the job's result to the partition.
func (w *workerPool) returned(j *job, done int, failed *fault) {
	w.running = slices.DeleteFunc(w.running, func(r *job) bool { return r == j })
	w.idle++
	w.onReturn(j, done, failed)
}

// work is a worker goroutine. It reports its results through the partition's mailbox.
func (w *workerPool) work() {
	var doing *job
	defer func() {
		if doing == nil {
			w.present.Done()
			return
		}
		// The worker is exiting in the middle of a job: the job was abandoned as hung, or the handler called runtime.Goexit.
		at := doing.at.Load()
		if at < 0 || !doing.at.CompareAndSwap(at, jobReturned) {
			w.c.returnedLate()
			return
		}
		w.box.post(func() {
			w.size--
			w.idle-- // cancel out the increment in w.returned: this worker is gone, not idle
			w.returned(doing, int(at), goexitFault())
		})
		w.present.Done()
	}()
	for j := range w.jobs {
		doing = j
		if !w.runJob(j) {
			return
		}
		doing = nil
	}
}

// runJob handles a job's records until one fails or j.halt is set. It returns false if the job was abandoned as hung.
func (w *workerPool) runJob(j *job) bool {
	key := w.keys.idOf(j.recs[0].Key)
	if !w.keys.tryLock(key, j) && !w.awaitKey(key, j) {
		w.box.post(func() { w.returned(j, 0, nil) })
		return true
	}
	now := time.Now()
	j.began.Store(int64(now.Sub(w.c.clock.start)))
	j.at.Store(0)
	for i, rec := range j.recs {
		failed := w.call(j, key, rec, now)
		end := time.Now()
		w.seconds.Observe(end.Sub(now).Seconds())
		now = end
		proceed := failed == nil && i+1 < len(j.recs) && w.mayCall(j, now)
		if proceed {
			// If the key is taken, the next job waits for it, so that this job's records can be committed meanwhile.
			key = w.keys.idOf(j.recs[i+1].Key)
			proceed = w.keys.tryLock(key, j)
		}
		if !proceed {
			done := i
			if failed == nil {
				done++
			}
			if !j.at.CompareAndSwap(int64(i), jobReturned) {
				return false
			}
			w.box.post(func() { w.returned(j, done, failed) })
			return true
		}
		// Store the start time before the record's index, so that a goroutine that sees the new index also sees the new time.
		j.began.Store(int64(now.Sub(w.c.clock.start)))
		if !j.at.CompareAndSwap(int64(i), int64(i+1)) {
			w.keys.unlock(key, j)
			return false
		}
	}
	return true
}

// awaitKey waits until another partition's call for the key has ended. It returns false, without the key, if the job must
// no longer start.
func (w *workerPool) awaitKey(key keyID, j *job) bool {
	if w.keys.lock(key, j) && w.mayCall(j, time.Now()) {
		return true
	}
	w.keys.unlock(key, j)
	return false
}

// call calls the handler, and then frees the record's key, even if the handler ends its goroutine.
func (w *workerPool) call(j *job, key keyID, rec *delay.Record, now time.Time) *fault {
	defer w.keys.unlock(key, j)
	return handle(w.ctx, &w.c.opts, w.c.handler, rec, now.Add(w.c.opts.HandlerTimeout))
}

func (w *workerPool) mayCall(j *job, now time.Time) bool { return !j.halt.Load() && w.lease.valid(now) }

// halt tells the workers to start no further record of their jobs.
func (w *workerPool) halt() {
	for _, j := range w.running {
		j.halt.Store(true)
		w.keys.stopWaiting(w.keys.idOf(j.recs[0].Key), j)
	}
}

// abandonOverdue abandons the handlers that have run too long, and returns the next deadline, or zero.
func (w *workerPool) abandonOverdue(now time.Time) (next time.Time) {
	for _, j := range slices.Clone(w.running) {
		at := j.at.Load() // before began, or a call that starts in between would be charged with the wait for its key
		until := w.c.clock.start.Add(time.Duration(j.began.Load()) + w.c.opts.abandonAfter())
		if now.Before(until) {
			if next.IsZero() || until.Before(next) {
				next = until
			}
			continue
		}
		w.abandon(j, at, hangFault(w.c.opts.abandonAfter()))
	}
	return next
}

// abandon gives up on the hung call for a job's record at, and on its worker, and fails the record with f. The goroutine
// cannot be killed, but other records no longer wait for it.
func (w *workerPool) abandon(j *job, at int64, f *fault) {
	if at < 0 || !j.at.CompareAndSwap(at, jobAbandoned) {
		return // the handler has not started, or has just returned
	}
	w.keys.unlock(w.keys.idOf(j.recs[at].Key), j)
	w.size--
	w.idle-- // cancel out the increment in w.returned: this worker is gone, not idle
	w.present.Done()
	w.log.Error("abandoned a handler that does not return", zap.Int64("offset", j.tasks[at].offset))
	w.c.noteAbandoned()
	w.returned(j, int(at), f)
}

// abandonAll gives up on all running handler calls. It stops early if one has just returned and its result is not yet processed.
func (w *workerPool) abandonAll() {
	for w.busy() {
		before := len(w.running)
		w.abandon(w.running[0], w.running[0].at.Load(), hangFault(w.c.opts.HandlerGrace))
		if len(w.running) == before {
			return
		}
	}
}

func (w *workerPool) close() {
	close(w.jobs)
	w.present.Wait()
}
