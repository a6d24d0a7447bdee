package forward

import (
	"testing"
	"time"

	"delay-scheduler/internal/kafkaio"

	"github.com/stretchr/testify/require"
)

func TestFailingTargetIsReportedOnlyWhileRecordsWaitForIt(t *testing.T) {
	inBubble(t, Options{GiveUpAfter: 5 * time.Minute}, nil, func(w *world) {
		one := w.open("a-delay", 0)
		two := w.open("a-delay", 1)
		require.Zero(t, one.Send("typo", entries(0, 1, 5)))
		require.Zero(t, two.Send("typo", entries(0, 1, 5)))
		require.Zero(t, one.SendDeadLetters(entries(1, 1, 5)))
		one.Expect("cancelled-before-due")
		pass(time.Second)
		require.Len(t, w.f.Degraded(), 3)

		one.StopWaiting("typo")
		pass(time.Minute)
		require.Equal(t, []kafkaio.Trouble{{Reason: DegradedLane, Subject: "typo", Detail: errUnknown.Error()}}, w.f.Degraded())
		require.NotEmpty(t, w.lane("typo").Error)

		two.StopWaiting("typo")
		require.Empty(t, w.f.Degraded())
		for _, l := range w.f.Lanes() {
			require.Empty(t, l.Error+l.LastError, l.Target)
		}
		pass(5 * time.Minute)
		require.True(t, w.lane("typo").GivenUp)
		require.Empty(t, w.f.Degraded())
	})
}
