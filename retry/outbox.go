package retry

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
)

const (
	// A topic that does not take a record is asked again after a pause, with one record;
	// the others wait behind it. The producer refuses at once what comes sooner than the
	// first.
	firstPause = time.Second
	lastPause  = 30 * time.Second
	// maxWaitingBytes is what the records that wait may take in the whole process. Then a
	// partition of which some wait takes no new ones.
	maxWaitingBytes = 64 << 20
)

// leanMessage is what is left of an error's text where there is little room.
const leanMessage = 256

// form is how much of a record is sent.
type form uint8

const (
	whole   form = iota
	lean         // without stack and message, which may be what is too much
	pointer      // only where the record is
)

// parcel is a record that failed, on its way to the topic that takes it over.
type parcel struct {
	task    *task
	why     delay.Failure
	reason  delay.Reason // of a dead letter; empty: a retry
	topic   string
	form    form
	dialect delay.Dialect
}

// out makes the record to send.
func (x *parcel) out() delay.Outgoing {
	why := x.why
	if x.form != whole {
		why.Stack = ""
		why.Message = strings.ToValidUTF8(why.Message[:min(len(why.Message), leanMessage)], "")
	}
	var out delay.Outgoing
	switch {
	case x.reason == "":
		out = why.Retry(x.task.rec, x.topic)
	case x.form == pointer:
		return why.Pointer(x.task.rec, x.topic, x.reason)
	default:
		out = why.DeadLetter(x.task.rec, x.topic, x.reason)
	}
	out.Headers = x.dialect.Annotate(out.Headers)
	return out
}

// way is what is known of a topic that takes over records.
type way struct {
	topic     string
	waiting   []*parcel
	flying    int
	failed    int // times in a row
	notBefore time.Time
	told      bool
}

// open says whether something may be sent now, and how much.
func (w *way) open(now time.Time) int {
	switch {
	case w.failed == 0:
		return len(w.waiting)
	case w.flying > 0 || now.Before(w.notBefore):
		return 0
	}
	return min(1, len(w.waiting))
}

// outbox is all that waits for other topics.
type outbox struct {
	ways  map[string]*way
	count int // waiting or under way
}

func (b *outbox) add(x *parcel) {
	b.count++
	b.way(x.topic).waiting = append(b.way(x.topic).waiting, x)
}

func (b *outbox) way(topic string) *way {
	w := b.ways[topic]
	if w == nil {
		w = &way{topic: topic}
		b.ways[topic] = w
	}
	return w
}

// busy says whether something will be decided soon: it is under way, or may go.
func (b *outbox) busy(now time.Time) bool {
	for _, w := range b.ways {
		if w.flying > 0 || w.open(now) > 0 {
			return true
		}
	}
	return false
}

// next is when a topic in trouble is asked again; zero: none is.
func (b *outbox) next() (next time.Time) {
	for _, w := range b.ways {
		if w.failed > 0 && w.flying == 0 && len(w.waiting) > 0 && (next.IsZero() || w.notBefore.Before(next)) {
			next = w.notBefore
		}
	}
	return next
}

// parcel packs a record that failed.
func (p *partition) parcel(t *task, f *fault, s sentence) *parcel {
	x := &parcel{task: t, why: *p.failure(f), reason: s.reason, topic: p.route.dead, dialect: p.route.dialect}
	if s.course == handBack {
		x.topic = p.route.retries[s.rung]
	}
	if s.why != "" {
		x.why.Message = s.why + "; " + x.why.Message
	}
	x.why.Earlier, x.why.Since = t.rounds, t.first
	return x
}

// ship sends what may go, and says when a topic in trouble is to be asked again. With a
// transactor the records go with their offsets (see transact).
func (p *partition) ship() (next time.Time) {
	if p.c.opts.ExactlyOnce {
		return p.transact()
	}
	for _, w := range p.outbox.ways {
		n := w.open(p.now)
		for _, x := range w.waiting[:n] {
			w.flying++
			p.c.parts.Outlet.Send(x.out(), func(err error) {
				p.box.post(func() { p.answered(w, x, err) })
			})
		}
		w.waiting = w.waiting[n:]
	}
	return p.outbox.next()
}

