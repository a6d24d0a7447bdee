package retry

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// cluster is a fake Kafka with logs, group commits and topics that can reject records. It fails the
// test if a commit covers an incomplete record.
type cluster struct {
	t         *testing.T
	fakeClock bool         // times are exact, so each handler call is checked against the lease
	asleep    atomic.Int64 // ns that the machine was suspended for

	mu         sync.Mutex // guards the fields below
	logs       map[topicPartition][]delay.Record
	grown      chan struct{} // closed when a log grows
	commits    map[topicPartition]kafkaio.Commit
	generation int
	done       map[topicPartition]map[int64]bool // offsets that were handled, or written to a retry or dead-letter topic
	taken      map[string][]delay.Outgoing
	refuse     func(rec delay.Outgoing) error // injects produce errors; nil accepts all
	slow       time.Duration                  // how long an acknowledgement takes
	deaf       error                          // the error for all commits; nil stores them
	mute       bool                           // commits are stored, but their responses are lost
	late       time.Duration                  // how long the response to a plain commit takes
	stored     int                            // number of stored commits
	short      bool                           // commits with metadata are rejected
	frozen     time.Duration                  // how long Send blocks the partition's goroutine
}

func newCluster(t *testing.T) *cluster {
	return &cluster{
		t: t, logs: map[topicPartition][]delay.Record{}, grown: make(chan struct{}), commits: map[topicPartition]kafkaio.Commit{},
		done: map[topicPartition]map[int64]bool{}, taken: map[string][]delay.Outgoing{}, slow: time.Millisecond,
	}
}

// append writes records with these keys. An empty key is written as null.
func (k *cluster) append(topic string, partition int32, keys ...string) {
	for _, key := range keys {
		rec := delay.Record{Topic: topic, Partition: partition}
		if key != "" {
			rec.Key = []byte(key)
		}
		k.put(rec)
	}
}

// put appends a record to its log. A record without a value gets one made from its offset.
func (k *cluster) put(rec delay.Record) {
	k.mu.Lock()
	defer k.mu.Unlock()
	at := topicPartition{rec.Topic, rec.Partition}
	rec.Offset, rec.Timestamp = int64(len(k.logs[at])), time.Now().UnixMilli()
	if rec.Value == nil {
		rec.Value = []byte("v" + strconv.FormatInt(rec.Offset, 10))
	}
	k.logs[at] = append(k.logs[at], rec)
	close(k.grown)
	k.grown = make(chan struct{})
}

// finishedLocked marks an offset as handled, or written to a retry or dead-letter topic.
func (k *cluster) finishedLocked(p topicPartition, at int64) {
	if k.done[p] == nil {
		k.done[p] = map[int64]bool{}
	}
	k.done[p][at] = true
}

// committed returns a partition's committed offset, or -1.
func (k *cluster) committed(topic string, partition int32) int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	if c, ok := k.commits[topicPartition{topic, partition}]; ok {
		return c.Offset
	}
	return -1
}

func (k *cluster) in(topic string) []delay.Outgoing {
	k.mu.Lock()
	defer k.mu.Unlock()
	return append([]delay.Outgoing(nil), k.taken[topic]...)
}

func (k *cluster) set(change func(*cluster)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	change(k)
}

// store saves a commit, and fails the test if it covers an incomplete record. A record counts as complete if
// the same transaction writes its retry or dead letter.
func (k *cluster) store(generation int, c kafkaio.Commit, with ...delay.Outgoing) error {
	at := topicPartition{c.Topic, c.Partition}
	if generation != k.generation {
		return kafkaio.ErrFenced
	}
	if k.deaf != nil {
		return k.deaf
	}
	if k.short && c.Metadata != "" {
		return kafkaio.ErrMetadataTooLarge
	}
	for _, rec := range with {
		if p, at, ok := readAt(rec); ok {
			k.finishedLocked(p, at)
		}
	}
	for i := range min(c.Offset, int64(len(k.logs[at]))) {
		if !k.done[at][i] {
			k.t.Errorf("%v: committed %d, and %d is not done", at, c.Offset, i)
			return nil
		}
	}
	set, err := offset.Decode(c.Metadata, offset.TopicID{1}, c.Offset)
	if err != nil && !k.short {
		k.t.Errorf("metadata of %v: %v", at, err)
		return nil
	}
	known := newTaskList(offset.TopicID{1}, 1, c.Offset, set)
	for i := c.Offset; i < int64(len(k.logs[at])); i++ {
		if known.read(i) && !k.done[at][i] {
			k.t.Errorf("%v: the metadata calls %d done, and it is not", at, i)
		}
	}
	k.commits[at] = c
	k.stored++
	if k.mute {
		return errors.New("no answer")
	}
	return nil
}

// process is one consumer's connection to the fake cluster. It has no effect once it is dead.
type process struct {
	*cluster
	// The cluster's mutex guards the fields below.
	dead  bool
	heard time.Time // when the coordinator last confirmed that the process is a member
}

// commitLocked stores a commit of this process.
func (x *process) commitLocked(generation int, c kafkaio.Commit, with ...delay.Outgoing) error {
	err := x.store(generation, c, with...)
	if err == nil {
		x.heard = time.Now()
	}
	return err
}

// checkLease fails the test if a handler starts when the group may have given the partition to another member.
func (x *process) checkLease(rec *delay.Record) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if silence := time.Since(x.heard); x.fakeClock && silence > testLease {
		x.t.Errorf("%s/%d/%d was handled %v after the coordinator last heard from the consumer", rec.Topic, rec.Partition, rec.Offset, silence)
	}
}

