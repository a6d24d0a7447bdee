package targets

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/state"
)

type alone struct{}

func (alone) MemberID() string                       { return "m" }
func (alone) Seats() ([]string, []string, int, bool) { return []string{"m"}, []string{"m"}, 0, true }

func member(stateTopic string) *Member {
	c := config.Default()
	c.Targets.StateTopic = stateTopic
	return NewMember(c, connection.Options{}, nil, alone{}, zap.NewNop())
}

func TestPausesSurviveReadErrorsButNotStateTopicDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := member("")
		m.exists = true
		m.publish(state.Pauses{"a": {}}, 1, true)
		for _, err := range []error{io.EOF, state.ErrHidden, connection.ErrUnknownTopic} {
			m.interrupted(err)
			wait.Sleep(t.Context(), deletedAfter)
			require.Contains(t, m.Pauses(), "a", err)
			require.Contains(t, m.Troubles()[0].Detail, "the last known pauses stay in force")
		}
		m.interrupted(connection.ErrUnknownTopic)
		require.Empty(t, m.Pauses())
		require.Empty(t, m.Troubles())
	})
}

func TestReadinessWaitsForStateTopic(t *testing.T) {
	for _, c := range []struct {
		stateTopic      string
		err             error
		ready, degraded bool
	}{
		{"", connection.ErrUnknownTopic, true, false},
		{"", state.ErrHidden, true, false},
		{"", io.EOF, false, false},
		{"s", connection.ErrUnknownTopic, true, false},
		{"s", state.ErrHidden, false, true},
	} {
		m := member(c.stateTopic)
		m.interrupted(c.err)
		ready, _ := m.Ready()
		require.Equal(t, []bool{c.ready, c.degraded}, []bool{ready, m.Troubles() != nil}, "%+v", c)
	}
}

func TestOutageDoesNotCountAsTimeWithoutStateTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := member("")
		m.exists = true
		m.publish(state.Pauses{"a": {}}, 1, true)
		m.interrupted(connection.ErrUnknownTopic)
		m.interrupted(io.EOF)
		wait.Sleep(t.Context(), deletedAfter)
		m.interrupted(connection.ErrUnknownTopic)
		require.Contains(t, m.Pauses(), "a")
	})
}

// The other members write a report every 200 ms, and each takes 3 s to arrive.
func TestJoiningMemberCatchesUpThroughSlowBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lag = 3 * time.Second
		m := member("")
		m.reading = true
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.True(t, m.catchUp(ctx, func(context.Context) (kafkaadmin.Bounds, error) {
			m.position = int64(time.Since(began) / reportInterval)
			return kafkaadmin.Bounds{End: m.position + int64(lag/reportInterval)}, nil
		}))
		require.GreaterOrEqual(t, time.Since(began), lag)
	})
}

func TestPreviousPauseOutlastsFailedRead(t *testing.T) {
	m := member("")
	m.setPrevious([]preflight.PreviousState{{Group: "old", Topic: "t", Paused: []preflight.PausedTarget{{Name: "a", Since: time.Now()}}}})
	m.setPrevious([]preflight.PreviousState{{Group: "old", Topic: "t", Err: "timeout"}})
	require.Len(t, m.Troubles(), 1)
	m.setPrevious(nil)
	require.Empty(t, m.Troubles())
}
