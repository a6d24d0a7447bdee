package group

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// heldSession keeps its commits for the test to answer.
type heldSession struct {
	mu      sync.Mutex
	commits []kafkaio.Commit
}

func (s *heldSession) ID() string { return "held" }

func (s *heldSession) Commit(commits []kafkaio.Commit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.commits = append(s.commits, commits...)
}

// answer ends the waiting commits with err, and returns their metadata.
func (s *heldSession) answer(err error) (metadata []string) {
	s.mu.Lock()
	commits := s.commits
	s.commits = nil
	s.mu.Unlock()
	for _, c := range commits {
		c.Done(err)
		metadata = append(metadata, c.Metadata)
	}
	return metadata
}

type heldTransactions struct{ heldSession }

func (s *heldTransactions) Transact(c kafkaio.Commit, _ []delay.Outgoing) {
	s.Commit([]kafkaio.Commit{c})
}

func commitOf(metadata string) kafkaio.Commit {
	return kafkaio.Commit{Topic: simTopic, Metadata: metadata, Done: func(error) {}}
}

func TestSignerChangesCommitsOnlyWhileItSigns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		session := &heldSession{}
		s := newSigner(session, padded)
		s.Commit([]kafkaio.Commit{commitOf("one")})
		require.Equal(t, []string{"one"}, session.answer(nil))

		s.start(time.Second)
		require.Equal(t, []string{"one "}, session.answer(nil))
		pass(900 * time.Millisecond)
		s.Commit([]kafkaio.Commit{commitOf("one")})
		pass(900 * time.Millisecond)
		require.Equal(t, []string{"one  "}, session.answer(nil), "the handler's commit is a sign, so none is added")

		s.stop()
		pass(time.Minute)
		s.Commit([]kafkaio.Commit{commitOf("two")})
		require.Equal(t, []string{"two"}, session.answer(nil))
	})
}

func TestSignerNeverRepeatsACommitThatANewerOneMayHaveReplaced(t *testing.T) {
	for name, test := range map[string]struct {
		result   error
		repeated []string
	}{
		"stored":     {nil, []string{"new "}},
		"aborted":    {kafkaio.ErrAborted, []string{"old "}},
		"in doubt":   {kafkaio.ErrInDoubt, nil},
		"unanswered": {kafkaio.ErrUnavailable, nil},
		"fenced":     {kafkaio.ErrFenced, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				session := &heldTransactions{}
				s := newSigner(session, padded)
				defer s.stop()
				transactor := s.forHandler().(kafkaio.Transactor)
				transactor.Transact(commitOf("old"), nil)
				session.answer(nil)
				transactor.Transact(commitOf("new"), nil)
				s.start(time.Second)
				pass(time.Minute)
				require.Equal(t, []string{"new"}, session.answer(test.result), "nothing is repeated beside a commit in flight")
				pass(time.Minute)
				require.Equal(t, test.repeated, session.answer(nil))
			})
		})
	}
}

func TestSignerHasTransactionsOnlyIfItsSessionHas(t *testing.T) {
	require.NotImplements(t, (*kafkaio.Transactor)(nil), newSigner(&heldSession{}, padded).forHandler())
}

// overtakenTransactions keeps the commits that overtake apart from the others.
type overtakenTransactions struct {
	heldTransactions
	ahead heldSession
}

func (s *overtakenTransactions) Overtake(c kafkaio.Commit) bool {
	s.ahead.Commit([]kafkaio.Commit{c})
	return true
}

func TestSignsOvertakeASlowTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		session := &overtakenTransactions{}
		s := newSigner(session, padded)
		defer s.stop()
		s.Commit([]kafkaio.Commit{commitOf("old")})
		session.answer(nil)
		s.Commit([]kafkaio.Commit{commitOf("new")})
		s.start(signEvery)
		for _, sign := range []string{"old ", "old  "} {
			pass(overtakeAfter)
			require.Equal(t, []string{sign}, session.ahead.answer(nil))
		}
		require.Equal(t, []string{"new"}, session.answer(kafkaio.ErrInDoubt))
		pass(time.Minute)
		require.Empty(t, session.ahead.answer(nil), "the new commit may be stored")
	})
}
