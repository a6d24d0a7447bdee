package runner

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
)

const (
	// maxLetterBytes limits the dead letters that wait in memory for their topic.
	maxLetterBytes = 8 << 20
	// letterBytes is the memory of a waiting dead letter, besides its record.
	letterBytes = 256
	// letterBackoff is the time between attempts to write to a failing dead-letter topic. resolveTimeout limits the topic lookup
	// in each attempt, during which no runs are written.
	letterBackoff  = 5 * time.Second
	resolveTimeout = 500 * time.Millisecond
)

// letter is a dead letter that is not written yet: an invalid schedule record, or a run that the source topic rejected.
type letter struct {
	message delay.Message
	why     delay.Refusal
	offset  int64 // the offset of the schedule's record in the schedule topic
	run     bool
	pointer bool // write only the position of the schedule's record, without the payload
}

// letters queues a partition's dead letters separately from its runs, so that a failing dead-letter topic stops no schedule.
type letters struct {
	from    int64 // invalid schedule records below this offset are already dead-lettered
	waiting []letter
	bytes   int
	// overflow is the offset of the first invalid schedule record that did not fit in the queue, or never if all did. Once the
	// queue is empty, the log is read again to find the records that were left out.
	overflow int64
	retryAt  time.Time
}

func (l *letters) add(rec *delay.Record, one letter) {
	if l.bytes >= maxLetterBytes || l.overflow != never {
		if !one.run {
			l.overflow = min(l.overflow, one.offset)
		}
		return
	}
	one.message = delay.Pack(rec, nil, nil)
	l.waiting, l.bytes = append(l.waiting, one), l.bytes+len(one.message)+letterBytes
}

// doneBelow returns the offset to commit: every invalid schedule record below it has been dead-lettered.
func (l *letters) doneBelow(position int64) int64 {
	if i := slices.IndexFunc(l.waiting, func(one letter) bool { return !one.run }); i >= 0 {
		return l.waiting[i].offset
	}
	return max(l.from, min(position, l.overflow))
}

// rejectRun dead-letters a run that the source topic has rejected permanently. The dead letter has the position of the
// schedule's record but no value. With a value, a dead-letter replay would write the run into the schedule topic.
func (p *partition) rejectRun(run *delay.Outgoing) {
	t := run.Tag.(*ticket)
	why := delay.Refusal{Reason: delay.ReasonTargetRefused, Detail: p.source + " rejects the run: " + t.err.Error()}
	if t.err.Class == forward.TooLarge {
		why.Reason = delay.ReasonRecordTooLarge
	}
	p.log.Error("the source rejects a run", zap.Int64("version_offset", t.offset), zap.Int64("due", t.due), zap.Error(t.err))
	p.letters.add(&delay.Record{Key: run.Key, Value: run.Value, Headers: run.Headers}, letter{why: why, offset: t.offset, run: true, pointer: true})
}

// sendLetters tries to write the waiting dead letters. It returns an error only if the consumer group's generation
// has ended.
func (p *partition) sendLetters(ctx context.Context) error {
	l := &p.letters
	if len(l.waiting) == 0 || time.Now().Before(l.retryAt) {
		return nil
	}
	topic := p.rules.DeadLetter(p.source)
	resolving, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	var err error
	if refused := p.producer.Resolve(resolving, topic); refused != nil {
		err = refused
	}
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
		if one.pointer {
			records[i] = one.message.Pointer(at, topic, one.why, p.now())
		} else {
			records[i] = one.message.DeadLetter(p.rules, at, topic, one.why, p.now(), nil)
		}
		records[i].Tag = &ticket{}
	}
	_, rejected, err := p.send(ctx, topic, records, (&letters{from: l.from, overflow: l.overflow}).doneBelow(p.position))
	if err != nil && ended(ctx, err) {
		return err
	}
	sent := l.waiting
	l.waiting, l.bytes = nil, 0
	for i, one := range sent {
		failure := records[i].Tag.(*ticket).err
		switch permanent := failure != nil && isPermanent(failure); {
		case failure == nil:
			continue
		case permanent && one.pointer:
			p.log.Error("the dead-letter topic rejects a dead letter", zap.Int64("version_offset", one.offset), zap.String("detail", one.why.Detail), zap.Error(failure))
			continue
		case permanent:
			one.pointer = true
		}
		l.waiting, l.bytes = append(l.waiting, one), l.bytes+len(one.message)+letterBytes
	}
	if len(rejected) > 0 {
		return nil
	}
	return err
}

func isPermanent(err *forward.Error) bool {
	return err.Class == forward.TooLarge || err.Class == forward.Rejected
}
