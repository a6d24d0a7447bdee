package delay_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

var toOrders = delay.Replay{To: "orders", From: at("orders-dlq", 2, 42), At: now}

func replay(t *testing.T, r delay.Replay, rec *delay.Record) delay.Outgoing {
	t.Helper()
	out, err := r.Make(rec)
	require.NoError(t, err)
	require.Equal(t, r.To, out.Topic)
	require.Equal(t, rec.Key, out.Key)
	require.Equal(t, rec.Value, out.Value)
	require.Zero(t, out.Timestamp)
	return out
}

func TestReplayRestoresOriginalRecord(t *testing.T) {
	rec := awkward()
	own := rec.Headers
	rec.Headers = append(append(append([]delay.Header{}, own...), failed...), headers(
		"retry-attempt", "4", "retry-excused", "2", "next-retry-time", "1790000000000", "delay-ms", "5", "deliver-at", "1", "target-topic", "x",
		"delay-id", "i", "delay-due", "1", "delay-hops", "1", "initial-offset", "99", "previous-topic", "orders-retry", "origin-time", "7",
		"dlq-reason", "NON_RETRYABLE", "dlq-detail", "d", "dlq-time", "1", "replay-count", "1", "replayed-from", "orders-dlq/0/1", "replay-time", "5")...)
	require.Equal(t, append(append([]delay.Header{}, own...), headers(
		"original-topic", "orders", "original-partition", "1", "original-offset", "99",
		"initial-offset", "99", "previous-topic", "orders-retry", "origin-time", "7",
		"replay-count", "2", "replay-time", strconv.FormatInt(now, 10), "replayed-from", "orders-dlq/2/42")...), replay(t, toOrders, rec).Headers)
}

func TestF13_ReplayKeepsNullValue(t *testing.T) {
	for _, v := range [][]byte{nil, {}} {
		out := replay(t, toOrders, &delay.Record{Key: v, Value: v, Headers: []delay.Header{{Key: []byte("null")}, {Key: []byte("empty"), Value: []byte{}}}})
		require.Equal(t, v == nil, out.Value == nil)
		require.Equal(t, v == nil, out.Key == nil)
		require.Nil(t, out.Headers[0].Value)
		require.NotNil(t, out.Headers[1].Value)
	}
}

func TestReplayStripsOtherFrameworksHeaders(t *testing.T) {
	for _, g := range golden {
		t.Run(g.file+" "+g.topic, func(t *testing.T) {
			for _, rec := range readGolden(t, "testdata/"+g.file+".json")[g.topic] {
				var want []delay.Header
				for _, h := range rec.Headers {
					if string(h.Key) == "trace-id" {
						want = append(want, h)
					}
				}
				got := replay(t, toOrders, rec).Headers
				if g.file == "dotted" { // a replay keeps headers such as original.topic
					want = append(want, headers("original.topic", g.target, "original.partition", "1", "original.offset", "0", "previous.topic", "payments")...)
				}
				want = append(want, headers("original-topic", g.target, "original-partition", "1", "original-offset", "0",
					"replay-count", "1", "replay-time", strconv.FormatInt(now, 10), "replayed-from", "orders-dlq/2/42")...)
				require.Equal(t, want, got)
			}
		})
	}
}

func TestReplayCountHeaderRestartsIfMalformedAndIsCapped(t *testing.T) {
	for v, want := range map[string]string{"2147483647": "2147483647", "99999999999999999999": "2147483647", "x": "1", "-5": "1", "": "1", be32(7): "8"} {
		requireHeader(t, replay(t, toOrders, record("", headers("replay-count", v))).Headers, "replay-count", want)
	}
}

func TestReplayFailsIfDeadLetterOmitsOriginalRecordValue(t *testing.T) {
	rec := record("a-delay", headers("target-topic", "a"))
	rec.Value = make([]byte, 2<<20)
	pointer := delay.Pack(rec, nil, nil).Pointer(origin, "a-dlq", refused, now)
	_, err := toOrders.Make(&delay.Record{Key: pointer.Key, Headers: pointer.Headers})
	require.ErrorIs(t, err, delay.ErrNoRecord)
	require.ErrorContains(t, err, "a-delay/3/17")

	_, err = toOrders.Make(readGolden(t, "testdata/share-group.json")["dlq.copies-false"][0])
	require.ErrorIs(t, err, delay.ErrNoRecord)
	require.ErrorContains(t, err, "errors.deadletterqueue.copy.record.enable")
}

