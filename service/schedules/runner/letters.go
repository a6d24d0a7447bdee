package runner

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio"
)

const (
	// maxLetterBytes limits the dead letters that wait in memory for their topic.
	maxLetterBytes = 8 << 20
	// letterBytes is the memory of a waiting dead letter, besides its record.
	letterBytes = 256
	// noOverflow is letters.overflow while every dead letter has fit in the queue. It is above every offset.
	noOverflow = math.MaxInt64
	// letterBackoff is the time between attempts to write to a failing dead-letter topic. resolveTimeout limits the topic lookup
	// in each attempt, during which no runs are written. It doubles while lookups take longer, up to letterBackoff.
	letterBackoff  = 5 * time.Second
	resolveTimeout = 500 * time.Millisecond
)

// letter is a dead letter that is not written yet: an invalid schedule record, or a run that the source topic rejected.
type letter struct {
	message delay.Message
	why     delay.Refusal
	offset  int64 // the offset of the schedule's record in the schedule topic
	run     bool  // message is the finished dead letter of a run
	pointer bool  // write only the position of the schedule's record, without the payload
}

// letters queues a partition's dead letters separately from its runs, so that a failing dead-letter topic stops no schedule.
type letters struct {
	from    int64 // invalid schedule records below this offset are already dead-lettered
	waiting []letter
	bytes   int
	// overflow is the offset of the first invalid schedule record that did not fit in the queue, or noOverflow. Once the
	// queue is empty, the log is read again to find the records that were left out.
	overflow int64
	retryAt  time.Time
	timeouts int // consecutive lookups that took too long
	// refusedBefore lists the records that the partition's previous owner found over a limit. It is set only during
	// the first read of the log.
	refusedBefore *spec.Refusals
}

// written reports whether a refused schedule record has been dead-lettered before. An old record has not if it is over a
// limit for the first time, as after the limit was lowered.
func (l *letters) written(offset int64, why *delay.Refusal) bool {
	newlyOver := why.Reason == delay.ReasonScheduleLimit && l.refusedBefore != nil && !l.refusedBefore.Contains(offset)
	return offset < l.from && !newlyOver
}

func (l *letters) add(rec *delay.Record, one letter) {
	if l.bytes >= maxLetterBytes || l.overflow != noOverflow {
		if !one.run {
			l.overflow = min(l.overflow, one.offset)
		}
		return
	}
	one.message = delay.Pack(rec, nil, nil)
	l.waiting = append(l.waiting, one)
	l.bytes += len(one.message) + letterBytes
}

// doneBelow returns the offset to commit: every invalid schedule record below it has been dead-lettered.
func (l *letters) doneBelow(position int64) int64 {
	if i := slices.IndexFunc(l.waiting, func(one letter) bool { return !one.run }); i >= 0 {
		return l.waiting[i].offset
	}
	return min(max(l.from, position), l.overflow)
}

// deadLetterRejected returns the records to write after an attempt to write runs has failed. It replaces each rejected run with its
// dead letter, so that the commit never passes a run that is in neither topic. While the dead-letter topic fails, the dead letters
// are queued instead.
func (p *partition) deadLetterRejected(ctx context.Context, again, rejected []delay.Outgoing) (next []delay.Outgoing) {
	usable := len(rejected) > 0 && !time.Now().Before(p.letters.retryAt) && p.resolveDeadLetters(ctx) == nil
	for _, r := range slices.Concat(again, rejected) {
		t := r.Tag.(*ticket)
		queue := false
		switch {
		case r.Topic != p.source:
			queue = t.err.Class != kafkaio.Aborted
		case isPermanent(t.err):
			r = p.runLetter(&r)
			queue = !usable
		}
		if queue {
			p.letters.add(&delay.Record{Key: r.Key, Headers: r.Headers}, letter{offset: t.offset, run: true, pointer: true})
		} else {
			next = append(next, r)
		}
	}
	return next
}

