package scheduler

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/lookup"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/offset/evidence"
)

func TestPartitionWithoutCommitWaitsForEachLookup(t *testing.T) {
	for _, name := range lookupNames {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				newVerifier(w).add("", 0)
				w.failLookup(name, 9*time.Minute)
				w.start()
				w.after(5 * time.Minute)
				w.rebalanceGroup(time.Second, true)
				w.after(3 * time.Minute)
				require.Len(t, w.s.Troubles(), 1)
				require.Contains(t, w.trouble(degradedLookup), "waiting for "+name+" (last error: connection closed)")
				require.Empty(t, w.out.all())
				require.Equal(t, noCommit, w.group.save())

				w.after(time.Minute + 3*time.Second)
				require.Len(t, w.out.all(), 1)
				require.Empty(t, w.s.Troubles())
			})
		})
	}
}

func TestLookupWithoutProgressIsGivenUp(t *testing.T) {
	for name, reason := range map[string]string{"checkpoints": DegradedHeld, "groups": degradedResent} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				newVerifier(w).add("", 0)
				w.failLookup(name, time.Hour)
				w.start()
				w.after(lookup.GiveUpAfter + 2*time.Second)
				require.Len(t, w.s.Troubles(), 1)
				require.Contains(t, w.trouble(reason), "no progress for 10m0s: connection closed")
			})
		})
	}
}

func TestSlowLookupIsNotGivenUp(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		newVerifier(w).add("", 0)
		w.lookUpWith(func(ctx context.Context, _ *fakeSearch) error {
			for range 3 {
				wait.Sleep(ctx, 9*time.Minute)
				lookup.Advanced(ctx)
			}
			return ctx.Err()
		})
		w.start()
		w.after(28 * time.Minute)
		require.Len(t, w.out.all(), 1)
		require.Empty(t, w.s.Troubles())
	})
}

func TestRecordThatFallsDueDuringLookupIsNotHeld(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		v := newVerifier(w)
		v.add("", 0)
		later := v.add("", 30*time.Second)
		w.group.replace(noCommit, &evidence.Traces{Checkpoint: &evidence.Checkpoint{}})
		w.failLookup("checkpoints", time.Minute)
		w.start()
		w.after(2 * time.Minute)
		require.EqualValues(t, 1, w.status().Held.Records)
		require.Len(t, w.out.all(), 1)
		require.Equal(t, later, w.out.all()[0].offset)
	})
}

func TestLookupsEndWithTheirPartitionAndLeaveNoCommit(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		newVerifier(w).add("", 0)
		var running atomic.Int32
		w.lookUpWith(func(ctx context.Context, _ *fakeSearch) error {
			running.Add(1)
			defer running.Add(-1)
			wait.Sleep(ctx, time.Minute)
			return ctx.Err()
		})
		w.start()
		require.EqualValues(t, len(lookupNames), running.Load())
		w.rebalanceGroup(time.Second, false)
		w.after(time.Second)
		require.Zero(t, running.Load())
		w.regain()
		<-w.stopping(time.Second)
		w.crash()
		require.Equal(t, noCommit, w.group.save())

		w.start()
		w.after(2 * time.Minute)
		require.Len(t, w.out.all(), 1)
		require.Empty(t, w.s.Troubles())
	})
}

func TestIntactCommitWaitsBrieflyAndKeptPartitionNever(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		v := newVerifier(w)
		w.start()
		w.after(2 * time.Second)
		w.stopWithCheckpoint()
		v.add("", 0)
		w.failLookup("groups", time.Hour)
		w.start()
		w.after(lookup.TrustedWait + time.Second)
		require.Len(t, w.out.all(), 1)

		w.rebalanceGroup(time.Second, true)
		v.add("", 0)
		w.after(100 * time.Millisecond)
		require.Len(t, w.out.all(), 2)
		w.after(2 * lookup.GiveUpAfter)
		require.Empty(t, w.s.Troubles())
	})
}

func TestGroupThatIsAheadIsReportedEvenIfFoundLate(t *testing.T) {
	for outage, reason := range map[time.Duration]string{time.Second: DegradedHeld, time.Minute: degradedResent} {
		t.Run(reason, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.start()
				w.after(2 * time.Second)
				early := w.group.save()
				newVerifier(w).add("", 0)
				w.after(2 * time.Second)
				w.stopWithCheckpoint()
				waysToLoseCommit["renamed and back"](w, early, nil)
				w.failLookup("groups", outage)
				w.start()
				w.after(2 * time.Minute)
				require.Len(t, w.s.Troubles(), 1)
				require.Contains(t, w.trouble(reason), `"other" has continued`)
			})
		})
	}
}
