package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/scheduler/internal/spelling"
)

const (
	// skipReportedFor is how long the process reports itself degraded after a retry record has skipped its backoff.
	skipReportedFor = 10 * time.Minute
	// batchesAhead is an upper bound on how many batches a stream can fetch before the loop processes the first of them.
	batchesAhead = 4
)

// producerFaults reports records that are probably not handled as their producer meant. It logs each kind of mistake
// in a due time once per assignment. It corrects nothing: a due time must depend on the record alone.
type producerFaults struct {
	*scope

	// caughtUp is a time, in epoch ms, at which the log had been read to its end, so every unread record arrived later. It lags a
	// few batches behind on purpose: the process may have been suspended between fetching a batch and processing it.
	caughtUp int64
	batches  [batchesAhead]int64 // when each of the latest batches was processed, oldest first

	warnedFuture, warnedSwapped bool
	skip                        skippedBackoff
	wellFormed                  bool // recentIntake does not know of the last well-formed record yet; this saves a lock for each record
}

type skippedBackoff struct {
	offset int64
	age    time.Duration // the record's timestamp was at least this old when it reached Kafka; 0: no backoff was skipped
	at     time.Duration // when the skipped backoff was noticed, on the boot clock
}

func newProducerFaults(sc *scope) producerFaults {
	f := producerFaults{scope: sc}
	for i := range f.batches {
		f.batches[i] = sc.clock.Now().UnixMilli()
	}
	return f
}

func (f *producerFaults) endBatch(b *kafkaio.Batch, now int64) {
	if b.Err != nil {
		return
	}
	if b.Next >= b.LogEnd && b.Hanging == nil {
		f.caughtUp = f.batches[0]
	}
	copy(f.batches[:], f.batches[1:])
	f.batches[batchesAhead-1] = now
}

// check logs and counts a producer's mistakes in the record just parsed: a misspelt header, an integer in the wrong byte order, a
// timestamp in the future, or a timestamp so old that a retry skips its backoff.
func (f *producerFaults) check(rec *delay.Record, req *delay.Request, ref *delay.Refusal, now int64, boot time.Duration) {
	if ref == nil {
		f.wellFormed = true
	} else {
		f.refused(rec, ref, boot)
	}
	for i := range rec.Headers {
		if spelling.Suspect(rec.Headers[i].Key) {
			f.checkSpelling(rec, &rec.Headers[i], boot)
		}
	}
	found := f.parser.Last()
	if found.Swapped != "" {
		f.metrics.swapped.Inc()
		if !f.warnedSwapped {
			f.warnedSwapped = true
			f.log.Warn("a header was read as big-endian and looks byte-swapped: set sources[].integers to little-endian, or send text",
				zap.Int64("offset", rec.Offset), zap.String("header", found.Swapped), zap.Int64("as_little_endian", found.LittleEndian))
		}
	}
	if rec.AppendTime {
		return
	}
	skew := f.clock.maxSkew.Milliseconds()
	// Compare as integers: a timestamp in microseconds would overflow a Duration.
	if ahead := rec.Timestamp - now; ahead > skew && !f.clock.unconfirmed() {
		f.future(rec, ahead)
	}
	backsOff := f.source.Policy != nil && !f.source.Rules.OriginTime && ref == nil && !found.Absolute && req.Due > req.Base
	if age := f.caughtUp - req.Base; backsOff && age > skew && !f.clock.unconfirmed() {
		f.skipped(skippedBackoff{offset: rec.Offset, age: time.Duration(age) * time.Millisecond, at: boot})
	}
}

// refused counts a record that will be dead-lettered, and logs it if its headers are the cause.
func (f *producerFaults) refused(rec *delay.Record, ref *delay.Refusal, boot time.Duration) {
	recent := &f.metrics.recentIntake
	switch ref.Reason {
	case delay.ReasonMalformedHeader:
		f.flushWellFormed(boot)
		recent.addMalformed(&f.claim, rec.Offset, boot)
	case delay.ReasonDelayOutOfRange, delay.ReasonTargetRefused: // It is no sign that the producer works.
	default:
		f.wellFormed = true
		return
	}
	if recent.mayLog(f.claim.Topic, ref.Reason, boot) {
		f.log.Warn("a record is invalid and goes to the dead-letter topic",
			zap.Int64("offset", rec.Offset), zap.String("reason", string(ref.Reason)), zap.String("detail", f.source.MaskedDetail(rec, ref)))
	}
}

