package scheduler

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// fakeTopic is a source log: records may be appended at any time.
type fakeTopic struct {
	mu      sync.Mutex
	records []delay.Record
	end     int64
	changed chan struct{}
	last    *fakeStream
	opened  []int64 // the offsets at which streams were opened, or continued after leaving out more than a batch
	start   int64   // the log start offset
	keys    int64   // number of distinct keys; 0: one
	recall  recallFaults
	cuts    []int64 // where each leader epoch ended
	// openAt, if not 0, is where an open transaction begins.
	openAt        int64
	fetchTime     time.Duration // duration of each fetch that returns records
	streamed      atomic.Int64  // records that streams have fetched
	fetchSize     int           // records per batch; 0: 500
	watermarkTime time.Duration // set before the start
	watermarkErr  error
	watermarks    int   // number of high watermark requests
	staleEnd      int64 // if not 0, a stale high watermark, as from a former leader
	// retention, if above 0, deletes each record as soon as it is that old.
	retention time.Duration
	appends   appendFaults
}

func newFakeTopic() *fakeTopic { return &fakeTopic{changed: make(chan struct{})} }

type fakeLogs map[string]*fakeTopic

// Resume implements Log.
func (f fakeLogs) Resume(topic string, _ int32, _ offset.TopicID, from int64, reached offset.Position) kafkaio.Stream {
	return f[topic].open(from, reached, nil)
}

// ResumeSparse implements Log.
func (f fakeLogs) ResumeSparse(topic string, _ int32, _ offset.TopicID, from int64, reached offset.Position, skipTo func(int64) int64) kafkaio.Stream {
	if !reached.Epoch.Known() {
		skipTo = nil
	}
	return f[topic].open(from, reached, skipTo)
}

// Recall implements Recaller.
func (f fakeLogs) Recall(topic string, partition int32, id offset.TopicID, ranges []kafkaio.Range) kafkaio.Stream {
	return f[topic].Recall(topic, partition, id, ranges)
}

// HighWatermark implements Log.
func (f fakeLogs) HighWatermark(ctx context.Context, topic string, _ int32, _ offset.TopicID) (int64, error) {
	t := f[topic]
	if t.watermarkTime > 0 && !wait.Sleep(ctx, t.watermarkTime) {
		return 0, ctx.Err()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.watermarks++
	return cmp.Or(t.staleEnd, t.end), t.watermarkErr
}

// change edits the topic, also for open streams.
func (f *fakeTopic) change(edit func()) { f.set(func(*recallFaults) { edit() }) }

// add appends a record that asks for a delay; its timestamp is now.
func (f *fakeTopic) add(target string, wait time.Duration) int64 {
	return f.put(header("target-topic", target), header("delay-ms", strconv.FormatInt(wait.Milliseconds(), 10)))
}

// addDue appends a record that is due at a time in epoch ms. It uses a delay, because synctest starts in the year 2000,
// whose absolute times the protocol does not accept as milliseconds.
func (f *fakeTopic) addDue(target string, due int64) int64 {
	return f.add(target, time.Until(time.UnixMilli(due)))
}

func (f *fakeTopic) put(headers ...delay.Header) int64 {
	return f.putAt(time.Now().UnixMilli(), headers...)
}

func (f *fakeTopic) putAt(timestamp int64, headers ...delay.Header) int64 {
	return f.putEdited(timestamp, func(r *delay.Record) { r.Headers = headers })
}

func (f *fakeTopic) putEdited(timestamp int64, edit func(*delay.Record)) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	o := f.end
	f.records = append(f.records, delay.Record{
		Topic: "a-delay", Offset: o, Timestamp: timestamp, AppendTime: true,
		Key: f.key(o), Value: []byte("v" + strconv.FormatInt(o, 10)),
	})
	edit(&f.records[len(f.records)-1])
	f.end++
	close(f.changed)
	f.changed = make(chan struct{})
	return o
}

