package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset/decide"
)

func TestGlobMatchedTopicOfOtherFrameworkIsIgnoredWithWarning(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.candidate = true
		for range 3 * decide.ForeignAfter {
			w.topic.put(header("retry_topic-attempts", "1"))
		}
		w.start()
		w.after(time.Hour)
		require.Empty(t, w.out.all(), "nothing is dead-lettered")
		o, _, _ := w.group.committed()
		require.Zero(t, o, "nothing is done, so naming the topic adopts all of it")
		require.Equal(t, degradedForeign, w.s.Troubles()[0].Reason)
		require.Len(t, w.s.Troubles(), 1)
		require.Len(t, w.topic.opened, 1)

		w.crash()
		w.candidate = false
		w.start()
		w.after(10 * time.Second)
		require.Len(t, w.out.all(), 3*decide.ForeignAfter)
	})
}

func TestGlobMatchedTopicIsIgnoredUntilItHasSchedulerHeaders(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.candidate = true
		w.topic.put()
		w.topic.put(header("x", "y"))
		w.start()
		w.after(time.Minute)
		require.Empty(t, w.out.all())
		w.topic.add("a", time.Second)
		w.after(2 * time.Second)
		require.Equal(t, []int64{0, 1, 2}, w.offsets(), "those before it are ours too")
		require.Equal(t, "dlq", w.out.all()[0].target)
		require.Empty(t, w.s.Troubles())
		o, _, _ := w.group.committed()
		require.EqualValues(t, 3, o)
	})
}

func TestGlobMatchedTopicDeliversFirstRecordAfterHoursEmpty(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.candidate = true
		w.start()
		w.after(time.Hour)
		require.Empty(t, w.s.Troubles())
		require.False(t, w.s.Partitions()[0].Rebuilding, "there is nothing to read back")
		w.crash()
		w.start()
		w.after(time.Hour)
		w.topic.add("a", 0)
		w.after(10 * time.Millisecond)
		require.Equal(t, []int64{0}, w.offsets())
		require.Len(t, w.topic.opened, 2)
	})
}

func TestEmptyGlobMatchedTopicWithCarryCommitsOnlyForItsLease(t *testing.T) {
	withCarry(t, time.Hour, func(t *testing.T, w *verifier) {
		w.candidate = true
		w.start()
		w.after(time.Minute)
		_, _, before := w.group.committed()
		w.after(time.Minute)
		_, _, now := w.group.committed()
		require.LessOrEqual(t, now-before, 19)
		require.Empty(t, w.s.Troubles())
	})
}

func TestGlobMatchedTopicIsProcessedIfItHasCommittedOffset(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.candidate = true
		w.group.offset = 0
		w.topic.put()
		w.start()
		w.after(time.Second)
		require.Equal(t, []int64{0}, w.offsets())
	})
}

// Another framework's retry topic may match our pattern, and its records may have headers that a consumer copied from
// our deliveries.
func TestOtherFrameworksRetryTopicIsIgnored(t *testing.T) {
	for _, tt := range []struct {
		name    string
		bare    bool
		headers []delay.Header
	}{
		{"what we have sent", false, []delay.Header{header("delay-id", "a/0/0/1"), header("origin-time", "1"), header("retry-attempt", "1")}},
		{"a failure told to us before", false, []delay.Header{header("retry-count", "1"), header("retry_topic-attempts", "\x00\x00\x00\x02")}},
		{"where none need be", true, []delay.Header{header("retry_topic-attempts", "\x00\x00\x00\x02")}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.candidate = true
				w.rules.Retry, w.rules.AcceptBare = true, tt.bare
				w.topic.put(tt.headers...)
				w.start()
				w.after(time.Hour)
				require.Empty(t, w.out.all())
				require.Equal(t, degradedForeign, w.s.Troubles()[0].Reason)
			})
		})
	}
}
