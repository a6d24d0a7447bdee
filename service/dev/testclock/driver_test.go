package testclock

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/devbroker"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/service/deadletter"
)

type schedulerFunc func(context.Context) (figures.Outlook, error)

func (f schedulerFunc) Outlooks(ctx context.Context, _ bool) ([]figures.Outlook, error) {
	o, err := f(ctx)
	return []figures.Outlook{o}, err
}

func systemOf(s schedulerFunc) System {
	return System{
		Scheduler: s, Tally: &Tally{}, IsSchedule: func(string) bool { return false },
		LogEnds:  func() []devbroker.LogEnd { return nil },
		Failures: func() []kafkaio.Trouble { return []kafkaio.Trouble{{Subject: "broken", Detail: "no leader"}} },
	}
}

func open(t *testing.T, dir string) *Clock {
	c, err := Open(dir)
	require.NoError(t, err)
	return c
}

func nextHour(c *Clock) int64 { return c.Now().Truncate(time.Hour).Add(time.Hour).UnixMilli() }

func TestStepWaitsOnceForWhatIsBlocked(t *testing.T) {
	for _, c := range []struct {
		wait  figures.Wait
		want  Blocked
		takes time.Duration
	}{
		{figures.Wait{Subject: "orders", Reason: figures.WaitPaused}, Blocked{"orders", "paused", ""}, 0},
		{figures.Wait{Subject: "orders-delay/0", Reason: figures.WaitHeld}, Blocked{"orders-delay/0", "held", ""}, 0},
		{figures.Wait{Subject: "orders", Reason: figures.WaitRateLimit}, Blocked{"orders", "rate_limit", ""}, 2 * time.Second},
		{figures.Wait{Subject: "orders", Reason: figures.WaitBreaker}, Blocked{"orders", "circuit_breaker", ""}, 2 * time.Second},
		{figures.Wait{Subject: "broken", Reason: figures.WaitBusy}, Blocked{"broken", "failing", "no leader"}, time.Second},
		{figures.Wait{Subject: "orders", Reason: figures.WaitBusy}, Blocked{"orders", "stalled", ""}, 10 * time.Second},
	} {
		t.Run(string(c.want.Reason), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				clock := open(t, "")
				d := NewDriver(clock, systemOf(func(context.Context) (figures.Outlook, error) {
					return figures.Outlook{Next: nextHour(clock), Waits: []figures.Wait{c.wait}}, nil
				}))
				began := time.Now()

				result, err := d.Advance(t.Context(), t.Context(), Step{By: 100 * time.Hour})

				require.NoError(t, err)
				require.Equal(t, []Blocked{c.want}, result.Blocked)
				require.Equal(t, 100*time.Hour, clock.Offset())
				require.InDelta(t, c.takes, time.Since(began), float64(3*slowestPoll))
			})
		})
	}
}

func TestStepEndsWhileOthersKeepProducing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var end int64
		system := systemOf(func(context.Context) (figures.Outlook, error) {
			return figures.Outlook{Topic: "orders-delay", Position: end, Next: figures.NothingDue}, nil
		})
		system.LogEnds = func() []devbroker.LogEnd {
			end++
			return []devbroker.LogEnd{{Topic: "orders-delay", Stable: end, End: end}}
		}

		result, err := NewDriver(open(t, ""), system).Advance(t.Context(), t.Context(), Step{By: time.Hour})

		require.NoError(t, err)
		require.Empty(t, result.Blocked)
	})
}

func TestLaggingIncidentStoreIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		system := systemOf(func(context.Context) (figures.Outlook, error) { return figures.Outlook{Next: figures.NothingDue}, nil })
		system.CheckIngest = func(context.Context) deadletter.IngestStatus {
			return deadletter.IngestStatus{State: deadletter.IngestBehind, Detail: "orders-dlq"}
		}

		result, err := NewDriver(open(t, ""), system).Advance(t.Context(), t.Context(), Step{})

		require.NoError(t, err)
		require.Equal(t, []Blocked{{"incident store", "failing", "orders-dlq"}}, result.Blocked)
	})
}

func TestStoredClockIsNeverBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		clock := open(t, dir)
		ctx, shutDown := context.WithCancel(t.Context())
		defer shutDown()
		d := NewDriver(clock, systemOf(func(ctx context.Context) (figures.Outlook, error) {
			require.GreaterOrEqual(t, open(t, dir).Offset(), clock.Offset())
			if clock.Offset() >= 3*time.Hour {
				shutDown()
			}
			return figures.Outlook{Next: nextHour(clock)}, ctx.Err()
		}))

		_, err := d.Advance(ctx, t.Context(), Step{By: 100 * time.Hour})

		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, 3*time.Hour, open(t, dir).Offset(), "after a shutdown, the rest of the step must not count as downtime")
	})
}

func TestClockDoesNotMoveIfItCannotBeStored(t *testing.T) {
	clock := open(t, filepath.Join(t.TempDir(), "missing"))
	d := NewDriver(clock, systemOf(func(context.Context) (figures.Outlook, error) { return figures.Outlook{Next: nextHour(clock)}, nil }))

	_, err := d.Advance(t.Context(), t.Context(), Step{By: 2 * time.Hour})

	require.ErrorContains(t, err, "store the test clock")
	require.Zero(t, clock.Offset())
}

func TestDamagedClockFileIsRefused(t *testing.T) {
	for _, text := range []string{"", "12", "-1\n", "soon\n", "9000000000000\n"} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
		_, err := Open(dir)
		require.ErrorContains(t, err, "restore the file", text)
	}
}
