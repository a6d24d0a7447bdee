package store

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

func TestOnlyCommittedMergesCountAfterCrash(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		ctx := t.Context()
		orders(t, s, 10)
		_, err := s.Begin(ctx, "r", deadletter.Request{}, 3)
		require.NoError(t, err)
		require.NoError(t, s.Merging(ctx, "r", 0, ordersLog, 0, 3))
		require.NoError(t, s.Merging(ctx, "r", 0, ordersLog, 0, 2), "the target has rejected one")
		require.NoError(t, s.Merging(ctx, "r", 0, ordersLog, 5, 4))
		d.pass(time.Minute)
		_, err = s.Resume(ctx, "r")
		require.NoError(t, err)
		require.NoError(t, s.Sent(ctx, "r", ordersLog, 5))
		require.NoError(t, s.Reconciled(ctx, "r", 1, "", nil))
		require.ErrorIs(t, s.Merging(ctx, "r", 0, ordersLog, 5, 4), deadletter.ErrReplaced)
		require.NoError(t, s.Sent(ctx, "r", ordersLog, 10))
		require.EqualValues(t, 2, replayOf(t, s, "r").Merged)
	})
}

// One process after another resumes a replay, so that each way to end follows each other one. Only a stop proves that the
// journal is complete, and only until the next process may send.
func TestRecoveryDescribesTheLastProcessThatMayHaveSent(t *testing.T) {
	type process struct {
		reconciles bool
		inDoubt    []deadletter.Log
		stops      bool // otherwise it crashes
	}
	logs := []deadletter.Log{ordersLog}
	processes := []process{
		{},
		{reconciles: true},
		{reconciles: true, stops: true},
		{reconciles: true, inDoubt: logs},
		{reconciles: true, inDoubt: logs, stops: true},
	}
	var history []process
	for _, first := range processes {
		for _, second := range processes {
			history = append(history, first, second)
		}
	}
	history = append(history, process{}) // It sees what the last one left.

	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		ctx := t.Context()
		orders(t, s, 1)
		_, err := s.Begin(ctx, "r", deadletter.Request{}, 3)
		require.NoError(t, err)
		want := deadletter.Recovery{Crashed: true}
		for i, p := range history {
			d.pass(time.Minute)
			want.Age += time.Minute
			resumed, err := s.Resume(ctx, "r")
			require.NoError(t, err)
			got, err := s.Recovery(ctx, "r")
			require.NoError(t, err)
			require.Equal(t, want, got, "after %+v", history[max(i-2, 0):i])
			if p.reconciles {
				require.NoError(t, s.Reconciled(ctx, "r", resumed.Resumes, "", p.inDoubt))
				want = deadletter.Recovery{Crashed: true, InDoubt: p.inDoubt}
			}
			if p.stops {
				_, err := s.End(ctx, "r", resumed.Resumes, deadletter.ReplayStopped, "")
				require.NoError(t, err)
				want.Crashed = false
			}
		}
	})
}

func TestOnlyDeadLettersInDoubtNeedAgain(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		ctx := t.Context()
		orders(t, s, 3)
		add(t, s, died("mails-dlq", 0))
		_, err := s.Begin(ctx, "r", deadletter.Request{}, 3)
		require.NoError(t, err)
		require.NoError(t, s.Sent(ctx, "r", ordersLog, 1))
		logs := []deadletter.Log{ordersLog}
		resume := func() deadletter.Recovery {
			d.pass(month)
			_, err := s.Resume(ctx, "r")
			require.NoError(t, err)
			r, err := s.Recovery(ctx, "r")
			require.NoError(t, err)
			return r
		}
		stop := func() {
			_, err := s.End(ctx, "r", replayOf(t, s, "r").Resumes, deadletter.ReplayStopped, "")
			require.NoError(t, err)
		}
		require.Equal(t, deadletter.Recovery{Crashed: true, Age: month, Recorded: logs}, resume())
		require.NoError(t, s.Reconciled(ctx, "r", 1, "expired", logs))
		stop()
		require.Equal(t, deadletter.Recovery{Age: month, Recorded: logs, InDoubt: logs}, resume())
		stop()

		_, err = s.Begin(ctx, "all", deadletter.Request{}, 3)
		require.ErrorAs(t, err, new(*deadletter.RepeatError))
		add(t, s, died("orders-dlq", 3))
		stoppedReplay(t, s, "newer", deadletter.Request{Filter: deadletter.Filter{Key: new("order-3")}}, "")
		stoppedReplay(t, s, "mails", deadletter.Request{Filter: deadletter.Filter{Topics: []string{"mails-dlq"}}}, "")
		require.Equal(t, "expired", replayOf(t, s, "r").MayRepeat)
		stoppedReplay(t, s, "again", deadletter.Request{Again: true}, "")
		require.Empty(t, replayOf(t, s, "r").MayRepeat)
	})
}
