package scheduler

import (
	"slices"
	"sync"
)

// carriers is how many partitions may copy old pending records at once. Each keeps one fetch response in memory.
const carriers = 4

// carryTurns is a semaphore that limits how many partitions copy old pending records at once. It first admits the partition whose
// next record Kafka will delete soonest.
type carryTurns struct {
	mu      sync.Mutex
	holders []*carrier
	waiting []turnRequest // in the order of arrival, which decides ties
}

type turnRequest struct {
	carrier  *carrier
	deadline int64
}

// request queues a partition for permission to copy old records, giving up any permission that it has. Its loop is woken when
// permission is granted.
func (t *carryTurns) request(c *carrier) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.remove(c)
	t.waiting = append(t.waiting, turnRequest{c, c.deadline})
	t.grant()
}

// release gives up a partition's permission to copy old records, or its place in the queue, so that another partition can go on.
func (t *carryTurns) release(c *carrier) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.remove(c)
	t.grant()
}

func (t *carryTurns) granted(c *carrier) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Contains(t.holders, c)
}

func (t *carryTurns) remove(c *carrier) {
	t.holders = slices.DeleteFunc(t.holders, func(h *carrier) bool { return h == c })
	t.waiting = slices.DeleteFunc(t.waiting, func(r turnRequest) bool { return r.carrier == c })
}

func (t *carryTurns) grant() {
	if len(t.holders) == carriers || len(t.waiting) == 0 {
		return
	}
	first := 0
	for i, r := range t.waiting {
		if r.deadline < t.waiting[first].deadline {
			first = i
		}
	}
	c := t.waiting[first].carrier
	t.holders = append(t.holders, c)
	t.waiting = slices.Delete(t.waiting, first, first+1)
	c.wake()
}
