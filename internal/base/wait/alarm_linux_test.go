package wait

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// requireSetTo checks the time left on the kernel timer. That timer uses the real clock, so the tests use hours.
func requireSetTo(t *testing.T, a *Alarm, want time.Duration) {
	t.Helper()
	var spec unix.ItimerSpec
	require.NoError(t, unix.TimerfdGettime(a.kernel.fd, &spec))
	require.Equal(t, want, time.Duration(spec.Value.Nano()).Round(time.Hour))
}

func TestAlarmIsSetToEarliestRemainingWakeUpTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a Alarm
		defer a.Close()
		a.Add(5 * time.Hour)
		requireSetTo(t, &a, 5*time.Hour)
		a.Add(time.Hour)
		a.Add(9 * time.Hour)
		a.Advance()
		requireSetTo(t, &a, time.Hour)

		Sleep(t.Context(), time.Hour+time.Millisecond)
		a.Advance()
		requireSetTo(t, &a, 4*time.Hour)

		Sleep(t.Context(), 9*time.Hour)
		a.Advance()
		require.Empty(t, a.times)
	})
}

func TestAlarmMergesNearlyEqualWakeUpTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a Alarm
		defer a.Close()
		for _, off := range []time.Duration{0, -alarmMargin, alarmMargin} {
			a.Add(time.Hour + off)
			require.Len(t, a.times, 1)
			require.GreaterOrEqual(t, time.Until(a.times[0]), time.Hour+off+alarmMargin)
		}
		a.Add(time.Hour + 2*alarmMargin)
		require.Len(t, a.times, 2)
	})
}

func TestAlarmOpensTimerfdLazily(t *testing.T) {
	var a Alarm
	a.Add(0)
	a.Advance()
	require.Nil(t, a.kernel.file)
	a.Close()
	a.Close()
	a.Add(time.Hour)
	require.Nil(t, a.kernel.file)
}

// An Alarm works only if the Go runtime polls its timerfd. SetReadDeadline fails on a file that is not polled, so the
// test calls it.
func TestGoRuntimePollsAlarmTimerfd(t *testing.T) {
	var a Alarm
	defer a.Close()
	a.Add(time.Millisecond)
	require.NoError(t, a.kernel.file.SetReadDeadline(time.Now().Add(time.Minute)))
	_, err := a.kernel.file.Read(make([]byte, 8))
	require.NoError(t, err)
}
