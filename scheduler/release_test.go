package scheduler

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// slowSession answers each commit after a while.
type slowSession struct{ *fakeSession }

const slowCommit = 20 * time.Millisecond

func (s slowSession) Commit(commits []kafkaio.Commit) {
	time.AfterFunc(slowCommit, func() { s.fakeSession.Commit(commits) })
}

func (s slowSession) Transact(c kafkaio.Commit, records []delay.Outgoing) {
	time.AfterFunc(slowCommit, func() { s.fakeSession.Transact(c, records) })
}

// underCancels runs a test while cancels arrive faster than commits are answered.
func underCancels(t *testing.T, f func(t *testing.T, w *verifier)) {
	t.Helper()
	withCarry(t, time.Minute, func(t *testing.T, w *verifier) {
		w.start()
		w.s.Quiesce(t.Context())
		w.s.Assign(slowSession{w.group.next()}, []kafkaio.Claim{w.group.claim()})
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			for ; ctx.Err() == nil; time.Sleep(slowCommit / 3) { //nolint:forbidigo // fake time
				w.topic.cancel("unknown")
			}
		}()
		defer func() { stop(); <-done }()
		f(t, w)
	})
}

func TestRebalanceEndsDespiteConstantCancels(t *testing.T) {
	underCancels(t, func(t *testing.T, w *verifier) {
		w.add("", time.Hour)
		w.after(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		began := time.Now()
		w.s.Release(ctx)
		require.Less(t, time.Since(began), 10*slowCommit)
	})
}

func TestSendingAndCarryGoOnInSlowRebalance(t *testing.T) {
	underCancels(t, func(t *testing.T, w *verifier) {
		long := w.add("", time.Hour)
		w.add("", 20*time.Second)
		w.after(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		w.s.Release(ctx)
		w.after(35 * time.Second)
		st := w.status()
		require.Equal(t, "lingering", st.Phase)
		require.Equal(t, 1, st.Pending)
		require.Greater(t, st.Watermark, long)
	})
}

// Another member learns of a rebalance only at its next heartbeat, and may then wait for a slow target.
func TestOrdinaryRebalanceRepeatsNothing(t *testing.T) {
	const rebalanceDrain = 5 * time.Second
	for name, otherMemberTakes := range map[string]time.Duration{
		"late heartbeat": time.Second,
		"whole drain":    time.Second + rebalanceDrain,
	} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.out.ack = 5 * time.Millisecond
				for i := range 4000 {
					w.topic.add("a", time.Duration(i)*2*time.Millisecond)
				}
				w.start()
				w.after(time.Second)
				ctx, cancel := context.WithTimeout(t.Context(), rebalanceDrain)
				defer cancel()
				w.s.Release(ctx)
				w.after(otherMemberTakes)
				w.topic.add("a", 0)
				w.after(200 * time.Millisecond)
				w.group.next()
				w.after(10 * time.Millisecond)
				w.crashAndRestart(10 * time.Second) // Another member gets the partition.
				w.once(4001)
			})
		})
	}
}
