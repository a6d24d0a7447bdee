package scheduler

import (
	"sync"
	"time"

	"delay-scheduler/internal/kafkaio"
)

const (
	leaseShare         = 0.7 // the lease as a fraction of the group timeout
	renewalsPerTimeout = 3
	jumpGrace          = 2 * time.Second // how long after a clock jump an expired lease is not yet reported
)

// lease is the time during which a partition may send. Times are on the boot clock.
//
// It is needed because Kafka does not stop a partition's former owner from producing. It begins when the last accepted commit was
// sent, and ends before the group could reassign the partition. Any partition's commit renews an idle partition's lease.
type lease struct {
	groupTimeout time.Duration
	renewEvery   time.Duration // the longest time between two commits
	onChange     func(until time.Duration)

	from, until time.Duration
	jumps       int // clock jumps seen so far
	jumpedAt    time.Duration
}

func (l *lease) holds(boot time.Duration) bool { return boot < l.until }

func (l *lease) renew(from time.Duration) {
	l.from = from
	l.endAt(from + time.Duration(leaseShare*float64(l.groupTimeout)))
}

func (l *lease) endAt(until time.Duration) {
	l.until = until
	l.onChange(until)
}

// observeJumps ends the lease after a clock jump, until the next commit is accepted. The jump may mean that the
// virtual machine was paused, and the group may have reassigned the partition during that pause.
func (l *lease) observeJumps(jumps int, boot time.Duration) {
	if jumps == l.jumps {
		return
	}
	l.jumps = jumps
	l.jumpedAt = boot
	l.endAt(boot)
}

func (l *lease) jumpedSince(at time.Duration) bool { return at < l.jumpedAt }

// reportedOver reports whether the status says that the lease has ended.
func (l *lease) reportedOver(boot time.Duration) bool {
	return boot >= max(l.until, l.jumpedAt+jumpGrace)
}

// sharedLease records the latest accepted commit of any partition. That commit proves that this process still owns all its
// partitions, because the coordinator checks the generation. So idle partitions keep their permission to send without committing.
type sharedLease struct {
	mu      sync.Mutex // guards what follows
	session kafkaio.Session
	sentAt  time.Duration // boot time
}

func (l *sharedLease) renew(c sentCommit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.at >= l.sentAt {
		l.session = c.session
		l.sentAt = c.at
	}
}

func (l *sharedLease) latest() (s kafkaio.Session, sentAt time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.session, l.sentAt
}