// runLetter returns the dead letter of a run that the source topic has rejected permanently. It has the position of the
// schedule's record but no value. With a value, a dead-letter replay would write the run into the schedule topic.
func (p *partition) runLetter(run *delay.Outgoing) delay.Outgoing {
	t := run.Tag.(*ticket)
	why := delay.Refusal{Reason: delay.ReasonTargetRefused, Detail: p.source + " rejects the run: " + t.err.Error()}
	if t.err.Class == kafkaio.TooLarge {
		why.Reason = delay.ReasonRecordTooLarge
	}
	p.log.Error("the source rejects a run", zap.Int64("version_offset", t.offset), zap.Int64("due", t.due), zap.Error(t.err))
	message := delay.Pack(&delay.Record{Key: run.Key, Value: run.Value, Headers: run.Headers}, nil, nil)
	out := message.Pointer(delay.Origin{Topic: p.topic, Partition: p.id, Offset: t.offset}, p.rules.DeadLetter(p.source), why, p.now())
	out.Tag = &ticket{offset: t.offset}
	return out
}

// resolveDeadLetters returns why the dead-letter topic cannot be written, or nil.
func (p *partition) resolveDeadLetters(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, wait.Backoff(resolveTimeout, letterBackoff, p.letters.timeouts))
	defer cancel()
	err := p.producer.Resolve(ctx, p.rules.DeadLetter(p.source))
	if err != nil && ctx.Err() != nil {
		p.letters.timeouts++
		return err
	}
	p.letters.timeouts = 0
	if err != nil {
		return err
	}
	return nil
}

// sendLetters tries to write the waiting dead letters. It returns an error only if the consumer group's generation
// has ended.
func (p *partition) sendLetters(ctx context.Context) error {
	l := &p.letters
	if len(l.waiting) == 0 || time.Now().Before(l.retryAt) {
		return nil
	}
	topic := p.rules.DeadLetter(p.source)
	err := p.resolveDeadLetters(ctx)
	for err == nil && len(l.waiting) > 0 {
		err = p.attemptLetters(ctx, topic)
	}
	if err != nil && ended(ctx, err) {
		return err
	}
	detail := ""
	if err != nil {
		l.retryAt = time.Now().Add(letterBackoff)
		detail = fmt.Sprintf("dead letters wait for %s: %v", topic, err)
	}
	p.status.update(func(s *state) { s.letters = detail })
	return nil
}

// attemptLetters sends the waiting dead letters once, and keeps those that must be sent again.
func (p *partition) attemptLetters(ctx context.Context, topic string) error {
	l := &p.letters
	records := make([]delay.Outgoing, len(l.waiting))
	for i, one := range l.waiting {
		at := delay.Origin{Topic: p.topic, Partition: p.id, Offset: one.offset}
		switch {
		case one.run:
			rec := one.message.Record()
			records[i] = delay.Outgoing{Topic: topic, Key: rec.Key, Headers: rec.Headers}
		case one.pointer:
			records[i] = one.message.Pointer(at, topic, one.why, p.now())
		default:
			records[i] = one.message.DeadLetter(p.rules, at, topic, one.why, p.now(), nil)
		}
		records[i].Tag = &ticket{}
	}
	_, rejected, err := p.send(ctx, records, (&letters{from: l.from, overflow: l.overflow}).doneBelow(p.position))
	if err != nil && ended(ctx, err) {
		return err
	}
	sent := l.waiting
	l.waiting = nil
	l.bytes = 0
	for i, one := range sent {
		failure := records[i].Tag.(*ticket).err
		switch permanent := failure != nil && isPermanent(failure); {
		case failure == nil:
			continue
		case permanent && one.pointer:
			rec := one.message.Record()
			detail := p.mask.Refusal(&rec, &one.why)
			p.log.Error("the dead-letter topic rejects a dead letter", zap.Int64("version_offset", one.offset), zap.String("detail", detail), zap.Error(failure))
			continue
		case permanent:
			one.pointer = true
		}
		l.waiting = append(l.waiting, one)
		l.bytes += len(one.message) + letterBytes
	}
	if len(rejected) > 0 {
		return nil
	}
	return err
}

func isPermanent(err *kafkaio.Error) bool {
	return err.Class == kafkaio.TooLarge || err.Class == kafkaio.Rejected
}
