package scheduler

import (
	"sync"
	"time"
)

// sharedLease records the latest accepted commit of any partition. That commit proves that this process still owns all its
// partitions, because the coordinator checks the generation. So idle partitions keep their permission to send without committing.
type sharedLease struct {
	mu      sync.Mutex // guards what follows
	session Session
	sentAt  time.Duration // boot time
}

func (l *sharedLease) renew(c sentCommit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.at >= l.sentAt {
		l.session, l.sentAt = c.session, c.at
	}
}

func (l *sharedLease) latest() (s Session, sentAt time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.session, l.sentAt
}
