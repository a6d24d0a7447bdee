package delay_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// sendAgain forwards a retry, and returns it as resubmitted by a consumer that copies all headers.
func sendAgain(t *testing.T, rec *delay.Record, excuse bool) (*delay.Record, delay.Request) {
	t.Helper()
	q := accept(t, retryRules(), rec)
	m := delay.Pack(rec, &q, nil)
	m.Excuse(!excuse)
	m.Excuse(excuse) // the last call wins
	return record("a-retry", m.Forward(retryRules(), origin, q.Target, nil).Headers), q
}

func TestOutageAttemptsAreExemptFromRetryLimit(t *testing.T) {
	rec := record("a-retry", headers("retry-count", "1"))
	var counted []int32
	for i := range 9 {
		var q delay.Request
		rec, q = sendAgain(t, rec, i >= 2 && i < 7)
		require.EqualValues(t, i+1, q.Attempt)
		require.Equal(t, i > 0, q.Again)
		require.Equal(t, i > 2 && i < 8, q.Trial)
		counted = append(counted, q.Attempt-q.Excused)
		if i == 6 {
			requireHeader(t, rec.Headers, "retry-excused", "5/7")
		}
	}
	require.Equal(t, []int32{1, 2, 3, 3, 3, 3, 3, 3, 4}, counted)
	requireHeader(t, rec.Headers, "retry-excused", "5") // replaced, not appended
}

func TestConsumersOwnAttemptsOnExcusedRetryAreExcusedToo(t *testing.T) {
	rec := record("a-retry", headers("retry-count", "3"))
	for i, tt := range []struct {
		excuse         bool
		count, counted int32 // the consumer's retry-count, and how many of those attempts count against the limit
	}{
		{true, 7, 3}, {true, 9, 3}, {false, 12, 6}, {false, 13, 7}, {true, 23, 7},
	} {
		next, _ := sendAgain(t, rec, tt.excuse)
		excused, _ := value(next.Headers, "retry-excused")
		// This consumer writes its own retry-count and drops retry-attempt.
		rec = record("a-retry", headers("retry-count", strconv.Itoa(int(tt.count)), "retry-excused", excused))
		q := accept(t, retryRules(), rec)
		require.Equal(t, tt.count, q.Attempt)
		require.Equal(t, tt.counted, q.Attempt-q.Excused, "step %d", i)
		require.True(t, q.Again)
	}
}

func TestExcusedAttemptCountIsCappedAtEarlierAttempts(t *testing.T) {
	for text, want := range map[string]int32{
		"0": 0, "2": 2, "3": 3, "4": 3, "2147483648": 3, "9223372036854775808": 3, "2/3": 2, "1/2": 2, "2/1": 3, "2/9": 2, "0/1": 0,
		"-1": 0, "x": 0, "": 0, "/": 0, "/3": 0, "1e3": 0, be64(-1): 0,
	} {
		t.Run(strconv.Quote(text), func(t *testing.T) {
			rec := record("a-retry", headers("retry-count", "4", "retry-excused", "1", "retry-excused", text))
			next, q := sendAgain(t, rec, false)
			require.Equal(t, want, q.Excused)
			require.Equal(t, want, accept(t, retryRules(), next).Excused, "it is passed on as it was understood")
		})
	}
}

func TestAttemptsExemptFromRetryLimitAreCapped(t *testing.T) {
	q := accept(t, retryRules(), record("a-retry", headers("retry-count", "2147483647", "retry-excused", "2147483647/2147483640")))
	require.EqualValues(t, 1000, q.Excused)
	require.True(t, q.Trial)
}

func TestForwardedRetryOmitsExcusedCountHeaderIfZero(t *testing.T) {
	rec := record("a-retry", headers("retry-count", "2", "retry-attempt", "1", "retry-excused", "0"))
	q := accept(t, retryRules(), rec)
	out := delay.Pack(rec, &q, nil).Forward(retryRules(), origin, "a", nil)
	requireNoHeader(t, out.Headers, "retry-excused")

	first := accept(t, retryRules(), record("a-retry", headers("retry-attempt", "0", "retry-excused", "7/9")))
	require.Equal(t, delay.Request{Base: base, Target: "a", Attempt: 1, FromRules: true}, first, "the past of another record")
	second := accept(t, retryRules(), record("a-retry", headers("retry-count", "2", "retry-attempt", "0")))
	require.False(t, second.Again, "the consumer tried it twice, we never did")
}

func TestRecordFromDelayTopicLosesExcusedCountHeader(t *testing.T) {
	rec := record("a-delay", headers("target-topic", "a", "delay-ms", "5", "retry-count", "9", "retry-excused", "7"))
	q := accept(t, delayRules(), rec)
	require.Zero(t, q.Excused)
	out := delay.Pack(rec, &q, nil).Forward(delayRules(), origin, "a", nil)
	requireNoHeader(t, out.Headers, "retry-excused")
}
