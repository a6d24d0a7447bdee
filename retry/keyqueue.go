package retry

import (
	"container/heap"
	"hash/maphash"
	"slices"
	"sync"
	"time"
)

// keyQueue holds records that must be handled in order: those of one key, or of the whole partition.
type keyQueue struct {
	id      uint64 // the key in keyQueues.byKey; 0 if the queue is not in that map
	tasks   []*task
	state   queueState
	until   time.Time // when a sleeping queue wakes, in calendar time
	blocked bool      // the first record is slow or awaits a retry, so the queue's records count against MaxWaiting
}

type queueState uint8

const (
	queueIdle     queueState = iota // empty
	queueReady                      // waiting for a worker
	queueBusy                       // a worker is handling the queue's first record
	queueSleeping                   // waiting for its next attempt
)

// keyQueues holds all of a partition's keyQueue values, and chooses which one a worker gets next.
type keyQueues struct {
	waiting *waitingMeter

	single bool // one queue for the whole partition
	seed   maphash.Seed
	byKey  map[uint64]*keyQueue
	only   keyQueue

	ready    fifo // queues that wait for a worker
	woken    fifo // queues whose retry pause has ended; served first, even when too many records are waiting
	sleeping sleepHeap
	size     int // tasks in all queues
	blocked  int // tasks in blocked queues
}

func newKeyQueues(single bool, waiting *waitingMeter) keyQueues {
	return keyQueues{waiting: waiting, single: single, seed: maphash.MakeSeed(), byKey: map[uint64]*keyQueue{}}
}

// add appends a record to its key's queue; a record without a key gets a queue of its own. Two keys with
// the same hash share a queue, which only makes them wait for each other.
func (l *keyQueues) add(t *task) {
	q := l.of(t.rec.Key)
	q.tasks = append(q.tasks, t)
	l.size++
	if q.blocked {
		l.blocked++
		l.waiting.charge(t)
	}
	if q.state == queueIdle {
		q.state = queueReady
		l.ready.push(q)
	}
}

func (l *keyQueues) of(key []byte) *keyQueue {
	switch {
	case l.single:
		return &l.only
	case key == nil:
		return &keyQueue{}
	}
	id := max(maphash.Bytes(l.seed, key), 1)
	q := l.byKey[id]
	if q == nil {
		q = &keyQueue{id: id}
		l.byKey[id] = q
	}
	return q
}

// next returns the next key queue for a worker, or nil. If the argument full is set, too many records are
// waiting, and next returns only a queue whose first record is due for another attempt.
func (l *keyQueues) next(full bool) *keyQueue {
	q := l.woken.pop()
	if q == nil && !full {
		q = l.ready.pop()
	}
	if q != nil {
		q.state = queueBusy
	}
	return q
}

// hasNext reports whether next would return a queue.
func (l *keyQueues) hasNext(full bool) bool {
	mayStart := !full && !l.ready.empty()
	return mayStart || !l.woken.empty()
}

// putBack returns a queue that next gave out, and whose first record got no call.
func (l *keyQueues) putBack(q *keyQueue) {
	q.state = queueReady
	l.woken.push(q)
}

func (l *keyQueues) pop(q *keyQueue, n int) {
	q.tasks = q.tasks[n:]
	l.size -= n
	if q.blocked {
		l.blocked -= n
	}
}

// release is called when a worker is done with a key's queue. The queue waits for a worker again, or is
// removed if it is empty.
func (l *keyQueues) release(q *keyQueue) {
	if len(q.tasks) == 0 {
		q.state = queueIdle
		q.tasks = nil
		if q.id != 0 {
			delete(l.byKey, q.id)
		}
		return
	}
	q.state = queueReady
	l.ready.push(q)
}

func (l *keyQueues) sleep(q *keyQueue, until time.Time) {
	q.state = queueSleeping
	q.until = until
	heap.Push(&l.sleeping, q)
}

// wake makes the key queues whose retry pause has ended available to workers. It returns when the next pause ends, or zero.
func (l *keyQueues) wake(now time.Time) (next time.Time) {
	for len(l.sleeping) > 0 {
		q := l.sleeping[0]
		if now.Before(q.until) {
			return q.until
		}
		heap.Pop(&l.sleeping)
		q.state = queueReady
		l.woken.push(q)
	}
	return time.Time{}
}

// setBlocked sets whether a key's records wait behind a slow or failing first record. Such records count
// against the limits ConsumerOptions.MaxWaiting and maxWaitingBytes.
func (l *keyQueues) setBlocked(q *keyQueue, blocked bool) {
	if q.blocked == blocked {
		return
	}
	q.blocked = blocked
	if blocked {
		l.blocked += len(q.tasks)
		for _, t := range q.tasks {
			l.waiting.charge(t)
		}
	} else {
		l.blocked -= len(q.tasks)
		for _, t := range q.tasks {
			l.waiting.release(t)
		}
	}
}

