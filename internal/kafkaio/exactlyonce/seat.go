package exactlyonce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
)

const (
	// takeoverWait is how long the member waits, after a rebalance, to take over its transactional ids from their previous owner.
	// It is short, because an open transaction on a failing partition can block an id indefinitely.
	takeoverWait   = time.Second
	minSeatBackoff = 50 * time.Millisecond
	maxSeatBackoff = 2 * time.Second
)

var errNotMember = errors.New("the group no longer lists this member")

// takeSeat opens this member's pool of transactional ids. The ids are named after the member's position in the group's sorted
// member list (its "seat"). It does nothing if the pool is already open and has not been fenced.
func (s *session) takeSeat(ctx context.Context) error {
	if s.pool != nil && !s.pool.Replaced() {
		return nil
	}
	if s.pool != nil {
		s.producer.log.Info("a transactional id was taken over or has timed out: taking this member's ids again", zap.Int("seat", s.seat))
		s.leaveSeat()
		s.backOff(ctx)
	}
	members, err := s.member.Members(ctx)
	if err != nil {
		return fmt.Errorf("describe the group to choose transactional ids: %w", err)
	}
	s.seat = slices.Index(members, s.member.Member)
	if s.seat < 0 {
		// The group has dropped this member, so its transactional ids belong to another member now.
		s.member.Lose(errNotMember)
		return fmt.Errorf("%w: %w", kafkaio.ErrFenced, errNotMember)
	}
	s.pool = s.producer.client.Open(strconv.Itoa(s.seat))
	s.seatedAt = time.Now()
	s.producer.client.Use(s.pool)
	for _, seat := range vacated(s.producer.members, members, s.member.Member) {
		s.wg.Go(func() {
			pool := s.producer.client.Open(strconv.Itoa(seat))
			defer pool.Close()
			pool.Await(s.ctx)
		})
	}
	s.producer.members = members
	return nil
}

// backOff sleeps for a growing, random time, so that two members that claim the same transactional ids do not
// fence each other in a tight loop.
func (s *session) backOff(ctx context.Context) {
	if time.Since(s.seatedAt) > 2*maxSeatBackoff {
		s.fenced = 0
	}
	wait.Sleep(ctx, wait.Jitter(wait.Backoff(minSeatBackoff, maxSeatBackoff, s.fenced)))
	s.fenced++
}

func (s *session) leaveSeat() {
	if s.pool != nil {
		s.pool.Close()
		s.pool = nil
	}
}

// vacated returns the positions in the member list that disappeared when the group shrank. Each position has its own transactional
// ids, whose open transactions the caller must end. Only one member should do that, so only the first member that was also in the
// previous generation gets a result. All others get nil.
func vacated(before, now []string, member string) (seats []int) {
	first := slices.IndexFunc(now, func(id string) bool { return slices.Contains(before, id) })
	if first < 0 || now[first] != member {
		return nil
	}
	for seat := len(now); seat < len(before); seat++ {
		seats = append(seats, seat)
	}
	return seats
}
