package group

import (
	"errors"
	"iter"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
)

const (
	// variants is how many spellings of a commit follow each other. Several are needed, so that a peer that misses one still
	// sees a change.
	variants = 4
	// signRetry is the wait when no partition has a commit that can be repeated.
	signRetry = 50 * time.Millisecond
	// overtakeAfter is the time without a stored commit after which a sign no longer waits behind records. It is between
	// signEvery and maxGap.
	overtakeAfter = 800 * time.Millisecond
)

// signer is a session whose commits can show the other members that this one is alive. While it signs, every commit has another
// spelling than the last (Options.Variant), and a stored commit is repeated if the handler makes none.
type signer struct {
	session kafkaio.Session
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
	// hasText is set once a commit has had a sign in its text. A placeholder's sign, which is in the leader epoch, then no longer
	// delays the next one, because some brokers store no epochs.
	hasText bool
}

// commitHistory is what a signer knows of one partition's commits.
type commitHistory struct {
	last       kafkaio.Commit // the last one that was stored, in variant 0
	repeatable bool           // last is known to be the group's commit
	inFlight   int
	variant    int
}

func newSigner(s kafkaio.Session, variant func(string, int) string) *signer {
	return &signer{session: s, variant: variant, partitions: map[connection.TopicPartition]*commitHistory{}}
}

// forHandler returns the signer as a session that has transactions if the underlying one has.
func (s *signer) forHandler() kafkaio.Session {
	if transactor, ok := s.session.(kafkaio.Transactor); ok {
		return &transactingSigner{s, transactor}
	}
	return s
}

type transactingSigner struct {
	*signer
	transactor kafkaio.Transactor
}

// Transact implements kafkaio.Transactor.
func (s *transactingSigner) Transact(commit kafkaio.Commit, records []delay.Outgoing) {
	s.order.Lock()
	defer s.order.Unlock()
	s.transactor.Transact(s.track(commit), records)
}

// ID implements kafkaio.Session.
func (s *signer) ID() string { return s.session.ID() }

// Commit implements kafkaio.Session.
func (s *signer) Commit(commits []kafkaio.Commit) {
	s.order.Lock()
	defer s.order.Unlock()
	tracked := make([]kafkaio.Commit, len(commits))
	for i, commit := range commits {
		tracked[i] = s.track(commit)
	}
	s.session.Commit(tracked)
}

// track returns the commit to send in place of the handler's. The caller holds order.
func (s *signer) track(commit kafkaio.Commit) kafkaio.Commit {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := connection.TopicPartition{Topic: commit.Topic, Partition: commit.Partition}
	h := s.partitions[key]
	if h == nil {
		h = &commitHistory{}
		s.partitions[key] = h
	}
	sent, kind := s.spell(h, commit)
	s.sending(h, kind)
	onlySign := kind == signInEpoch && !s.hasText
	if kind == signInText || onlySign {
		s.signedAt = time.Now()
	}
	sent.Done = func(err error) {
		s.commitEnded(h, commit, err)
		commit.Done(err)
	}
	return sent
}

func (s *signer) commitEnded(h *commitHistory, commit kafkaio.Commit, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h.inFlight--
	switch {
	case err == nil:
		h.last = commit
		h.repeatable = true
		s.stored.succeed(time.Now())
	case !errors.Is(err, kafkaio.ErrAborted): // The commit may still arrive, and an older one must not replace it.
		h.repeatable = false
	}
}

// signKind says where a commit differs from the last.
type signKind uint8

const (
	noSign signKind = iota
	signInText
	signInEpoch
)

func (h *commitHistory) nextVariant() int { return h.variant%variants + 1 }

// spell returns the commit in the partition's next variant, if the signer is signing. The caller holds order and mu.
func (s *signer) spell(h *commitHistory, commit kafkaio.Commit) (kafkaio.Commit, signKind) {
	if s.every == 0 {
		return commit, noSign
	}
	if commit.Metadata == offset.Candidate { // Released versions know only this spelling of the text.
		commit.Epoch = offset.EpochVariant(h.nextVariant())
		return commit, signInEpoch
	}
	varied := s.variant(commit.Metadata, h.nextVariant())
	if varied == commit.Metadata {
		return commit, noSign
	}
	commit.Metadata = varied
	return commit, signInText
}

// sending records that the result of spell is passed to the session. The caller holds order and mu.
func (s *signer) sending(h *commitHistory, kind signKind) {
	h.inFlight++
	if kind != noSign {
		h.variant = h.nextVariant()
	}
	s.hasText = s.hasText || kind == signInText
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
	left := s.every - time.Since(s.signedAt)
	if session, ok := s.session.(Overtaker); ok {
		left = min(left, s.overtakeIfDue(session))
	}
	if s.timer != nil {
		s.timer.Stop()
	}
	s.timer = time.AfterFunc(max(left, signRetry), s.tick)
}

// repetition returns one partition's stored commit in its next variant, or nothing if no partition has one. The caller holds order.
func (s *signer) repetition() []kafkaio.Commit {
	s.mu.Lock()
	defer s.mu.Unlock()
	for h := range s.repeatable() {
		if h.inFlight > 0 {
			continue
		}
		if again, kind := s.repeat(h); kind != noSign {
			s.sending(h, kind)
			s.signedAt = time.Now()
			return []kafkaio.Commit{again}
		}
	}
	return nil
}

// overtakeIfDue repeats a commit ahead of the waiting ones, if none was stored for overtakeAfter. It returns the time until that
// is due. The caller holds order.
func (s *signer) overtakeIfDue(session Overtaker) time.Duration {
	s.mu.Lock() // Held during Overtake, so that no newer commit ends between the choice and the session's check.
	defer s.mu.Unlock()
	if s.stored.last.IsZero() {
		return overtakeAfter
	}
	if left := overtakeAfter - time.Since(s.stored.last); left > 0 {
		return left
	}
	for h := range s.repeatable() {
		if again, kind := s.repeat(h); kind != noSign && session.Overtake(again) {
			s.sending(h, kind)
			break
		}
	}
	return 0
}

// repeatable yields the partitions whose stored commit is known, those with a placeholder last. The caller holds mu.
func (s *signer) repeatable() iter.Seq[*commitHistory] {
	return func(yield func(*commitHistory) bool) {
		for _, placeholder := range []bool{false, true} {
			for _, h := range s.partitions {
				wanted := h.repeatable && (h.last.Metadata == offset.Candidate) == placeholder
				if wanted && !yield(h) {
					return
				}
			}
		}
	}
}

func (s *signer) repeat(h *commitHistory) (kafkaio.Commit, signKind) {
	again, kind := s.spell(h, h.last)
	again.Done = func(err error) { s.repetitionEnded(h, err) }
	return again, kind
}

func (s *signer) repetitionEnded(h *commitHistory, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h.inFlight--
	switch {
	case err == nil:
		s.stored.succeed(time.Now())
	case !errors.Is(err, kafkaio.ErrUnavailable): // Trying again would not help.
		h.repeatable = false
	}
}
