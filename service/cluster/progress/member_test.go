package progress

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/setup"
)

var (
	errDenied = refusal{connection.ErrForbidden}
	errOutage = errors.New("no partition has a leader")
)

// world is a Member with a fake progress topic and consumer group. The member rejoins the group whenever it has to
// announce that it can, or can no longer, use the topic.
type world struct {
	*Member
	t    *testing.T
	logs *observer.ObservedLogs

	mu      sync.Mutex
	err     error    // the error that a check of the topic returns
	without []string // the other members that cannot use the topic
	joins   []bool   // for each join, whether the member announced that it can use the topic
	checks  int
	probes  int
}

func newWorld(t *testing.T, enabled string, err error) *world {
	return startWorld(t, enabled, err, false)
}

func startWorld(t *testing.T, enabled string, err error, newGroup bool) *world {
	c := config.Default()
	c.Progress.Enabled = enabled
	core, logs := observer.New(zap.WarnLevel)
	w := &world{t: t, logs: logs, err: err}
	w.Member = NewMember(c, nil, failingLog{}, w, zap.New(core))
	w.check = func(_ context.Context, r request) (time.Duration, error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.checks++; r.probe {
			w.probes++
		}
		return time.Hour, w.err
	}
	go w.Run(t.Context())
	go func() {
		for ; ; newGroup = false {
			pairs, changed := w.Announcement(t.Context(), newGroup)
			w.set(func() { w.joins = append(w.joins, setup.UsesProgress(pairs)) })
			select {
			case <-changed:
			case <-t.Context().Done():
				return
			}
		}
	}()
	synctest.Wait()
	return w
}

func (w *world) WithoutProgress() ([]string, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.without, true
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

type state struct {
	joins                  []bool
	exact, ready, degraded bool
}

func (w *world) require(want state) {
	w.t.Helper()
	got := state{degraded: len(w.Troubles()) > 0}
	got.exact, _ = w.Exact()
	got.ready, _ = w.Ready()
	w.set(func() { got.joins = w.joins })
	require.Equal(w.t, want, got)
}

type failingLog struct{ offset.ProgressReader }

func (failingLog) AppendProgress(context.Context, string, int32, []byte, []byte) (offset.Address, error) {
	return offset.Address{}, connection.ErrForbidden
}

func TestMemberAnnouncesProgressTopicSupportAtFirstJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "", nil)
		w.require(state{joins: []bool{true}, exact: true, ready: true})
		require.Equal(t, time.Hour, w.Retention())
		w.after(time.Hour, nil)
		require.Equal(t, [2]int{121, 1}, [2]int{w.checks, w.probes})
		w.after(time.Hour, errOutage)
		w.require(state{joins: []bool{true}, exact: true, ready: true})
		w.set(func() { w.without = []string{"old"} })
		w.require(state{joins: []bool{true}, ready: true})
	})
}

func TestProgressTopicIsUsedOnceACLIsGranted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "", errDenied)
		w.require(state{joins: []bool{false}, ready: true})
		w.after(time.Hour, errDenied)
		require.Equal(t, 1, w.logs.Len())
		w.after(30*time.Second, nil)
		w.require(state{joins: []bool{false, true}, exact: true, ready: true})
	})
}

func TestNewGroupJoinsWhileProgressTopicIsChecked(t *testing.T) {
	for result, want := range map[error]state{
		nil:       {joins: []bool{true}, exact: true, ready: true},
		errDenied: {joins: []bool{true, false}, ready: true},
		errOutage: {joins: []bool{true, false}, ready: true, degraded: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := startWorld(t, "", errOutage, true)
			w.require(state{joins: []bool{true}})
			require.True(t, w.Checking())
			w.after(time.Minute, result)
			w.require(want)
			require.False(t, w.Checking())
		})
	}
}

func TestNewGroupWaitsForRequiredProgressTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, "true", errOutage, true)
		w.require(state{})
		w.after(time.Minute, nil)
		w.require(state{joins: []bool{true}, exact: true, ready: true})
	})
}

func TestShutdownWaitsForCheckOnlyInNewGroup(t *testing.T) {
	for newGroup, want := range map[bool]time.Duration{true: time.Second, false: 0} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			startWorld(t, "", errOutage, newGroup).AwaitCheck(t.Context(), time.Second)
			require.Equal(t, want, time.Since(began))
		})
	}
}

func TestProgressTopicOutageDelaysFirstGroupJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		short, long := newWorld(t, "", errOutage), newWorld(t, "", errOutage)
		short.after(5*time.Second, errOutage)
		short.require(state{})
		short.after(maxPause, nil)
		short.require(state{joins: []bool{true}, exact: true, ready: true})

		long.after(time.Hour, errOutage)
		long.require(state{joins: []bool{false}, ready: true, degraded: true})
		long.after(maxPause, nil)
		long.require(state{joins: []bool{false, true}, exact: true, ready: true})
	})
}

func TestMemberStopsUsingDeniedProgressTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "", nil)
		w.after(2*time.Second, errDenied)
		_, err := w.AppendProgress(t.Context(), "a-delay", 0, nil, nil)
		require.Error(t, err)
		w.after(lossGrace-time.Second, errDenied)
		w.require(state{joins: []bool{true}, exact: true, ready: true, degraded: true})
		w.after(maxPause+time.Second, errDenied)
		w.require(state{joins: []bool{true}, ready: true, degraded: true})
		w.after(lossGrace, errDenied)
		w.require(state{joins: []bool{true, false}, ready: true, degraded: true})
		w.after(lossReported, errDenied)
		w.require(state{joins: []bool{true, false}, ready: true})
	})
}

func TestMemberIsNotReadyIfRequiredProgressTopicIsDenied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "true", errDenied)
		w.after(time.Hour, errOutage)
		w.require(state{})
		w.after(maxPause, nil)
		w.require(state{joins: []bool{true}, exact: true, ready: true})
		w.after(time.Hour, errDenied)
		w.require(state{joins: []bool{true}, exact: true, degraded: true})
		w.set(func() { w.without = []string{"old"} })
		w.after(maxPause, nil)
		w.require(state{joins: []bool{true}, ready: true, degraded: true})
	})
}

func TestDisabledProgressTopicIsNeverChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "false", nil)
		w.after(time.Hour, nil)
		w.require(state{joins: []bool{false}, ready: true})
		_, known := w.Exact()
		require.True(t, known)
		require.Zero(t, w.checks)
	})
}
