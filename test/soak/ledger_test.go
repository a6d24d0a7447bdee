//go:build soak

package soak

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// entry is what the source and the target show about one record.
type entry struct {
	due   int64 // epoch ms; 0: not read back yet
	first int64 // append time of the first delivery, epoch ms; 0: it has not arrived
	id    uint64

	claimedDue int64 // delay-due of the first delivery; claimedID is the hash of its delay-id
	claimedID  uint64
}

// duplicate is a repeated delivery of a record.
type duplicate struct {
	number    int
	first, at int64
	away      bool // sent to flakyTarget
}

// span is a period, in epoch ms.
type span struct{ from, to int64 }

// ledger collects the records of the sources and the targets. Reader goroutines fill it, and the test checks it.
type ledger struct {
	mu      sync.Mutex // protects everything below
	entries []entry
	written int // read back from the sources
	arrived int
	copies  []duplicate
	late    []int64 // lateness in ms since the last report, except for flakyTarget
	faults  []string
	wrong   int // the number of faults, including those not listed
}

func (l *ledger) fault(format string, args ...any) {
	l.wrong++
	if len(l.faults) < 10 {
		l.faults = append(l.faults, fmt.Sprintf(format, args...))
	}
}

// at returns a record's entry, creating it if needed.
func (l *ledger) at(number int) *entry {
	for len(l.entries) <= number {
		l.entries = append(l.entries, entry{})
	}
	return &l.entries[number]
}

// source records the due time and the expected delay-id of a record in a source.
func (l *ledger) source(r *kgo.Record) {
	n, ok := l.number(r)
	if !ok {
		return
	}
	e := l.at(n)
	e.due = r.Timestamp.UnixMilli() + ms(r, "delay-ms")
	if at := ms(r, "deliver-at"); at > 0 {
		e.due = at
	}
	e.id = hash(fmt.Sprintf("%s/%d/%d/%d", r.Topic, r.Partition, r.Offset, r.Timestamp.UnixMilli()))
	l.written++
}

// target records a delivery. All copies of a record have the same key, so they are read from one partition, in the
// order of their append times.
func (l *ledger) target(r *kgo.Record, away bool) {
	n, ok := l.number(r)
	if !ok {
		return
	}
	at, due := r.Timestamp.UnixMilli(), ms(r, "delay-due")
	if at < due {
		l.fault("record %d was appended %d ms early", n, due-at)
	}
	e, id := l.at(n), hash(header(r, "delay-id"))
	if e.first != 0 {
		if id != e.claimedID {
			l.fault("record %d came again under another delay-id", n)
		}
		l.copies = append(l.copies, duplicate{n, e.first, at, away})
		return
	}
	e.first, e.claimedDue, e.claimedID = at, due, id
	l.arrived++
	if !away {
		l.late = append(l.late, at-due)
	}
}

// compare reports each record whose delay-due or delay-id in the target differs from what the source implies.
func (l *ledger) compare() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for n, e := range l.entries {
		if e.first == 0 || e.due == 0 {
			continue // The method settled detects lost and unknown records.
		}
		if e.claimedDue != e.due {
			l.fault("record %d says that it was due at %d, it was at %d", n, e.claimedDue, e.due)
		}
		if e.claimedID != e.id {
			l.fault("record %d came under another delay-id", n)
		}
	}
}

func (l *ledger) number(r *kgo.Record) (int, bool) {
	digits, _, found := bytes.Cut(r.Value[:min(len(r.Value), 20)], []byte(" "))
	n, err := strconv.Atoi(string(digits))
	if !found || err != nil || !bytes.Equal(r.Value, value(n, len(r.Value))) {
		l.fault("%s/%d/%d is not a record of ours, or has changed", r.Topic, r.Partition, r.Offset)
		return 0, false
	}
	return n, true
}