func (f *fakeTopic) key(offset int64) []byte {
	if f.keys == 0 {
		return []byte("k")
	}
	return strconv.AppendInt(nil, offset%f.keys, 10)
}

// addOld appends a record that asked for a delay some time ago.
func (f *fakeTopic) addOld(target string, ago, wait time.Duration) int64 {
	return f.putAt(time.Now().Add(-ago).UnixMilli(),
		header("target-topic", target), header("delay-ms", strconv.FormatInt(wait.Milliseconds(), 10)))
}

// skip leaves a gap, as a transaction marker or compaction does.
func (f *fakeTopic) skip(n int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.end += n
	close(f.changed)
	f.changed = make(chan struct{})
}

// truncate truncates the log, as an unclean leader election does.
func (f *fakeTopic) truncate(end int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.records = slices.DeleteFunc(f.records, func(r delay.Record) bool { return r.Offset >= end })
	f.end, f.cuts = end, append(f.cuts, end)
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *fakeTopic) from(o int64) (recs []delay.Record, end int64, cuts []int64, changed chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expire()
	i, _ := slices.BinarySearchFunc(f.records, o, func(r delay.Record, o int64) int { return int(r.Offset - o) })
	end = f.stableEnd()
	recs = slices.DeleteFunc(slices.Clone(f.records[i:min(i+f.batchSize(), len(f.records))]), func(r delay.Record) bool { return r.Offset >= end })
	return recs, end, f.cuts, f.changed
}

// stableEnd returns the last stable offset. The caller holds the lock.
func (f *fakeTopic) stableEnd() int64 { return max(cmp.Or(f.openAt, f.end), f.start) }

func (f *fakeTopic) batchSize() int { return cmp.Or(f.fetchSize, 500) }

// expire applies the retention. Every read calls it under the lock.
func (f *fakeTopic) expire() {
	for oldest := time.Now().Add(-f.retention).UnixMilli(); f.retention > 0 && len(f.records) > 0 && f.records[0].Timestamp <= oldest; {
		f.start, f.records = f.records[0].Offset+1, f.records[1:]
	}
}

// record returns a record of a log without gaps.
func (f *fakeTopic) record(offset int64) delay.Record {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.records[offset]
}

func (f *fakeTopic) logStart() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expire()
	return f.start
}

func header(k, v string) delay.Header { return delay.Header{Key: []byte(k), Value: []byte(v)} }

// notify sends a batch without records to the open streams, to report the log's state.
func (f *fakeTopic) notify(b kafkaio.Batch) {
	f.mu.Lock()
	defer f.mu.Unlock()
	b.Next, b.LogEnd = f.end, f.end
	f.last.batches <- b
}

func (f *fakeTopic) open(from int64, reached offset.Position, skipTo func(int64) int64) kafkaio.Stream {
	s := &fakeStream{batches: make(chan kafkaio.Batch, 1), quit: make(chan struct{}), skipTo: skipTo}
	f.mu.Lock()
	f.opened = append(f.opened, from)
	f.last = s
	f.mu.Unlock()
	go s.feed(f, from, reached)
	return s
}

type fakeStream struct {
	batches chan kafkaio.Batch
	quit    chan struct{}
	once    sync.Once
	skipTo  func(int64) int64 // nil: all offsets are wanted
	bulk    atomic.Bool
}

// SetBulk implements kafkaio.BulkStream.
func (s *fakeStream) SetBulk(on bool) { s.bulk.Store(on) }

// skipUnwanted removes the unwanted records from a batch, and lets it end at the next wanted offset.
func (s *fakeStream) skipUnwanted(f *fakeTopic, b *kafkaio.Batch) {
	if s.skipTo == nil {
		return
	}
	b.Records = slices.DeleteFunc(b.Records, func(r delay.Record) bool { return s.skipTo(r.Offset) > r.Offset })
	next := min(s.skipTo(b.Next), b.LogEnd)
	f.mu.Lock()
	defer f.mu.Unlock()
	if next-b.Next > int64(f.batchSize()) {
		f.opened = append(f.opened, next)
	}
	b.Next = next
}

