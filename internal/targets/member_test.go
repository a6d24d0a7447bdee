package targets

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/targets/state"
	"delay-scheduler/kafka"
)

type alone struct{}

func (alone) MemberID() string             { return "m" }
func (alone) Seats() ([]string, int, bool) { return []string{"m"}, 0, true }

func member(stateTopic string) *Member {
	c := config.Default()
	c.Targets.StateTopic = stateTopic
	return NewMember(c, kafka.Options{}, nil, alone{}, zap.NewNop())
}

func TestPausesSurviveReadErrorsButNotStateTopicDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := member("")
		m.exists = true
		m.publish(state.Pauses{"a": {}}, 1, true)
		for _, err := range []error{io.EOF, state.ErrHidden, kafka.ErrUnknownTopic} {
			m.interrupted(err)
			wait.Sleep(t.Context(), deletedAfter)
			require.Contains(t, m.Pauses(), "a", err)
			require.Contains(t, m.Troubles()[0].Detail, "the last known pauses stay in force")
		}
		m.interrupted(kafka.ErrUnknownTopic)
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
		{"", kafka.ErrUnknownTopic, true, false},
		{"", state.ErrHidden, true, false},
		{"", io.EOF, false, false},
		{"s", kafka.ErrUnknownTopic, true, false},
		{"s", state.ErrHidden, false, true},
	} {
		m := member(c.stateTopic)
		m.interrupted(c.err)
		ready, _ := m.Ready()
		require.Equal(t, []bool{c.ready, c.degraded}, []bool{ready, m.Troubles() != nil}, "%+v", c)
	}
}
