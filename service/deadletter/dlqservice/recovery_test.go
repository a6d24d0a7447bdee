package dlqservice

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/deadletter"
)

const week = 7 * 24 * time.Hour

// keptFor makes the brokers report a retention of commits.
type keptFor struct {
	deadletter.Producers
	retention time.Duration
}

func (k keptFor) KeptFor(context.Context) (time.Duration, error) { return k.retention, nil }

func (k keptFor) wrap(o deadletter.Producers) deadletter.Producers { return keptFor{o, k.retention} }

// crash runs a replay that dies after its nth transaction, of one record each, without recording that one.
func (x *sharedStore) crash(n int) (id string) {
	crashing := x.process(0, hookedOutlets{afterSend: func(err error) error {
		if n--; n == 0 {
			return deadletter.ErrReplaced
		}
		return err
	}}.wrap)
	crashed, err := crashing.Replay(x.t.Context(), deadletter.Request{Rate: 9}, nil)
	require.ErrorIs(x.t, err, deadletter.ErrReplaced)
	return crashed.ID
}

func (x *sharedStore) deleteCheckpoints() {
	_, err := testkafka.Admin(x.t, x.broker).DeleteGroup(x.t.Context(), setup.ReplayGroup(x.config))
	require.NoError(x.t, err)
}

func TestCrashedReplayIsRefusedWithoutItsCheckpoints(t *testing.T) {
	for name, c := range map[string]struct {
		sent           int
		age, retention time.Duration
	}{
		"expired":           {1, 2 * week, week},
		"a short retention": {1, 2 * time.Minute, time.Minute},
		"unknown retention": {1, time.Hour, 0},
		"deleted":           {2, time.Hour, week},
	} {
		t.Run(name, func(t *testing.T) {
			x := newSharedStore(t)
			id := x.crash(c.sent)
			x.deleteCheckpoints()
			later := x.process(c.age, keptFor{retention: c.retention}.wrap)
			_, err := later.Replay(t.Context(), deadletter.Request{}, nil)
			require.ErrorContains(t, err, "--resume "+id+" --again")
			for range 2 {
				_, err = later.Resume(t.Context(), id, false, nil)
				require.ErrorContains(t, err, "offsets.retention.minutes")
			}
			_, err = x.discard(later, int64(c.sent-1))
			require.NoError(t, err)
			done, err := later.Resume(t.Context(), id, true, nil)
			require.NoError(t, err)
			require.Empty(t, done.MayRepeat)
			x.requireSent("a", "b", "c")
		})
	}
}

func TestOldCrashedReplayResumesWhileKafkaHasItsCheckpoints(t *testing.T) {
	x := newSharedStore(t)
	x.resume(x.process(2*week, nil), x.crash(1))
	x.requireSent("a", "b", "c")
}

func TestStoppedReplayNeedsNoCheckpoints(t *testing.T) {
	x := newSharedStore(t)
	id := x.crash(1)
	_, err := x.discard(x.process(time.Hour, nil), 2) // This recovers and stops the replay.
	require.NoError(t, err)
	x.deleteCheckpoints()
	x.resume(x.process(2*week, nil), id)
	x.requireSent("a", "b")
}

func TestReplayThatCrashedBeforeItsFirstCommitResumes(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		x := newSharedStoreOn(t, b, testkafka.UniqueName(t))
		s := x.open(0)
		_, err := s.Begin(t.Context(), "r", deadletter.Request{}, 3)
		require.NoError(t, err)
		require.NoError(t, s.Close())
		x.resume(x.process(week/2, nil), "r")
		x.requireSent("a", "b", "c")
	})
}
