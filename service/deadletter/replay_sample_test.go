package deadletter

import (
	"fmt"
	"hash/crc32"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// codeOf returns the dead letter of a record that was delivered to the topic a with a deadline.
func codeOf(origin int, deadline time.Time, more ...string) delay.Record {
	plain := failureOf("k", origin)
	owner := fmt.Sprintf("a/%04x%04x", uint16(crc32.ChecksumIEEE(plain.Key)), uint16(crc32.ChecksumIEEE(plain.Value)))
	return failureOf("k", origin, append([]string{"delay-deadline", strconv.FormatInt(deadline.UnixMilli(), 10), "delay-deadline-for", owner}, more...)...)
}

// sampledWarnings reviews the dead letters as a plan with a store does: from their incidents, and a sample of their records.
func (w *replayEnv) sampledWarnings(t *testing.T, r Request, total int64) []string {
	v := newReview(&Options{ReplayerOptions: ReplayerOptions{}.withDefaults()}, r)
	for _, rec := range w.brokers.letters["a-dlq"][0] {
		v.add(new(NewIncident(Log{Topic: "a-dlq"}, &rec)), nil, thisReplay)
	}
	v.partial = total > int64(len(v.letters))
	v.readSample(t.Context(), w.brokers.as(&fakeProcess{}))
	v.countSkipped(&Plan{Topics: []Tally{{"a-dlq", total}}})
	return v.warnings()
}

func TestPlanWarnsOfRecordsPastTheirDeadline(t *testing.T) {
	past := time.Now().Add(-time.Hour)
	future := time.Now().Add(time.Hour)
	spring := codeOf(1, past, "kafka_dlt-original-topic", "a")
	spring.Headers = spring.Headers[3:] // without original-*
	for name, c := range map[string]struct {
		letter delay.Record
		warns  bool
	}{
		"past":                       {codeOf(1, past), true},
		"future":                     {codeOf(1, future), false},
		"none":                       {failureOf("k", 1), false},
		"unreadable":                 {codeOf(1, past, "delay-deadline", "soon"), false},
		"copied from another record": {withValue(codeOf(1, past), []byte("other")), false},
		"copied from another topic":  {codeOf(1, past, "original-topic", "b"), false},
		"serialised again by Spring": {withValue(spring, []byte("other")), true},
		"expired in the scheduler":   {failureOf("k", 1, "dlq-reason", "UNKNOWN_TOPIC", "dlq-expires-at", past.Format(time.RFC3339)), true},
	} {
		var want []string
		if c.warns {
			want = []string{warnExpired + ": 1, such as a-dlq/0/0"}
		}
		w := replayEnvOf(c.letter)
		require.Equal(t, want, w.warnings(Options{}, Request{Stale: true}), name)
		require.Equal(t, want, w.sampledWarnings(t, Request{Stale: true}, 1), name)
		require.Empty(t, w.sampledWarnings(t, Request{}, 1), name)
	}
}

func TestPlanAddsTheDelayOfAReplayBeforeItChecksTheDeadline(t *testing.T) {
	w := replayEnvOf(codeOf(1, time.Now().Add(time.Hour)))
	later := Request{Stale: true, To: Target{Retry: true, Delay: Span(2 * time.Hour)}}
	require.Contains(t, w.warnings(Options{}, later), warnExpired+": 1, such as a-dlq/0/0")
}

func TestPlanReadsPossibleNamesFirstAndCountsWhatItDidNotRead(t *testing.T) {
	large := withValue(timerOf(2, delay.ReasonUnknownTopic), make([]byte, maxSampleBytes))
	w := replayEnvOf(codeOf(1, time.Now().Add(-time.Hour)), large, timerOf(3, delay.ReasonUnknownTopic))
	require.Equal(t, []string{warnMaybeNamed + ": 1, such as a-dlq/0/2", warnUnread + ": 2, such as a-dlq/0/0"}, w.sampledWarnings(t, Request{}, 3))
	require.Contains(t, w.sampledWarnings(t, Request{}, 10), warnUnread+": 9, such as a-dlq/0/0")
}
