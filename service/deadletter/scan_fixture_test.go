package deadletter

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// fixedLog is an in-memory partition for a scan to read.
type fixedLog struct {
	start   int64
	records []delay.Record
	end     int64 // the end offset; may lie beyond the last record, as with transaction markers or compaction
	// If this field is set, fetches report it as the end offset instead of fixedLog.end.
	now int64
	// If the error fails is set, fetches return it instead of records. If mute is set, they return nothing.
	fails error
	mute  bool
}

// fixedTopics are in-memory topics that implement Opener and OffsetLister.
type fixedTopics struct {
	logs  map[string][]*fixedLog
	ended atomic.Int32 // how many streams were closed
	since time.Time    // the argument of the last Extents call
}

func (d *fixedTopics) Topics(context.Context) ([]string, error) {
	return slices.Sorted(maps.Keys(d.logs)), nil
}

func (d *fixedTopics) CheckVisible(context.Context, []string, []string) error { return nil }

func (d *fixedTopics) Extents(_ context.Context, topics []string, since time.Time) ([]Extent, error) {
	d.since = since
	var extents []Extent
	for _, name := range topics {
		if d.logs[name] == nil {
			return nil, fmt.Errorf("topic %s: %w", name, ErrUnknown)
		}
		for p, l := range d.logs[name] {
			from := l.start
			for _, r := range l.records {
				if !since.IsZero() && r.Timestamp < since.UnixMilli() {
					from = r.Offset + 1
				}
			}
			extents = append(extents, Extent{Log: Log{Cluster: "c", Topic: name, Partition: int32(p)}, From: from, Below: l.end})
		}
	}
	return extents, nil
}

// fixedStream reads a fixedLog, a few records at a time.
type fixedStream struct {
	out  chan kafkaio.Batch
	over context.CancelFunc
	of   *fixedTopics
	mute bool
}

func (s *fixedStream) Batches() <-chan kafkaio.Batch {
	if s.mute {
		return nil
	}
	return s.out
}

func (s *fixedStream) Close() {
	s.over()
	s.of.ended.Add(1)
}

func (d *fixedTopics) Open(topic string, partition int32, from int64) kafkaio.Stream {
	ctx, cancel := context.WithCancel(context.Background())
	l := d.logs[topic][partition]
	s := &fixedStream{out: make(chan kafkaio.Batch), over: cancel, of: d, mute: l.mute}
	go func() {
		for next := max(from, l.start); ctx.Err() == nil; {
			b := l.batch(next)
			select {
			case s.out <- b:
			case <-ctx.Done():
			}
			if next = b.Next; b.Err != nil || len(b.Records) == 0 {
				select { // Like a real fetcher, send an empty batch now and then.
				case <-time.After(3 * time.Second):
				case <-ctx.Done():
				}
			}
		}
	}()
	return s
}

// batch returns the records from an offset on. Releasing the batch overwrites them, to catch use after
// release.
func (l *fixedLog) batch(next int64) kafkaio.Batch {
	end := l.end
	if l.now > 0 {
		end = l.now
	}
	b := kafkaio.Batch{Next: next, LogStart: l.start, LogEnd: end, Err: l.fails}
	if l.fails != nil {
		return b
	}
	at := slices.IndexFunc(l.records, func(r delay.Record) bool { return r.Offset >= next && r.Offset < end })
	if at < 0 {
		b.Next = max(next, end)
		return b
	}
	for _, r := range l.records[at:min(at+3, len(l.records))] {
		r.Value = slices.Clone(r.Value)
		b.Records, b.Next = append(b.Records, r), r.Offset+1
	}
	lent := b.Records
	b.Release = func() {
		for i := range lent {
			copy(lent[i].Value, "somebody else's now")
		}
		clear(lent)
	}
	return b
}

// deadLetter builds a record with the scheduler's headers.
func deadLetter(topic string, partition int32, offset int64, at time.Time, key, class, message string) delay.Record {
	return delay.Record{
		Topic: topic, Partition: partition, Offset: offset, Timestamp: at.UnixMilli(),
		Key: []byte(key), Value: []byte("order " + strconv.FormatInt(offset, 10)),
		Headers: []delay.Header{
			{Key: []byte(delay.HeaderDLQReason), Value: []byte(delay.ReasonNonRetryable)},
			{Key: []byte(delay.HeaderLastErrorClass), Value: []byte(class)},
			{Key: []byte(delay.HeaderLastErrorMsg), Value: []byte(message)},
		},
	}
}

// outage returns two topics with two partitions each. Each partition has 30 dead letters, one a minute up to
// now, with two error classes and ten keys.
func outage(now time.Time) *fixedTopics {
	d := &fixedTopics{logs: map[string][]*fixedLog{"plain": {{}}}}
	for _, topic := range []string{"orders-dlq", "users-dlq"} {
		for p := range int32(2) {
			l := &fixedLog{start: 5, end: 5 + 2*30}
			for i := range int64(30) { // Each record has its own transaction, so a commit marker follows it.
				class := []string{"Timeout", "com.example.Rejected"}[i%2]
				l.records = append(l.records, deadLetter(topic, p, 5+2*i, now.Add(time.Duration(i-29)*time.Minute), fmt.Sprint("customer-", i%10), class, fmt.Sprintf("order %d failed", i)))
			}
			d.logs[topic] = append(d.logs[topic], l)
		}
	}
	return d
}

func scanner(t *testing.T, d *fixedTopics, change ...func(*ScanOptions)) *Scanner {
	t.Helper()
	o := ScanOptions{Topics: []string{"*-dlq"}}
	for _, c := range change {
		c(&o)
	}
	return NewScanner(o, d, d)
}