var errCut = errors.New("the process is dead")

// Resume implements Log.
func (x *process) Resume(topic string, partition int32, _ offset.TopicID, from int64, _ offset.Position) kafkaio.Stream {
	ctx, cancel := context.WithCancel(context.Background())
	s := &fakeStream{out: make(chan kafkaio.Batch), cancel: cancel}
	go x.read(ctx, s, topicPartition{topic, partition}, from)
	return s
}

func (x *process) read(ctx context.Context, s *fakeStream, at topicPartition, from int64) {
	next := max(from, 0)
	first := true
	for {
		x.mu.Lock()
		log, grown := x.logs[at], x.grown
		x.mu.Unlock()
		b := kafkaio.Batch{}
		if end := int64(len(log)); next > end {
			b.Truncated, next = true, end
		} else {
			b.Records = log[next:min(next+100, end):min(next+100, end)]
			next += int64(len(b.Records))
		}
		b.Next = next
		if first || b.Truncated || len(b.Records) > 0 {
			first = false
			select {
			case s.out <- b:
			case <-ctx.Done():
				return
			}
			continue
		}
		select {
		case <-grown:
		case <-ctx.Done():
			return
		}
	}
}

type fakeStream struct {
	out    chan kafkaio.Batch
	cancel context.CancelFunc
}

func (s *fakeStream) Batches() <-chan kafkaio.Batch { return s.out }
func (s *fakeStream) Close()                        { s.cancel() }

// Send implements Outlet.
func (x *process) Send(rec delay.Outgoing, done func(error)) {
	x.mu.Lock()
	slow, frozen := x.slow, x.frozen
	x.mu.Unlock()
	// Arm no timer with zero, which can crash the race detector (see wait.Reset).
	if frozen > 0 {
		<-time.After(frozen)
	}
	answer := func() {
		x.mu.Lock()
		err := errCut
		if !x.dead {
			err = x.takeLocked(rec)
		}
		x.mu.Unlock()
		done(err)
	}
	if slow > 0 {
		time.AfterFunc(slow, answer)
	} else {
		go answer()
	}
}

func (x *process) takeLocked(rec delay.Outgoing) error {
	if x.refuse != nil {
		if err := x.refuse(rec); err != nil {
			return err
		}
	}
	x.keepLocked(rec)
	return nil
}

func (x *process) keepLocked(rec delay.Outgoing) {
	x.taken[rec.Topic] = append(x.taken[rec.Topic], rec)
	if p, at, ok := readAt(rec); ok {
		x.finishedLocked(p, at)
	}
}

// readAt returns the position at which the consumer read a failed record. For a redelivered record that is not
// the original position, so tests put the offset in the "at" header.
func readAt(rec delay.Outgoing) (topicPartition, int64, bool) {
	p := topicPartition{topic: header(rec.Headers, "previous-topic")}
	v := header(rec.Headers, "at")
	if v == "" {
		v = header(rec.Headers, "original-offset")
	}
	n, err := strconv.ParseInt(v, 10, 64)
	if part, err := strconv.Atoi(header(rec.Headers, "original-partition")); err == nil {
		p.partition = int32(part)
	}
	return p, n, err == nil
}

func header(headers []delay.Header, name string) string {
	v := ""
	for _, h := range headers {
		if string(h.Key) == name {
			v = string(h.Value)
		}
	}
	return v
}

// Transact implements Transactor.
func (x *process) Transact(ctx context.Context, records []delay.Outgoing, s kafkaio.Session, c kafkaio.Commit) error {
	timer := time.NewTimer(10 * time.Millisecond)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.dead {
		return errCut
	}
	if s.(*fakeSession).generation != x.generation {
		return kafkaio.ErrFenced
	}
	if refused := x.refusedLocked(records); refused != nil {
		return refused
	}
	if err := x.commitLocked(x.generation, c, records...); err != nil {
		return err
	}
	for _, rec := range records {
		x.keepLocked(rec)
	}
	return nil
}

func (x *process) refusedLocked(records []delay.Outgoing) error {
	var all []*kafkaio.RecordError
	for i, rec := range records {
		if x.refuse == nil {
			break
		}
		if err := x.refuse(rec); err != nil {
			all = append(all, &kafkaio.RecordError{Index: i, Err: classified(err)})
		}
	}
	if len(all) == 0 {
		return nil
	}
	all[0].Others = all[1:]
	return all[0]
}

// classified returns an injected error as the producer would report it.
func classified(err error) *kafkaio.Error {
	switch {
	case errors.Is(err, ErrTooLarge):
		return &kafkaio.Error{Class: kafkaio.TooLarge, Err: errors.New("MESSAGE_TOO_LARGE")}
	case errors.Is(err, ErrRejected):
		return &kafkaio.Error{Class: kafkaio.Rejected, Err: errors.New("INVALID_RECORD")}
	}
	return &kafkaio.Error{Class: kafkaio.Transient, Err: err}
}

// fakeSession is a Session for one generation of the fake cluster.
type fakeSession struct {
	x          *process
	generation int
}

func (s *fakeSession) ID() string { return fmt.Sprintf("member/%d", s.generation) }

// Commit implements Session.
func (s *fakeSession) Commit(commits []kafkaio.Commit) {
	time.AfterFunc(time.Millisecond, func() {
		for _, c := range commits {
			s.x.mu.Lock()
			err := errCut
			if !s.x.dead {
				err = s.x.commitLocked(s.generation, c)
			}
			late := s.x.late
			s.x.mu.Unlock()
			if late > 0 {
				<-time.After(late)
			}
			c.Done(err)
		}
	})
}
