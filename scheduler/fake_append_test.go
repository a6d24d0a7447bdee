package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/delay"
)

var errAppendTimeout = errors.New("the produce request timed out")

// appendFate is how one Append goes. The zero value writes at once.
type appendFate struct {
	lands time.Duration // until the records are in the log, whatever becomes of their writer
	again time.Duration // if above 0, they land a second time so much later
	// unanswered makes the call fail at once, although the records will land.
	unanswered bool
	err        error // nothing is written
}

// appendFaults are what may go wrong when copies are written to a fakeTopic.
type appendFaults struct {
	fate    func() appendFate // nil: the zero fate
	maxSize int               // of a value; 0: any
	// createTime keeps the writer's timestamps.
	createTime bool
	calls      int
	largest    int // records of a call
	copies     int // that have landed
}

// Append implements Appender.
func (f fakeLogs) Append(ctx context.Context, topic string, _ int32, records []delay.Outgoing) (int64, error) {
	t := f[topic]
	t.mu.Lock()
	var fate appendFate
	if t.appends.fate != nil {
		fate = t.appends.fate()
	}
	t.appends.calls++
	t.appends.largest = max(t.appends.largest, len(records))
	maxSize := t.appends.maxSize
	t.mu.Unlock()
	if fate.err != nil {
		return 0, fate.err
	}
	var taken []delay.Record
	var refused error
	for _, r := range records {
		if maxSize > 0 && len(r.Value) > maxSize {
			refused = fmt.Errorf("%w: it exceeds max.message.bytes", ErrCopyRefused)
			continue
		}
		taken = append(taken, delay.Record{Topic: topic, Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: cmp.Or(r.Timestamp, time.Now().UnixMilli())})
	}
	taken, _ = lent(taken)
	landed := make(chan int64, 1)
	time.AfterFunc(fate.lands+time.Nanosecond, func() { landed <- t.land(taken) })
	if fate.again > 0 {
		time.AfterFunc(fate.lands+fate.again, func() { t.land(taken) })
	}
	if fate.unanswered {
		return 0, errAppendTimeout
	}
	select {
	case end := <-landed:
		return end, refused
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// land appends copies and returns the offset after the last, or 0 if there is none.
func (f *fakeTopic) land(copies []delay.Record) (end int64) {
	f.change(func() {
		for _, r := range copies {
			if r.Offset, r.AppendTime = f.end, !f.appends.createTime; r.AppendTime {
				r.Timestamp = time.Now().UnixMilli()
			}
			f.records = append(f.records, r)
			f.appends.copies++
			f.end++
			end = f.end
		}
	})
	return end
}

// appendWith sets the fate of the next appends.
func (f *fakeTopic) appendWith(fate appendFate) {
	f.change(func() { f.appends.fate = func() appendFate { return fate } })
}

func (f *fakeTopic) appended() appendFaults {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.appends
}

// carrying turns carry on, for a topic that deletes each record at the age of retention.
func (w *workbench) carrying(retention time.Duration) {
	w.source.Carry, w.retention = true, retention
	w.topic.change(func() { w.topic.retention = retention })
}
