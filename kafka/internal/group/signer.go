package group

import (
	"errors"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/kafka/internal/connection"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

const (
	// variants is how many spellings of a commit follow each other. Several are needed, so that a peer that misses one still
	// sees a change.
	variants = 4
	// signRetry is the wait when no partition has a commit that can be repeated.
	signRetry = 50 * time.Millisecond
)

// signer is a session whose commits can show the other members that this one is alive. While it signs, every commit has another
// spelling than the last (Options.Variant), and a stored commit is repeated if the handler makes none.
type signer struct {
	session scheduler.Session
	variant func(metadata string, n int) string

	// order is held while a commit is passed to the session, so that a repeated commit never follows a newer one. It guards the
	// next three fields.
	order    sync.Mutex
	every    time.Duration // the longest time between two signs; 0: commits are passed on unchanged
	signedAt time.Time
	timer    *time.Timer

	mu         sync.Mutex // guards the fields below, which the commits' results change
	partitions map[connection.TopicPartition]*commitHistory
	stored     streak
}

// commitHistory is what a signer knows of one partition's commits.
type commitHistory struct {
	last       scheduler.Commit // the last one that was stored, in variant 0
	repeatable bool             // last is known to be the group's commit
	inFlight   int
	variant    int
}

func newSigner(s scheduler.Session, variant func(string, int) string) *signer {
	return &signer{session: s, variant: variant, partitions: map[connection.TopicPartition]*commitHistory{}}
}

// forHandler returns the signer as a session that has transactions if the underlying one has.
func (s *signer) forHandler() scheduler.Session {
	if transactor, ok := s.session.(scheduler.Transactor); ok {
		return &transactingSigner{s, transactor}
	}
	return s
}

type transactingSigner struct {
	*signer
	transactor scheduler.Transactor
}

// Transact implements scheduler.Transactor.
func (s *transactingSigner) Transact(commit scheduler.Commit, records []delay.Outgoing) {
	s.order.Lock()
	defer s.order.Unlock()
	s.transactor.Transact(s.track(commit), records)
}

// ID implements scheduler.Session.
func (s *signer) ID() string { return s.session.ID() }

// Commit implements scheduler.Session.
func (s *signer) Commit(commits []scheduler.Commit) {
	s.order.Lock()
	defer s.order.Unlock()
	tracked := make([]scheduler.Commit, len(commits))
	for i, commit := range commits {
		tracked[i] = s.track(commit)
	}
	s.session.Commit(tracked)
}

// track returns the commit to send in place of the handler's. The caller holds order.
func (s *signer) track(commit scheduler.Commit) scheduler.Commit {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := connection.TopicPartition{Topic: commit.Topic, Partition: commit.Partition}
	h := s.partitions[key]
	if h == nil {
		h = &commitHistory{}
		s.partitions[key] = h
	}
	sent, _ := s.spell(h, commit)
	h.inFlight++
	sent.Done = func(err error) {
		s.commitEnded(h, commit, err)
		commit.Done(err)
	}
	return sent
}

func (s *signer) commitEnded(h *commitHistory, commit scheduler.Commit, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h.inFlight--
	switch {
	case err == nil:
		h.last = commit
		h.repeatable = true
		s.stored.succeed(time.Now())
	case !errors.Is(err, scheduler.ErrAborted): // The commit may still arrive, and an older one must not replace it.
		h.repeatable = false
	}
}

// spell returns the commit in the partition's next variant, if the signer is signing. The caller holds order and mu.
func (s *signer) spell(h *commitHistory, commit scheduler.Commit) (varied scheduler.Commit, isSign bool) {
	if s.every == 0 {
		return commit, false
	}
	h.variant = h.variant%variants + 1
	varied = commit
	if commit.Metadata == offset.Candidate { // Released versions know only this spelling of the text.
		varied.Epoch = offset.EpochVariant(h.variant)
	} else {
		varied.Metadata = s.variant(commit.Metadata, h.variant)
	}
	isSign = varied.Metadata != commit.Metadata || varied.Epoch != commit.Epoch
	if isSign {
		s.signedAt = time.Now()
	}
	return varied, isSign
}

// steady reports whether commits have been stored without a gap for steadyFor.
func (s *signer) steady(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stored.check(now) == nil
}

// start gives a sign of life now, and then at least once in each interval.
func (s *signer) start(every time.Duration) {
	s.order.Lock()
	defer s.order.Unlock()
	s.every = every
	s.signedAt = time.Time{}
	s.signIfDue()
}

// stop ends the signs. No commit is repeated after it has returned.
func (s *signer) stop() {
	s.order.Lock()
	defer s.order.Unlock()
	s.every = 0
	if s.timer != nil {
		s.timer.Stop()
	}
}

func (s *signer) tick() {
	s.order.Lock()
	defer s.order.Unlock()
	if s.every > 0 {
		s.signIfDue()
	}
}

// signIfDue repeats a commit if the last sign is too old, and sets the timer. The caller holds order.
func (s *signer) signIfDue() {
	if time.Since(s.signedAt) >= s.every {
		s.session.Commit(s.repetition())
	}
	left := max(s.every-time.Since(s.signedAt), signRetry)
	if s.timer != nil {
		s.timer.Stop()
	}
	s.timer = time.AfterFunc(left, s.tick)
}

// repetition returns one partition's stored commit in its next variant, or nothing if no partition has one. The caller holds order.
func (s *signer) repetition() []scheduler.Commit {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.partitions {
		if !h.repeatable || h.inFlight > 0 {
			continue
		}
		again, isSign := s.spell(h, h.last)
		if !isSign {
			continue
		}
		h.inFlight++
		again.Done = func(err error) { s.repetitionEnded(h, err) }
		return []scheduler.Commit{again}
	}
	return nil
}

func (s *signer) repetitionEnded(h *commitHistory, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h.inFlight--
	switch {
	case err == nil:
		s.stored.succeed(time.Now())
	case !errors.Is(err, scheduler.ErrUnavailable): // Trying again would not help.
		h.repeatable = false
	}
}
