package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

var errAppendTimeout = errors.New("the produce request timed out")

// appendOutcome scripts the result of one Append. The zero value writes at once.
type appendOutcome struct {
	lands time.Duration // delay until the records are in the log, even if their writer has stopped
	again time.Duration // if above 0, they are appended a second time after this delay
	// unanswered makes the call fail at once, although the records will be appended.
	unanswered bool
	err        error // nothing is written
}

// appendFaults configures the faults of a fakeTopic's Append, and counts its calls.
type appendFaults struct {
	script  func() appendOutcome // nil: every append succeeds at once
	maxSize int                  // maximum value size; 0: no limit
	// createTime keeps the writer's timestamps.
	createTime bool
	calls      int
	largest    int // most records in one call
	copies     int // copies appended so far
}

// Append implements Appender.
func (f fakeLogs) Append(ctx context.Context, topic string, _ int32, records []delay.Outgoing) (int64, error) {
	t := f[topic]
	t.mu.Lock()
	var script appendOutcome
	if t.appends.script != nil {
		script = t.appends.script()
	}
	t.appends.calls++
	t.appends.largest = max(t.appends.largest, len(records))
	maxSize := t.appends.maxSize
	t.mu.Unlock()
	if script.err != nil {
		return 0, script.err
	}
	var taken []delay.Record
	var refused error
	for _, r := range records {
		if maxSize > 0 && len(r.Value) > maxSize {
			refused = fmt.Errorf("%w: it exceeds max.message.bytes", kafkaio.ErrCopyRefused)
			continue
		}
		taken = append(taken, delay.Record{Topic: topic, Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: cmp.Or(r.Timestamp, time.Now().UnixMilli())})
	}
	taken, _ = lent(taken)
	landed := make(chan int64, 1)
	time.AfterFunc(script.lands+time.Nanosecond, func() { landed <- t.land(taken) })
	if script.again > 0 {
		time.AfterFunc(script.lands+script.again, func() { t.land(taken) })
	}
	if script.unanswered {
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

func (f *fakeTopic) appendWith(script appendOutcome) {
	f.change(func() { f.appends.script = func() appendOutcome { return script } })
}

func (f *fakeTopic) appended() appendFaults {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.appends
}

// carrying turns carry on, for a topic that deletes each record at the age of retention.
func (w *harness) carrying(retention time.Duration) {
	w.source.Carry, w.retention = true, retention
	w.topic.change(func() { w.topic.retention = retention })
}