func (f *producerFaults) flushWellFormed(boot time.Duration) {
	if f.wellFormed {
		f.wellFormed = false
		f.metrics.recentIntake.addWellFormed(f.claim.Topic, boot)
	}
}

func (f *producerFaults) checkSpelling(rec *delay.Record, h *delay.Header, boot time.Duration) {
	meant := spelling.Meant(h.Key)
	if meant == "" || h.Value == nil {
		return
	}
	f.metrics.misspelt.Inc()
	if f.metrics.misspellings.add(&f.claim, rec.Offset, h.Key, meant, boot) {
		f.log.Warn("a header looks misspelt and has no effect: header names are exact, so fix the producer",
			zap.Int64("offset", rec.Offset), zap.String("header", string(h.Key)), zap.String("meant", meant))
	}
}

func (f *producerFaults) future(rec *delay.Record, ahead int64) {
	f.metrics.future.Inc()
	if !f.warnedFuture {
		f.warnedFuture = true
		f.log.Warn("a producer's timestamp is ahead of this machine's clock by more than clock.max_skew, and delays count from it: "+
			"set message.timestamp.type=LogAppendTime on the topic", zap.Int64("offset", rec.Offset), zap.Int64("ahead_ms", ahead))
	}
}

func (f *producerFaults) skipped(s skippedBackoff) {
	f.metrics.skippedBackoffs.Inc()
	if f.skip.age == 0 {
		f.log.Warn("a retry's backoff was skipped or shortened, because it counts from an old timestamp: "+
			"set message.timestamp.type=LogAppendTime on the topic", zap.Int64("offset", s.offset), zap.Duration("age", s.age))
	}
	f.skip = s
}

func (f *producerFaults) describe(st *PartitionStatus, boot time.Duration) {
	if f.skip.age > 0 && boot-f.skip.at < skipReportedFor {
		st.skipped = fmt.Sprintf("the retry at offset %d arrived with a timestamp that was %v old, and its backoff counts from that: "+
			"set message.timestamp.type=LogAppendTime on the topic", f.skip.offset, f.skip.age.Round(time.Second))
	}
}

const (
	// misspeltLogEvery is the least time between two log lines about one header of one topic.
	misspeltLogEvery = 10 * time.Minute
	// misspeltFor is how long a misspelling is listed after its last log line.
	misspeltFor = time.Hour
)

// misspellings keeps one recent example for each source topic and misspelt header. The zero value is ready to use.
type misspellings struct {
	mu  sync.Mutex // guards the map
	all map[topicHeader]misspelling
}

type topicHeader struct{ topic, meant string }

type misspelling struct {
	figures.Misspelling
	at time.Duration // boot time
}

// add reports whether it has kept the example, which it does once in misspeltLogEvery.
func (m *misspellings) add(c *kafkaio.Claim, offset int64, header []byte, meant string, boot time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	key := topicHeader{c.Topic, meant}
	if last, ok := m.all[key]; ok && boot-last.at < misspeltLogEvery {
		return false
	}
	if m.all == nil {
		m.all = map[topicHeader]misspelling{}
	}
	example := figures.Misspelling{Topic: c.Topic, Partition: c.Partition, Offset: offset, Header: string(header), Meant: meant}
	m.all[key] = misspelling{example, boot}
	return true
}

// Misspellings lists the recent misspellings of delay-name, delay-cancel and delay-expires-at, sorted by topic.
func (s *Scheduler) Misspellings() (recent []figures.Misspelling) {
	m := &s.metrics.misspellings
	m.mu.Lock()
	defer m.mu.Unlock()
	boot := s.parts.Clock.Boot()
	for key, one := range m.all {
		if boot-one.at < misspeltFor {
			recent = append(recent, one.Misspelling)
		} else {
			delete(m.all, key)
		}
	}
	slices.SortFunc(recent, func(a, b figures.Misspelling) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Meant, b.Meant))
	})
	return recent
}
