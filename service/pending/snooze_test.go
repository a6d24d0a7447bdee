package pending

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
)

// newRetryFixture has a retry source.
func newRetryFixture(t *testing.T) *fixture {
	return newSourceFixture(t, testkafka.Fake(t), nil, "retry: {}, dead_letter_topic: orders-dlq")
}

// retry returns a retry of the key k that is due in an hour. headers has names and values, separated by spaces.
func (f *fixture) retry(headers string) *kgo.Record {
	return f.record("k", "v", strings.Fields("original-topic orders delay-ms 3600000 "+headers)...)
}

func TestSnoozeIsNoFailureInListings(t *testing.T) {
	f := newRetryFixture(t)
	f.produce(
		f.retry("retry-count 0 retry-snooze true retry-snoozes 1 target-group billing"),
		f.retry("retry-count 1 retry-attempt 0 retry-snoozes 1 last-error-class Declined"),
		f.retry("retry-count 1 retry-attempt 1 retry-snooze true retry-snoozes 2 last-error-class Declined"),
	)

	l, err := f.List(t.Context(), Query{LastErrors: true}, nil)
	require.NoError(t, err)
	var got []string
	for _, r := range l.Records {
		got = append(got, join("; ", r.PrintedSnoozes(), r.PrintedAttempt(), r.LastError))
	}
	require.Equal(t, []string{"snoozed once", "snoozed once before; 1 of 5; Declined", "snoozed 2 times; 1 of 5; Declined"}, got)
}

func TestReplayedRetriesAreThoseThatCameBackAndStillWait(t *testing.T) {
	f := newRetryFixture(t)
	const at = " replay-time 1790000002000 replayed-from orders-dlq/0/"
	f.produce(
		f.retry("retry-count 1"+at+"0"), // The commit has it as sent.
		f.retry("retry-count 1"+at+"1"),
		f.retry("retry-count 0 retry-snooze true target-group other"+at+"1"),
		f.retry("retry-count 1 last-error-class Declined retry-snooze true"+at+"2"),
		f.retry(at+"3"), // The replay itself wrote it.
		f.retry("retry-attempt 1"+at+"4"),
		f.retry("retry-count 1 replay-time 1790000001999 replayed-from orders-dlq/0/5"),
		f.retry("retry-count 1"),
		f.record("k", "v", strings.Fields("original-topic orders"+at+"6 delay-ms 3600000")...), // A consumer added only a delay.
	)
	tracker := f.tracker(1)
	tracker.Advance(1)
	f.commit(tracker)

	found, err := f.ReplayedRetries(t.Context(), time.UnixMilli(1790000002000))

	require.NoError(t, err)
	from := func(offset int64) deadletter.ReplayedRecord {
		return deadletter.ReplayedRecord{From: delay.Position{Topic: "orders-dlq", Offset: offset}, At: 1790000002000}
	}
	require.Equal(t, map[deadletter.ReplayedRecord]bool{from(1): true, from(2): false, from(4): true, from(6): true}, found.Failed)
}
