package retry

import (
	"hash/maphash"
	"slices"
	"sync"
)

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
