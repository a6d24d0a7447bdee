package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/base/wait"
)

const carryHeader = "delay-carry"

// logged pairs an offset with a time in epoch ms. In a list of records, that is the append time. In a list of
// log start offsets, it is when the log was seen to start there.
type logged struct{ offset, at int64 }

// sourceLog keeps the records of the source topics. The checker reads them during the run, before Kafka deletes them.
type sourceLog struct {
	mu        sync.Mutex // protects everything below
	originals map[int]*kgo.Record
	copies    map[int][]logged
	changes   map[int][]int64             // by record number, the distinct due times that releases and reschedules have written
	numbers   map[string]int              // record number by "topic/partition/offset"; only with -changes or -pending-cancels
	replaced  []int                       // numbers of the named records that a release or reschedule had to replace by name, because no scheduler answered
	appends   map[topicPartition][]logged // offset and append time of every record
	starts    map[topicPartition][]logged // each log start offset, and when it was first seen
	err       error
}

func (r *run) watchSources(ctx context.Context) error {
	l := &r.log
	if r.o.changes > 0 {
		l.changes = map[int][]int64{}
	}
	if r.o.commands() > 0 {
		l.numbers = map[string]int{}
	}
	err := r.consume(ctx, r.sources(), func(rec *kgo.Record) { l.add(r.number(rec), rec) }, func() bool { return l.err != nil })
	return errors.Join(err, l.err)
}

func (l *sourceLog) add(n int, rec *kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.appends == nil {
		l.originals, l.copies, l.appends = map[int]*kgo.Record{}, map[int][]logged{}, map[topicPartition][]logged{}
	}
	p, appended := topicPartition{rec.Topic, rec.Partition}, logged{rec.Offset, rec.Timestamp.UnixMilli()}
	l.appends[p] = append(l.appends[p], appended)
	if l.numbers != nil {
		l.numbers[fmt.Sprintf("%v/%d", p, rec.Offset)] = n
	}
	if l.changes != nil {
		if due := dueOfCopy(rec); due > 0 && !slices.Contains(l.changes[n], due) {
			l.changes[n] = append(l.changes[n], due)
		}
	}
	switch first := l.originals[n]; {
	case n == unnumbered:
	case has(rec, carryHeader):
		l.copies[n] = append(l.copies[n], appended)
	case first == nil:
		l.originals[n] = rec
	case first.Offset != rec.Offset && l.changes != nil && has(rec, nameHeader):
		l.replaced = append(l.replaced, n)
	case first.Offset != rec.Offset:
		l.err = fmt.Errorf("%s/%d has record %d at %d and again at %d, without %s", rec.Topic, rec.Partition, n, first.Offset, rec.Offset, carryHeader)
	}
}

// reached reports whether every partition has been read up to its end offset.
func (l *sourceLog) reached(ends map[topicPartition]int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, end := range ends {
		if firstAbove(l.appends[p], end-2) == 0 {
			return false
		}
	}
	return true
}

// watchLogStarts polls the sources' log start offsets to learn when records are deleted. With the flag -trim it also deletes the
// records that are no longer needed.
func (r *run) watchLogStarts(ctx context.Context) error {
	adm := kadm.NewClient(r.client)
	for r.o.retention > 0 && wait.Sleep(ctx, 500*time.Millisecond) {
		// Ignore errors, which are normal while a broker restarts. The next iteration asks again.
		turn, cancel := context.WithTimeout(ctx, 5*time.Second)
		if r.o.trim {
			_, _ = adm.DeleteRecords(turn, r.deletable())
		}
		starts, _ := adm.ListStartOffsets(turn, r.sources()...)
		cancel()
		commits := r.group.offsets()
		starts.Each(func(s kadm.ListedOffset) {
			if s.Err != nil {
				return
			}
			p := topicPartition{s.Topic, s.Partition}
			r.log.started(p, logged{s.Offset, time.Now().UnixMilli()})
			if s.Offset > commits[p] {
				r.faults.note(nil, "%v starts at %d, above its commit %d", p, s.Offset, commits[p])
			}
		})
	}
	return nil
}

// deletable returns, for each source partition, the offset below which records may be deleted: the schedulers have committed
// those records, and the checker has read them.
func (r *run) deletable() kadm.Offsets {
	commits := r.group.offsets()
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	var offsets kadm.Offsets
	for p, offset := range commits {
		if _, leaderRestarts := r.ledByDown.Load(p); leaderRestarts {
			continue
		}
		if read := r.log.appends[p]; len(read) > 0 {
			offsets.AddOffset(p.topic, p.partition, min(offset, read[len(read)-1].offset+1), -1)
		}
	}
	return offsets
}

// oldest returns the age of the oldest record at or above its partition's committed offset.
func (l *sourceLog) oldest(commits map[topicPartition]int64) (age time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, read := range l.appends {
		if at := firstAbove(read, commits[p]-1); at > 0 {
			age = max(age, time.Since(time.UnixMilli(at)))
		}
	}
	return age
}

func firstAbove(log []logged, offset int64) int64 {
	if i := sort.Search(len(log), func(i int) bool { return log[i].offset > offset }); i < len(log) {
		return log[i].at
	}
	return 0
}

func (l *sourceLog) started(p topicPartition, start logged) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.starts == nil {
		l.starts = map[topicPartition][]logged{}
	}
	if known := l.starts[p]; len(known) == 0 || start.offset > known[len(known)-1].offset {
		l.starts[p] = append(known, start)
	}
}

// deletedAt returns when the checker first saw that an offset was deleted, in epoch ms, or 0 if it still exists.
func (l *sourceLog) deletedAt(p topicPartition, offset int64) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return firstAbove(l.starts[p], offset)
}

// annotate adds to each source record the copies that the schedulers made of it, and the time at which Kafka deleted it.
func (l *sourceLog) annotate(want map[int]sourceRecord) {
	for n, w := range want {
		p := topicPartition{w.record.Topic, w.partition}
		w.deleted = l.deletedAt(p, w.offset)
		l.mu.Lock()
		w.copies = l.copies[n]
		l.mu.Unlock()
		want[n] = w
	}
}

// readSources returns the produced records by sequence number. Their due times are computed from the timestamps in the log.
func (r *run) readSources(ctx context.Context, acked []int64) (map[int]sourceRecord, error) {
	l, written := &r.log, 0
	for _, at := range acked {
		if at > 0 {
			written++
		}
	}
	await(ctx, readWait, func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.originals) == written
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.originals) != written {
		return nil, fmt.Errorf("read back %v: found %d of %d records", r.sources(), len(l.originals), written)
	}
	want := make(map[int]sourceRecord, written)
	for n, rec := range l.originals {
		w := sourceRecord{partition: rec.Partition, offset: rec.Offset, due: rec.Timestamp.UnixMilli(), target: r.deadLetters(), record: rec, acked: acked[n]}
		w.overtime = n >= r.planned
		w.lateness = r.maxLateness(rec.Topic).Milliseconds()
		if !has(rec, reasonHeader) {
			delay, _ := strconv.ParseInt(value(rec, "delay-ms"), 10, 64) // A cancel may have no delay-ms.
			w.due, w.target = w.due+delay, value(rec, "target-topic")
		}
		want[n] = w
	}
	link(want)
	return want, nil
}