// answered takes what became of a record that was sent.
func (p *partition) answered(w *way, x *parcel, err error) {
	w.flying--
	switch {
	case err == nil:
		p.taken(w, x)
	case errors.Is(err, ErrTooLarge), errors.Is(err, ErrRejected):
		p.shrink(w, x, err)
	default:
		if errors.Is(err, ErrFatal) {
			p.c.fail(fmt.Errorf("write a failed record to %s: %w", w.topic, err))
		}
		// It passes. Where nobody knows, the record goes once more: at least once.
		w.waiting = append(w.waiting, x)
		p.trouble(w, err)
	}
}

// taken completes a record: all replicas have what stands for it.
func (p *partition) taken(w *way, x *parcel) {
	p.outbox.count--
	p.finish(x.task)
	if x.reason == "" {
		p.metrics.retried.Inc()
	} else {
		p.metrics.buried.Inc()
	}
	if w.told {
		p.log.Info("the topic accepts records again", zap.String("to", w.topic), zap.Int("waiting", len(w.waiting)))
	}
	w.failed, w.told = 0, false
}

// trouble lets a topic rest.
func (p *partition) trouble(w *way, err error) {
	if w.failed > 0 && p.now.Before(w.notBefore) {
		return // of many that were under way
	}
	w.notBefore = p.now.Add(min(firstPause<<min(w.failed, 10), lastPause))
	w.failed++
	if !w.told {
		w.told = true
		p.log.Warn("cannot write failed records; others are handled until MaxWaiting is reached",
			zap.String("to", w.topic), zap.Int("waiting", len(w.waiting)), zap.Error(err))
	}
}

// shrink goes on with less of a record that a topic will never take: a retry without the
// text of the error, then a dead letter, then, after a size error only, a pointer.
func (p *partition) shrink(w *way, x *parcel, err error) {
	large := errors.Is(err, ErrTooLarge)
	switch {
	case large && x.form == whole:
		x.form = lean
	case x.reason == "":
		x.reason = delay.ReasonTargetRefused
		if large {
			x.reason = delay.ReasonRecordTooLarge
		}
		x.why.Message = fmt.Sprintf("%s does not take it (%v); it failed with: %s", w.topic, err, x.why.Message)
		x.topic = p.route.dead
	case large && x.form != pointer:
		x.form = pointer
	default:
		// The dead-letter topic is misconfigured (compacted, validating, or with a tiny size
		// limit). The record waits for an operator.
		w.waiting = append(w.waiting, x)
		p.trouble(w, err)
		return
	}
	to := p.outbox.way(x.topic)
	to.waiting = append(to.waiting, x)
}

// keep makes a record that will wait its own: else it would keep all that was read with it.
func (p *partition) keep(t *task) {
	if t.weight > 0 {
		return
	}
	t.rec, t.weight = owned(t.rec)
	p.c.waiting.Add(t.weight)
	p.metrics.waiting.Inc()
}

// letGo ends a record's waiting.
func (p *partition) letGo(t *task) {
	if t.weight > 0 {
		p.c.waiting.Add(-t.weight)
		p.metrics.waiting.Dec()
		t.weight = 0
	}
}

// hold lets a line wait for its first record, or go on.
func (p *partition) hold(at *line, held bool) {
	if at.held == held {
		return
	}
	p.lines.hold(at, held)
	for _, t := range at.queue {
		if held {
			p.keep(t)
		} else {
			p.letGo(t)
		}
	}
}

// full says that too much waits for new records to be begun.
func (p *partition) full() bool {
	n := p.outbox.count + p.lines.held
	return n >= p.c.opts.MaxWaiting || n > 0 && p.c.waiting.Load() >= maxWaitingBytes
}

// taskBytes is about what a record takes beside its own bytes.
const taskBytes = 512

// owned copies a record out of what it was read with.
func owned(rec *delay.Record) (*delay.Record, int64) {
	size := len(rec.Key) + len(rec.Value)
	for i := range rec.Headers {
		size += len(rec.Headers[i].Key) + len(rec.Headers[i].Value)
	}
	buffer := make([]byte, 0, size)
	take := func(b []byte) []byte {
		if b == nil {
			return nil
		}
		from := len(buffer)
		buffer = append(buffer, b...)
		return buffer[from:len(buffer):len(buffer)]
	}
	c := *rec
	c.Key, c.Value = take(rec.Key), take(rec.Value)
	c.Headers = make([]delay.Header, len(rec.Headers))
	for i, h := range rec.Headers {
		c.Headers[i] = delay.Header{Key: take(h.Key), Value: take(h.Value)}
	}
	return &c, int64(size) + taskBytes + int64(len(rec.Headers))*48
}
