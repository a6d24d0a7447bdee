package produce

import (
	"sync"

	"delay-scheduler/internal/kafkaio"
)

// ackCounter counts the acknowledgements of one transaction's records. It stores only the failures, so that a successful
// record needs no extra memory.
type ackCounter struct {
	mu        sync.Mutex // guards the fields below
	remaining int
	failed    map[any]*kafkaio.Error // by tag
	inUse     bool                   // an acknowledgement was not kafkaio.Ack.Released
	done      chan struct{}          // closed when remaining is 0
}

func (a *ackCounter) expect(n int) <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.remaining = n
	a.inUse = false
	a.failed = make(map[any]*kafkaio.Error)
	a.done = make(chan struct{})
	return a.done
}

func (a *ackCounter) add(acks []kafkaio.Ack) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := range acks {
		a.inUse = a.inUse || !acks[i].Released
		if acks[i].Err != nil {
			a.failed[acks[i].Tag] = acks[i].Err
		}
	}
	a.remaining -= len(acks)
	if a.remaining == 0 {
		close(a.done)
	}
}

func (a *ackCounter) left() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.remaining
}

func (a *ackCounter) anyInUse() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.inUse
}

func (a *ackCounter) takeFailed() map[any]*kafkaio.Error {
	a.mu.Lock()
	defer a.mu.Unlock()
	failed := a.failed
	a.failed = nil
	return failed
}