type fifo struct {
	items []*keyQueue
	head  int
}

func (f *fifo) push(q *keyQueue) {
	if f.head > 64 && f.head > len(f.items)/2 {
		f.items = f.items[:copy(f.items, f.items[f.head:])] // compact, since the list may never drain completely
		f.head = 0
	}
	f.items = append(f.items, q)
}

func (f *fifo) empty() bool { return f.head == len(f.items) }

func (f *fifo) pop() *keyQueue {
	if f.empty() {
		return nil
	}
	q := f.items[f.head]
	f.items[f.head] = nil
	f.head++
	if f.head == len(f.items) {
		f.items = f.items[:0]
		f.head = 0
	}
	return q
}

// sleepHeap is a min-heap of sleeping queues, by wake time.
type sleepHeap []*keyQueue

// Len implements heap.Interface.
func (r sleepHeap) Len() int           { return len(r) }
func (r sleepHeap) Less(i, j int) bool { return r[i].until.Before(r[j].until) }
func (r sleepHeap) Swap(i, j int)      { r[i], r[j] = r[j], r[i] }

// Push implements heap.Interface.
func (r *sleepHeap) Push(x any) { *r = append(*r, x.(*keyQueue)) }

// Pop implements heap.Interface.
func (r *sleepHeap) Pop() any {
	old := *r
	q := old[len(old)-1]
	old[len(old)-1] = nil
	*r = old[:len(old)-1]
	return q
}

// keyShards keeps the workers of different partitions from contending for one mutex.
const keyShards = 64

// keyLocks lets one handler call at a time run for each key of a business topic. A key's retries arrive on the redelivery
// topic, so the order within a partition is not enough.
//
// A job holds at most one key, and only during a call, which ends or is abandoned. So there is no deadlock, and at most one
// request for each worker. Jobs get a key in the order in which they asked for it.
type keyLocks struct {
	seed   maphash.Seed
	shards [keyShards]keyShard
}

// keyID is a key's hash. Two keys with the same hash only wait for each other.
type keyID uint64

// noKey stands for the null key, which needs no lock.
const noKey keyID = 0

type keyShard struct {
	mu       sync.Mutex   // guards requests
	requests []keyRequest // the first request for a key holds it, and the others wait
}

type keyRequest struct {
	key    keyID
	job    *job
	answer chan bool // capacity 1; nil unless the job waits
}

func newKeyLocks(topics []string) map[string]*keyLocks {
	all := map[string]*keyLocks{}
	for _, topic := range topics {
		all[topic] = &keyLocks{seed: maphash.MakeSeed()}
	}
	return all
}

func (l *keyLocks) idOf(key []byte) keyID {
	if key == nil {
		return noKey
	}
	return keyID(max(maphash.Bytes(l.seed, key), 1))
}

// tryLock takes a key if it is free.
func (l *keyLocks) tryLock(key keyID, j *job) bool {
	if key == noKey {
		return true
	}
	s := &l.shards[key%keyShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.first(key) != nil {
		return false
	}
	s.requests = append(s.requests, keyRequest{key: key, job: j})
	return true
}

// lock waits for a key other than noKey. It returns false if the job is halted first; whoever halts it must call stopWaiting.
func (l *keyLocks) lock(key keyID, j *job) bool {
	s := &l.shards[key%keyShards]
	answer := make(chan bool, 1)
	s.mu.Lock()
	if j.halt.Load() {
		answer <- false
	} else {
		s.requests = append(s.requests, keyRequest{key: key, job: j, answer: answer})
		s.grant(key)
	}
	s.mu.Unlock()
	return <-answer
}

// stopWaiting ends a job's wait for a key, if it is waiting.
func (l *keyLocks) stopWaiting(key keyID, j *job) {
	s := &l.shards[key%keyShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.index(key, j)
	if i >= 0 && s.requests[i].answer != nil {
		s.requests[i].answer <- false
		s.requests = slices.Delete(s.requests, i, i+1)
	}
}

// unlock passes a key to the next job that waits for it. It does nothing if j does not hold the key, as after it was abandoned.
func (l *keyLocks) unlock(key keyID, j *job) {
	if key == noKey {
		return
	}
	s := &l.shards[key%keyShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := s.index(key, j); i >= 0 {
		s.requests = slices.Delete(s.requests, i, i+1)
		s.grant(key)
	}
}

// grant wakes the job of a key's first request, if it waits.
func (s *keyShard) grant(key keyID) {
	if r := s.first(key); r != nil && r.answer != nil {
		r.answer <- true
		r.answer = nil
	}
}

func (s *keyShard) first(key keyID) *keyRequest {
	for i := range s.requests {
		if s.requests[i].key == key {
			return &s.requests[i]
		}
	}
	return nil
}

func (s *keyShard) index(key keyID, j *job) int {
	return slices.IndexFunc(s.requests, func(r keyRequest) bool { return r.key == key && r.job == j })
}
