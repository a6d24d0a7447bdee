package retry

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
)

// runLength is how many records a worker gets at a time where they are handled one after
// the other. It only saves handing over: each is done as soon as it is done.
const runLength = 256

// job is what a worker gets: records of one line.
type job struct {
	line  *line
	tasks []*task         // the partition's
	recs  []*delay.Record // theirs, for the worker
	// at is which of them is with the handler, or how the job stands. Whoever changes it
	// from a number to something else decides what became of that call: the worker when it
	// returns, or the partition when it has waited long enough.
	at    atomic.Int64
	began atomic.Int64 // when that call began, in ns since the consumer was made
	halt  atomic.Bool  // nothing more is begun
	seen  int          // the partition's own: so many have been taken for done
}

// How a job stands that is with no handler.
const (
	jobWaits     = -1 // for its worker
	jobReturned  = -2
	jobAbandoned = -3
)

// crew are a partition's workers.
type crew struct {
	jobs    chan *job // never full: a job is given only to a worker that is idle
	size    int
	idle    int
	running []*job
	present sync.WaitGroup // those not left behind
}

// dispatch gives work to whoever has none.
func (p *partition) dispatch(now time.Time) {
	c := &p.crew
	for c.idle > 0 || c.size < p.c.opts.Workers {
		full := p.full()
		at := p.lines.next(full)
		if at == nil {
			return
		}
		n := 1
		if p.lines.single && !full && at.queue[0].calls == 0 {
			n = min(runLength, len(at.queue))
		}
		j := &job{line: at, tasks: at.queue[:n:n], recs: make([]*delay.Record, n)}
		for i, t := range j.tasks {
			j.recs[i] = t.rec
		}
		j.at.Store(jobWaits)
		j.began.Store(int64(now.Sub(p.c.made)))
		if c.idle > 0 {
			c.idle--
		} else {
			c.size++
			c.present.Add(1)
			go p.work()
		}
		c.running = append(c.running, j)
		c.jobs <- j
	}
}

// work is a worker. It owns nothing: what it has to say it leaves in the mailbox.
func (p *partition) work() {
	var doing *job
	defer func() {
		if doing == nil {
			p.crew.present.Done()
			return
		}
		// The handler was left behind, or it has ended this goroutine.
		at := doing.at.Load()
		if at < 0 || !doing.at.CompareAndSwap(at, jobReturned) {
			p.c.returnedLate()
			return
		}
		p.box.post(func() {
			p.crew.size--
			p.crew.idle-- // returned counts the worker as idle
			p.returned(doing, int(at), exited())
		})
		p.crew.present.Done()
	}()
	for j := range p.crew.jobs {
		doing = j
		if !p.carryOut(j) {
			return
		}
		doing = nil
	}
}

// carryOut handles a job's records until one fails, and is false when the partition has
// given up waiting for one.
func (p *partition) carryOut(j *job) bool {
	o, now := &p.c.opts, time.Now()
	j.began.Store(int64(now.Sub(p.c.made)))
	j.at.Store(0)
	for i, rec := range j.recs {
		failed := handle(p.life, o, p.c.handler, rec, now.Add(o.HandlerTimeout))
		end := time.Now()
		p.metrics.seconds.Observe(end.Sub(now).Seconds())
		now = end
		if failed != nil || i+1 == len(j.recs) || j.halt.Load() || !p.within(now) {
			done := i
			if failed == nil {
				done++
			}
			if !j.at.CompareAndSwap(int64(i), jobReturned) {
				return false
			}
			p.box.post(func() { p.returned(j, done, failed) })
			return true
		}
		// In this order: whoever sees the next call's number sees when it began.
		j.began.Store(int64(now.Sub(p.c.made)))
		if !j.at.CompareAndSwap(int64(i), int64(i+1)) {
			return false
		}
	}
	return true
}

// returned takes a job back, of which so many records are done and the next has failed.
func (p *partition) returned(j *job, done int, failed *fault) {
	c := &p.crew
	c.running = slices.DeleteFunc(c.running, func(r *job) bool { return r == j })
	c.idle++
	p.settle(j, done)
	if failed == nil {
		p.lines.free(j.line)
		return
	}
	p.failed(j.line, j.tasks[done], failed)
}

// settle takes the first so many of a job for done.
func (p *partition) settle(j *job, done int) {
	n := done - j.seen
	if n <= 0 {
		return
	}
	p.hold(j.line, false)
	p.lines.done(j.line, n)
	for ; j.seen < done; j.seen++ {
		p.finish(j.tasks[j.seen])
	}
	p.vain = 0
	p.metrics.done.Add(float64(n))
}

// finish says that nothing is to be done for a record any more.
func (p *partition) finish(t *task) {
	p.letGo(t)
	p.progress.finish(t)
	p.commits.dirty = true
}

// collect looks how far the workers are.
func (p *partition) collect() {
	for _, j := range p.crew.running {
		if at := j.at.Load(); at > 0 {
			p.settle(j, int(at))
		}
	}
}

// halt lets the workers begin nothing more.
func (p *partition) halt() {
	for _, j := range p.crew.running {
		j.halt.Store(true)
	}
}

// patience is how long a call may take in all.
func (o *ConsumerOptions) patience() time.Duration { return o.HandlerTimeout + o.HandlerGrace }

// watch leaves behind the handlers that do not return, and says when to look again.
func (p *partition) watch(now time.Time) (next time.Time) {
	for _, j := range slices.Clone(p.crew.running) {
		until := p.c.made.Add(time.Duration(j.began.Load()) + p.c.opts.patience())
		if now.Before(until) {
			if next.IsZero() || until.Before(next) {
				next = until
			}
			continue
		}
		p.abandon(j, hangs(p.c.opts.patience()))
	}
	return next
}

// abandon leaves a call behind with its worker. Nobody can end a handler that does not
// return; but the others need not wait for it.
func (p *partition) abandon(j *job, as *fault) {
	at := j.at.Load()
	if at < 0 || !j.at.CompareAndSwap(at, jobAbandoned) {
		return // it has returned just now
	}
	p.crew.size--
	p.crew.idle-- // returned counts the worker as idle
	p.crew.present.Done()
	p.log.Error("abandoned a handler that does not return", zap.Int64("offset", j.tasks[at].offset))
	p.c.leftBehind()
	p.returned(j, int(at), as)
}
