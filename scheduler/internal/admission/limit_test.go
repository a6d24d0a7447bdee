package admission

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
)

// answer is a Limiter that always gives the same answer.
type answer struct {
	admit  int
	paused bool
}

func (a *answer) Take(_ string, n int, _ time.Duration) (int, bool, float64) {
	return min(n, a.admit), a.paused, 0
}
func (a *answer) GiveBack(string, int) {}

type closedBreaker struct{}

func (closedBreaker) Take(_ string, n int, _ time.Duration) (int, bool) { return n, false }
func (closedBreaker) GiveBack(string, int)                              {}

func TestResumingPausedTargetCausesNoSlowStart(t *testing.T) {
	// A limiter that has not loaded the pauses yet admits nothing, and reports neither a pause nor a rate.
	for paused, want := range map[bool]int{true: 100, false: 1} {
		limiter := &answer{paused: paused}
		a := NewLimit(limiter, "t", NewOutage(closedBreaker{}, "t", time.Hour))
		offer := Offer{Records: make([]bucket.Entry, 100), Waiting: 100, Now: time.Hour.Milliseconds()}
		require.Zero(t, a.Admit(offer, time.Second))
		*limiter = answer{admit: 100}
		require.Equal(t, want, a.Admit(offer, time.Second), "paused %v", paused)
	}
}
