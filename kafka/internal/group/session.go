package group

import (
	"fmt"
	"sync/atomic"

	"delay-scheduler/kafka/internal/connection"
	"delay-scheduler/scheduler"
)

// Session is one generation of our membership as the scheduler knows it. It stays
// good for commits until the broker refuses one, also after sarama is done
// with it.
type Session struct {
	committer  *committer
	Member     string
	Generation int32
	initial    map[connection.TopicPartition]committedState // what was stored when it began
	lost       atomic.Bool
}

var _ scheduler.Session = (*Session)(nil)

// Commit implements scheduler.Session.
func (s *Session) Commit(commits []scheduler.Commit) { s.committer.enqueue(s, commits) }

// ID implements scheduler.Session.
func (s *Session) ID() string { return fmt.Sprintf("%s/%d", s.Member, s.Generation) }

// Lost is true once the broker does not know the session any more.
func (s *Session) Lost() bool { return s.lost.Load() }
