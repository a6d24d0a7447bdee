package group

import (
	"fmt"
	"sync/atomic"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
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

var _ kafkaio.Session = (*Session)(nil)

// Commit implements kafkaio.Session.
func (s *Session) Commit(commits []kafkaio.Commit) { s.committer.enqueue(s, commits) }

// ID implements kafkaio.Session.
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
