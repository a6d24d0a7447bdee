package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/internal/figures"
)

func TestMalformedRecordsAreCountedAndRarelyLogged(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		core, logs := observer.New(zap.WarnLevel)
		w.logger = zap.New(core)
		w.start()
		put := func(n int, delayHeader string) {
			for range n {
				w.topic.put(header("target-topic", "a"), header(delayHeader, "100"))
			}
		}
		put(3, "delay_ms")
		put(1, "delay-ms")
		put(50, "delay_ms")
		w.after(invalidLogEvery + time.Second)
		require.Equal(t, 1, logs.Len())
		require.Equal(t, "MALFORMED_HEADER", logs.All()[0].ContextMap()["reason"])
		require.Contains(t, logs.All()[0].ContextMap()["detail"], `"delay_ms"`)
		require.EqualValues(t, 50, w.s.RecentIntake()[0].Malformed)
		require.EqualValues(t, 53, w.s.RecentIntake()[0].Offset)
		require.Empty(t, w.s.Troubles())

		put(1, "delay_ms")
		put(1, "delay-ms")
		w.after(time.Second)
		require.Equal(t, 2, logs.Len())
		require.Zero(t, w.s.RecentIntake()[0].Malformed)

		w.after(figures.IntakeFor)
		require.Empty(t, w.s.RecentIntake())
	})
}

func TestOtherInvalidRecordDoesNotHideMalformedOnes(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		w.topic.put(header("target-topic", "a"), header("delay_ms", "100"))
		w.topic.put(header("target-topic", "__consumer_offsets"), header("delay-ms", "100"))
		w.topic.put(header("target-topic", "a"), header("delay-ms", "999999999999"))
		w.after(time.Second)
		require.EqualValues(t, 1, w.s.RecentIntake()[0].Malformed)
	})
}

func TestWaitForFirstRecordIsNoPartOfTheRebuild(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		core, logs := observer.New(zap.DebugLevel)
		w.logger = zap.New(core)
		w.candidate = true
		w.start()
		w.after(time.Minute)
		w.topic.add("a", time.Second)
		w.after(2 * time.Second)

		rebuilt := logs.FilterMessage("buckets rebuilt").All()
		require.Len(t, rebuilt, 1)
		require.Less(t, rebuilt[0].ContextMap()["took"], time.Second)
		require.Equal(t, zap.DebugLevel, rebuilt[0].Level)
	})
}