// value returns the value of a record: its number, padded to size with bytes that depend on the number.
func value(number, size int) []byte {
	v := append(strconv.AppendInt(make([]byte, 0, max(size, 20)), int64(number), 10), ' ')
	for len(v) < size {
		v = append(v, byte(len(v)*7+number))
	}
	return v
}

// report returns the counts and the lateness for a progress line, and resets the lateness.
func (l *ledger) report() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	slices.Sort(l.late)
	p := func(percent int) int64 {
		if len(l.late) == 0 {
			return 0
		}
		return l.late[(len(l.late)-1)*percent/100]
	}
	line := fmt.Sprintf("asked %d, arrived %d, again %d, wrong %d; late p50 %d ms, p99 %d ms, max %d ms",
		l.written, l.arrived, len(l.copies), l.wrong, p(50), p(99), p(100))
	l.late = l.late[:0]
	return line
}

// settled reports whether all produced records were read from both the sources and the targets.
func (l *ledger) settled(produced int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.written >= produced && l.arrived >= produced
}

// missing lists some records that have not arrived.
func (l *ledger) missing() (numbers []int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for n, e := range l.entries {
		if e.first == 0 && len(numbers) < 10 {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// read passes every record of the topics to note, until ctx ends.
func (l *ledger) read(ctx context.Context, t *testing.T, e testkafka.Endpoint, topics []string, note func(*kgo.Record)) (wait func()) {
	client := testkafka.Client(t, e, kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			fetched := client.PollFetches(ctx)
			l.mu.Lock()
			fetched.EachRecord(note)
			l.mu.Unlock()
		}
	}()
	return func() { <-done }
}

func header(r *kgo.Record, key string) string {
	for _, h := range r.Headers {
		if h.Key == key {
			return string(h.Value)
		}
	}
	return ""
}

// ms returns the integer value of a header, or 0 if there is none.
func ms(r *kgo.Record, key string) int64 {
	n, _ := strconv.ParseInt(header(r, key), 10, 64)
	return n
}

func hash(s string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(s)) // it never fails
	return h.Sum64()
}

// checkDuplicates requires a permitted cause for each duplicate. After a SIGKILL, only records that were in flight
// may repeat, or, if a search was incomplete, those sent since the last commit.
// A process that stopped during an outage may repeat its unanswered sends, whose count nobody
// could read. A partition that moves in a slow rebalance may repeat its last chunk. Any other duplicate must have
// been counted as in doubt.
func (l *ledger) checkDuplicates(t *testing.T, kills []time.Time, incomplete bool, unanswered, rebalances []span, doubts float64) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	allowed, stopped, moved, others := 0, 0, 0, []duplicate{}
	for _, c := range l.copies {
		if slices.ContainsFunc(kills, func(k time.Time) bool {
			from := k
			if incomplete {
				from = k.Add(-commitInterval - time.Second)
			}
			return c.first >= from.UnixMilli() && c.first <= k.Add(time.Second).UnixMilli()
		}) {
			allowed++
			continue
		}
		within := func(s span) bool { return c.first >= s.from && c.first <= s.to }
		if c.away && slices.ContainsFunc(unanswered, within) {
			stopped++
			continue
		}
		if slices.ContainsFunc(rebalances, within) {
			moved++
			continue
		}
		others = append(others, c)
	}
	slices.SortFunc(others, func(a, b duplicate) int { return cmp.Compare(a.first, b.first) })
	t.Logf("%d came again after crashes, %d after stops during an outage, %d of partitions that moved, %d otherwise, %.0f were counted as in doubt",
		allowed, stopped, moved, len(others), doubts)
	// Each send in doubt allows one duplicate, whether or not its partition was reassigned.
	require.LessOrEqual(t, moved+len(others), len(rebalances)*lastChunk+int(doubts), "more came again than the last chunk of what moved")
	require.LessOrEqual(t, len(others), int(doubts), "came again and was not in doubt: %v", others[:min(10, len(others))])
}
