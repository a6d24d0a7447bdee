package progress

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/lookup"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
)

var (
	errDenied = refusal{connection.ErrForbidden}
	errOutage = errors.New("no partition has a leader")
	errHangs  = errors.New("the check gets no answer")
)

// world is a Member with a fake progress topic. After its join, it gets a partition without a commit.
type world struct {
	*Member
	evidence.Search

	t    *testing.T
	logs *observer.ObservedLogs

	mu                       sync.Mutex
	err                      error // the error that a check of the topic returns
	joined, sends            bool
	checks, probes, searches int
}

func newWorld(t *testing.T, err error, newGroup bool) *world {
	core, logs := observer.New(zap.WarnLevel)
	w := &world{t: t, logs: logs, err: err}
	w.Member = NewMember(config.Default(), nil, failingLog{}, zap.New(core))
	w.check = func(ctx context.Context, probe bool) (retention time.Duration, err error) {
		w.set(func() {
			err = w.err
			if w.checks++; probe {
				w.probes++
			}
		})
		if errors.Is(err, errHangs) {
			<-ctx.Done()
		}
		return time.Hour, err
	}
	go w.Run(t.Context())
	go func() {
		w.AwaitStart(t.Context(), newGroup)
		w.set(func() { w.joined = true })
		err := lookup.Run(t.Context(), w.wrap(w).Continue, func(error) {})
		w.set(func() { w.sends = err == nil })
	}()
	synctest.Wait()
	return w
}

// Continue is the search of the topic.
func (w *world) Continue(context.Context) error {
	w.set(func() { w.searches++ })
	return nil
}

func (w *world) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// after advances the clock by d, while checks of the topic return err.
func (w *world) after(d time.Duration, err error) {
	w.set(func() { w.err = err })
	wait.Sleep(w.t.Context(), d)
	synctest.Wait()
}

type state struct{ joined, sends, ready, degraded bool }

var healthy = state{joined: true, sends: true, ready: true}

func (w *world) require(want state) {
	w.t.Helper()
	got := state{degraded: len(w.Troubles()) > 0}
	got.ready, _ = w.Ready()
	w.set(func() { got.joined, got.sends = w.joined, w.sends })
	require.Equal(w.t, want, got)
}

func (w *world) inUse() float64 {
	registry := prometheus.NewRegistry()
	registry.MustRegister(w.Member)
	families, err := registry.Gather()
	require.NoError(w.t, err)
	return families[0].GetMetric()[0].GetGauge().GetValue()
}

type failingLog struct{ offset.ProgressReader }

func (failingLog) AppendProgress(context.Context, string, int32, []byte, []byte) (offset.Address, error) {
	return offset.Address{}, connection.ErrForbidden
}

func inOldAndNewGroup(t *testing.T, test func(t *testing.T, newGroup bool)) {
	for name, newGroup := range map[string]bool{"old group": false, "new group": true} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, newGroup) }) })
	}
}

func TestUsableProgressTopicIsProbedOnce(t *testing.T) {
	inOldAndNewGroup(t, func(t *testing.T, newGroup bool) {
		w := newWorld(t, nil, newGroup)
		w.require(healthy)
		require.Equal(t, time.Hour, w.Retention())
		w.after(time.Hour, nil)
		require.Equal(t, [3]int{121, 1, 1}, [3]int{w.checks, w.probes, w.searches})
	})
}

func TestRefusedProgressTopicStopsAStartUntilItIsFixed(t *testing.T) {
	inOldAndNewGroup(t, func(t *testing.T, newGroup bool) {
		w := newWorld(t, errDenied, newGroup)
		w.after(2*lookup.GiveUpAfter, errDenied)
		w.require(state{joined: newGroup, degraded: true})
		require.Zero(t, w.inUse())
		w.after(time.Minute, errOutage)
		w.require(state{joined: newGroup, degraded: true})

		w.after(2*maxPause, nil)
		w.require(healthy)
		require.EqualValues(t, 1, w.inUse())
		require.Equal(t, 1, w.logs.Len())
	})
}

func TestOutageOfProgressTopicDelaysNoStart(t *testing.T) {
	inOldAndNewGroup(t, func(t *testing.T, newGroup bool) {
		w := newWorld(t, errOutage, newGroup)
		w.require(healthy)
		w.after(time.Hour, errOutage)
		w.require(healthy)
	})
}

func TestStartWaitsBrieflyForACheckThatHangs(t *testing.T) {
	inOldAndNewGroup(t, func(t *testing.T, newGroup bool) {
		w := newWorld(t, errHangs, newGroup)
		w.after(startTimeout-time.Second, errHangs)
		w.require(state{joined: newGroup})
		w.after(time.Second, errHangs)
		w.require(healthy)
	})
}

// A search needs every broker that leads a partition of the topic, so a slow one would delay the first records.
func TestTopicThatWasCreatedAfterTheJoinIsSearchedOnlyForLaterPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, errDenied, true)
		w.topic.wasMissing.Store(true)
		w.after(time.Minute, nil)
		w.require(healthy)
		require.Zero(t, w.searches)

		require.NoError(t, w.wrap(w).Continue(t.Context()))
		require.Equal(t, 1, w.searches)
	})
}

func TestTopicThatIsBeingCreatedIsNotSearched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, errHangs, true)
		w.topic.wasMissing.Store(true)
		w.after(startTimeout, nil)
		w.require(healthy)
		require.Zero(t, w.searches)
		require.True(t, w.Creating())

		w.after(checkTimeout, nil)
		require.False(t, w.Creating())
		require.Zero(t, w.logs.Len())
	})
}

func TestRunningMemberStaysInItsGroupIfProgressTopicIsRefused(t *testing.T) {
	inOldAndNewGroup(t, func(t *testing.T, newGroup bool) {
		w := newWorld(t, nil, newGroup)
		w.after(2*time.Second, errDenied)
		_, err := w.AppendProgress(t.Context(), "a-delay", 0, nil, nil)
		require.Error(t, err)
		synctest.Wait()
		w.require(state{joined: true, sends: true, degraded: true})
		w.AwaitStart(t.Context(), false) // a rebalance
		require.ErrorIs(t, w.wrap(w).Continue(t.Context()), errDenied, "a new partition would miss its checkpoint")

		w.after(maxPause, nil)
		w.require(healthy)
	})
}
