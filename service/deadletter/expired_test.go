package deadletter

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestExpiredRecordGetsExplanationAndAdvice(t *testing.T) {
	var i Incident
	i.Reason, i.Detail, i.Message = delay.ReasonExpired, "not sent before delay-expires-at", "timeout"
	require.Equal(t, i.Detail, i.Cause())

	s := Stats{Total: 100, Reasons: []Tally{{Name: string(delay.ReasonExpired), Count: 30}}}
	s.Judge()
	require.Len(t, s.Advice, 1)
	require.Contains(t, s.Advice[0], "30 % of them expired")
}