// A record that the scheduler refused before any delivery keeps its scheduling headers when it is
// replayed to its delay topic.
func TestDeadLetterReplayedToDelayTopicKeepsItsDueTime(t *testing.T) {
	asked := headers("target-topic", "orders", "deliver-at", strconv.FormatInt(due, 10))
	rec := record("orders-delay", asked)
	out := delay.Pack(rec, nil, nil).DeadLetter(delayRules(), origin, "orders-dlq", refused, now, nil)
	letter := &delay.Record{Headers: out.Headers}
	back := toOrders
	back.To = origin.Topic
	again := record("orders-delay", replay(t, back, letter).Headers)
	require.Equal(t, due, accept(t, delayRules(), again).Due)
	requireNoHeader(t, replay(t, toOrders, letter).Headers, "target-topic", "deliver-at")
}

func TestReplayThroughRetryTopicRestartsAtAttemptOne(t *testing.T) {
	later := delay.Replay{To: "orders-retry", From: at("orders-dlq", 2, 42), At: now, Retry: true, Delay: 90*time.Second + 1}
	for name, tt := range map[string]struct {
		headers []delay.Header
		target  string
	}{
		"for one group":      {failed, "orders-billing-redelivery"},
		"for all":            {headers("original-topic", "orders", "retry-count", "5", "retry-attempt", "5", "deliver-at", "1", "next-retry-time", "x"), "orders"},
		"born elsewhere":     {headers("original-topic", "carts", "target-topic", "orders-billing-redelivery"), "orders-billing-redelivery"},
		"of Spring":          {headers("kafka_dlt-original-topic", "payments", "retry_topic-attempts", be32(9), "retry_topic-backoff-timestamp", bigInt(due)), "payments"},
		"of no known origin": {headers("retry-count", "5"), "orders"},
	} {
		t.Run(name, func(t *testing.T) {
			out := replay(t, later, record("orders-dlq", tt.headers))
			rec := record("orders-retry", out.Headers)
			q := accept(t, retryRules(), rec)
			require.Equal(t, tt.target, q.Target)
			require.Equal(t, int32(1), q.Attempt)
			require.Equal(t, base+90_001, q.Due, "rounded up: never early")
			require.Zero(t, q.FirstFailure)
		})
	}
}

// A record exhausts its retries, is dead-lettered, is replayed, and is dead-lettered again.
func TestReplayedRecordCanBeDeadLetteredAgain(t *testing.T) {
	born := record("orders", headers("trace-id", "t"))
	born.Key, born.Value = []byte("k"), []byte("v")
	first := failUntilDeadLettered(t, born)
	require.Equal(t, int32(4), delay.ReadLetter(first).Attempts)

	r := toOrders
	for n := int32(1); n <= 3; n++ {
		back := replay(t, r, first)
		require.Equal(t, int32(1), down("").Attempt(&delay.Record{Topic: "orders", Headers: back.Headers}))
		second := failUntilDeadLettered(t, &delay.Record{Topic: "orders", Partition: 1, Offset: 500, Timestamp: now, Key: back.Key, Value: back.Value, Headers: back.Headers})
		l := delay.ReadLetter(second)
		require.Equal(t, int32(4), l.Attempts)
		require.Equal(t, n, l.Replays)
		require.Equal(t, r.From, l.ReplayedFrom)
		require.Equal(t, now, l.ReplayedAt)
		require.Equal(t, at("orders", 3, 17), l.Born, "where it was first, not where the replay put it")
		require.Equal(t, len(back.Headers), len(replay(t, r, second).Headers), "it does not grow")
		requireHeader(t, second.Headers, "trace-id", "t")
		first = second
	}
}

// failUntilDeadLettered fails a record until its three retries are used up, and returns the dead
// letter.
func failUntilDeadLettered(t *testing.T, rec *delay.Record) *delay.Record {
	t.Helper()
	rules := retryRules()
	for range 10 {
		out := down("at x").Retry(rec, "orders-retry")
		failed := &delay.Record{Topic: "orders-retry", Partition: 3, Offset: 7, Timestamp: now, Key: out.Key, Value: out.Value, Headers: out.Headers}
		q := accept(t, rules, failed)
		m := delay.Pack(failed, &q, nil)
		if q.Attempt > 3 {
			ref := delay.Refusal{Reason: delay.ReasonMaxRetryExceeded, Detail: "3 retries are allowed"}
			dead := m.DeadLetter(rules, origin, "orders-dlq", ref, now, nil)
			return &delay.Record{Topic: dead.Topic, Timestamp: now, Key: dead.Key, Value: dead.Value, Headers: dead.Headers}
		}
		sent := m.Forward(rules, origin, q.Target, nil)
		rec = &delay.Record{Topic: sent.Topic, Timestamp: now, Key: sent.Key, Value: sent.Value, Headers: sent.Headers}
	}
	require.FailNow(t, "it does not die")
	return nil
}