func (s *fakeStream) feed(f *fakeTopic, next int64, reached offset.Position) {
	f.mu.Lock()
	f.expire()
	start, end, fetchTime := f.start, f.stableEnd(), f.fetchTime
	f.mu.Unlock()
	if max(next, 0) < start { // The offset was deleted, so first report where the log starts.
		b := kafkaio.Batch{Next: start, LogStart: start, LogEnd: end, Reached: reached}
		if next >= 0 {
			b.Lost = start - next
		}
		s.batches <- b
	}
	next = max(next, start)
	// Like a broker, report the log's bounds even without records.
	if _, end, _, _ := f.from(next); next == end && !s.give(kafkaio.Batch{Next: end, LogStart: start, LogEnd: end, Reached: reached}) {
		return
	}
	for {
		recs, end, cuts, changed := f.from(next)
		start, cut := f.logStart(), end
		if reached.Epoch.Known() {
			cut = slices.Min(append([]int64{end}, cuts[reached.Epoch.Number():]...))
		}
		if cut < reached.Next || next > end {
			next, reached = cut, reached.Below(cut)
			s.skipTo = nil
			if !s.give(kafkaio.Batch{Next: cut, LogStart: start, LogEnd: end, Truncated: true, Reached: reached}) {
				return
			}
			continue
		}
		if next < end {
			if fetchTime > 0 {
				select {
				case <-time.After(fetchTime):
				case <-s.quit:
					return
				}
			}
			f.streamed.Add(int64(len(recs)))
			recs, release := lent(recs)
			b := kafkaio.Batch{Records: recs, Release: release, Next: end, LogStart: start, LogEnd: end, Lost: max(start-next, 0)}
			if len(recs) == f.batchSize() {
				b.Next = recs[len(recs)-1].Offset + 1
			}
			s.skipUnwanted(f, &b)
			if next = b.Next; next > reached.Next {
				reached = offset.Position{Next: next, Epoch: offset.EpochOf(int32(len(cuts)))}
			}
			b.Reached = reached
			if !s.give(b) {
				return
			}
			continue
		}
		select {
		case <-changed:
		case <-s.quit:
			return
		}
	}
}

func (s *fakeStream) give(b kafkaio.Batch) bool {
	select {
	case s.batches <- b:
		return true
	case <-s.quit:
		return false
	}
}

// lent copies records into a buffer that release overwrites with garbage, to detect any use after release.
func lent(records []delay.Record) (lent []delay.Record, release func()) {
	size, count := 0, 0
	for _, r := range records {
		size, count = size+len(r.Key)+len(r.Value)+delay.HeaderBytes(r.Headers), count+len(r.Headers)
	}
	buffer, headers := make([]byte, 0, size), make([]delay.Header, 0, count)
	own := func(b []byte) []byte {
		if b == nil {
			return nil
		}
		buffer = append(buffer, b...)
		return slices.Clip(buffer[len(buffer)-len(b):])
	}
	lent = slices.Clone(records)
	for i := range lent {
		r := &lent[i]
		for _, h := range r.Headers {
			headers = append(headers, delay.Header{Key: own(h.Key), Value: own(h.Value)})
		}
		r.Key, r.Value, r.Headers = own(r.Key), own(r.Value), slices.Clip(headers[len(headers)-len(r.Headers):])
	}
	return lent, func() {
		spoil(buffer)
		clear(lent)
	}
}

func spoil(b []byte) {
	for done := copy(b, "#"); done < len(b); {
		done += copy(b[done:], b[:done])
	}
}

func (s *fakeStream) Batches() <-chan kafkaio.Batch { return s.batches }
func (s *fakeStream) Close()                        { s.once.Do(func() { close(s.quit) }) }
