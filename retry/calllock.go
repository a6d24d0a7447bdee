package retry

import (
	"slices"
	"sync"
	"sync/atomic"

	"delay-scheduler/internal/base/wait"
)

// processCalls is shared by all consumers with MaxCrashes, because a handler of any of them can end the process.
var processCalls callLock

// callLock is a fair readers-writer lock that partitions hold while they call the handler. It never blocks: a partition is
// known by its mailbox, and is woken when it gets the lock or should release it.
type callLock struct {
	abandoned atomic.Int64 // hung handlers, which keep running without the lock

	mu        sync.Mutex // guards the fields below
	holders   map[*mailbox]bool
	exclusive bool // how the holders hold it
	waiting   []lockRequest
}

type lockRequest struct {
	box       *mailbox
	exclusive bool
}

// acquire reports whether the partition has the lock. If not, its request stays queued until release.
func (l *callLock) acquire(box *mailbox, exclusive bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	request := lockRequest{box, exclusive}
	switch {
	case l.holders[box] || l.position(box) >= 0:
	case len(l.waiting) == 0 && l.allows(request):
		l.grant(request)
	default:
		l.waiting = append(l.waiting, request)
		for holder := range l.holders {
			wait.Signal(holder.wake)
		}
	}
	return l.holders[box]
}

// release gives up the partition's lock or request, if it has one.
func (l *callLock) release(box *mailbox) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.holders, box)
	if i := l.position(box); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	}
	for len(l.waiting) > 0 && l.allows(l.waiting[0]) {
		l.grant(l.waiting[0])
		wait.Signal(l.waiting[0].box.wake)
		l.waiting = slices.Delete(l.waiting, 0, 1)
	}
}

func (l *callLock) contended() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.waiting) > 0
}

func (l *callLock) position(box *mailbox) int {
	return slices.IndexFunc(l.waiting, func(r lockRequest) bool { return r.box == box })
}

func (l *callLock) allows(r lockRequest) bool {
	shared := !l.exclusive && !r.exclusive
	return shared || len(l.holders) == 0
}

func (l *callLock) grant(r lockRequest) {
	if l.holders == nil {
		l.holders = map[*mailbox]bool{}
	}
	l.holders[r.box] = true
	l.exclusive = r.exclusive
}
