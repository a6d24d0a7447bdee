package group

import (
	"fmt"
	"sync/atomic"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/scheduler"
)

// Session is this process's membership in one generation of the group. It can still commit after sarama's own session has
// ended, for example during a rebalance, until the broker rejects the generation.
type Session struct {
	committer  *committer
	Member     string
	Generation int32
	initial    map[connection.TopicPartition]committedState // the commits at the start of the generation
	lost       atomic.Bool
	rejected   chan error // capacity 1: why the broker has fenced a commit
}

var _ scheduler.Session = (*Session)(nil)

// Commit implements scheduler.Session.
func (s *Session) Commit(commits []scheduler.Commit) { s.committer.enqueue(s, commits) }

// ID implements scheduler.Session.
func (s *Session) ID() string { return fmt.Sprintf("%s/%d", s.Member, s.Generation) }

// Lost reports whether the session has been fenced or ended, so that it can commit no more.
func (s *Session) Lost() bool { return s.lost.Load() }

// markRejected records that the broker has fenced a commit, and reports whether that ends the session.
func (s *Session) markRejected(cause error) bool {
	select {
	case s.rejected <- cause:
	default:
	}
	return s.lost.CompareAndSwap(false, true)
}
