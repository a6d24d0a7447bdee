package delay_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func at(topic string, partition int32, offset int64) delay.Position {
	return delay.Position{Topic: topic, Partition: partition, Offset: offset}
}

func TestSchedulersDeadLetterHeadersAreDecodedIntoFields(t *testing.T) {
	rec := record("orders-dlq", append(headers(
		"dlq-reason", "MAX_RETRY_EXCEEDED", "dlq-detail", "5 attempts are allowed; read at orders-retry/3/17", "dlq-time", "1790000000123",
		"previous-topic", "orders", "replay-count", "2", "replayed-from", "orders-dlq/0/4", "replay-time", "1789999998000"), failed...))
	require.Equal(t, delay.Letter{
		Reason: delay.ReasonMaxRetryExceeded, Detail: "5 attempts are allowed",
		Class: "Timeout", Message: "no answer", Died: now, FirstFailure: 1789999999000, Attempts: 5, TargetGroup: "billing",
		Born: at("orders", 1, 99), Previous: at("orders-retry", 3, 17),
		Replays: 2, ReplayedFrom: at("orders-dlq", 0, 4), ReplayedAt: 1789999998000,
	}, delay.ReadLetter(rec))
}

func TestReadLetterLeavesUnreadableFieldsEmpty(t *testing.T) {
	nothing := delay.Letter{Died: base, Attempts: -1}
	require.Equal(t, nothing, delay.ReadLetter(record("a-dlq", nil)))
	require.Equal(t, delay.Letter{Attempts: -1}, delay.ReadLetter(&delay.Record{Timestamp: -1}))
	for _, v := range []string{"x", "", "-5", "\x80", "0x12", "50ms", "1.5", "99999999999999999999999999"} {
		rec := record("a-dlq", headers("dlq-time", v, "first-failure-time", v, "replay-time", v, "replayed-from", "a/"+v, "original-topic", "/"+v, "previous-topic", "/"+v))
		got := delay.ReadLetter(rec)
		require.Equal(t, int32(1), got.Replays, "there was one at least")
		got.Replays = 0
		require.Equal(t, nothing, got, v)
	}
	require.Equal(t, at("a", -1, -1), delay.ReadLetter(record("", headers("original-topic", "a", "original-partition", "1", "original-offset", "x"))).Born)
	require.Equal(t, at("a", -1, -1), delay.ReadLetter(record("", headers("original-topic", "a", "original-partition", "2147483648", "original-offset", "1"))).Born)
	require.Equal(t, base, delay.ReadLetter(record("", headers("dlq-time", "253402300800000"))).Died, "no date can say the year 10000")
}

func TestReadLetterTakesHighestAttemptCountAmongHeaders(t *testing.T) {
	for _, tt := range []struct {
		headers []delay.Header
		want    int32
	}{
		{headers("retry-count", "3"), 3},
		{headers("retry-attempt", "3"), 4},
		{headers("retry-count", "3", "retry-attempt", "5"), 6},
		{headers("retry-count", "6", "retry-attempt", "5"), 6},
		{headers("retry-count", "x", "retry-attempt", "0"), 1},
		{headers("retry-count", "99999999999999999999999"), math.MaxInt32},
		{headers("retry-attempt", "9223372036854775807"), math.MaxInt32},
		{headers("retry_topic-attempts", be32(4)), 3},
		{headers("delayed-retry-count", "0"), 1},
	} {
		require.Equal(t, tt.want, delay.ReadLetter(record("a-dlq", tt.headers)).Attempts, "%s", tt.headers)
	}
}

func TestReadLetterFindsOversizeRecordPosition(t *testing.T) {
	rec := record("a-delay", headers("target-topic", "a"))
	rec.Value = make([]byte, 2<<20)
	out := delay.Pack(rec, nil, nil).Pointer(origin, "a-dlq", refused, now)
	letter := &delay.Record{Headers: out.Headers}
	require.Equal(t, at("a-delay", 3, 17), delay.ReadLetter(letter).Pointer)
	letter.Value = []byte("a stranger's header")
	require.Zero(t, delay.ReadLetter(letter).Pointer)
}

// goldenLetters are the expected Letters for other frameworks' dead letters. The expected error class and message
// are in the variable golden.
var goldenLetters = map[string]delay.Letter{
	"dotted payments-failed":                    {Attempts: 2, FirstFailure: 1797489999000, Previous: at("payments", -1, -1)},
	"spring-kafka payments-failed":              {Attempts: -1},
	"spring-kafka payments-failed-again":        {Attempts: -1},
	"spring-kafka-retry-topics payments-dlt":    {Attempts: 3},
	"connect payments-failed":                   {Attempts: -1},
	"connect payments-failed-again":             {Attempts: -1},
	"spring-cloud-stream payments-failed":       {Attempts: -1},
	"spring-cloud-stream payments-failed-again": {Attempts: -1},
	"smallrye payments-failed":                  {Attempts: -1},
	"smallrye payments-failed-again":            {Attempts: -1},
	"smallrye orders-failed":                    {Attempts: 3},
	"share-group dlq.copies-true":               {Attempts: 1},
}

func TestDeadLetterHeadersOfOtherFrameworksAreDecoded(t *testing.T) {
	read := 0
	for _, g := range golden {
		want, ok := goldenLetters[g.file+" "+g.topic]
		if !ok {
			continue
		}
		read++
		t.Run(g.file+" "+g.topic, func(t *testing.T) {
			rec := readGolden(t, "testdata/"+g.file+".json")[g.topic][0]
			got := delay.ReadLetter(rec)
			require.Equal(t, g.class, got.Class)
			require.Contains(t, got.Message, g.message)
			if want.FirstFailure == 0 && got.FirstFailure != 0 {
				require.InDelta(t, rec.Timestamp, got.FirstFailure, 60_000)
				want.FirstFailure = got.FirstFailure
			}
			want.Class, want.Message, want.Died, want.Born = got.Class, got.Message, rec.Timestamp, at(g.target, 1, 0)
			require.Equal(t, want, got)
		})
	}
	require.Len(t, goldenLetters, read)
}

func TestDecodedDeadLetterHeadersArePrintableAndBounded(t *testing.T) {
	for _, name := range names {
		for kind, v := range hostileValues {
			l := delay.ReadLetter(record("a-dlq", headers(name, v)))
			requirePrintable(t, name+": "+kind, string(l.Reason), 64)
			requirePrintable(t, name+": "+kind, l.Detail, 512)
			requirePrintable(t, name+": "+kind, l.Class, 256)
			requirePrintable(t, name+": "+kind, l.Message, 1<<10)
			requirePrintable(t, name+": "+kind, l.TargetGroup, 249)
			for _, p := range []delay.Position{l.Born, l.Previous, l.ReplayedFrom, l.Pointer} {
				require.True(t, p.IsZero() || delay.ValidTopic(p.Topic), "%s: %s: %q", name, kind, p.Topic)
			}
		}
	}
}

func TestReadLetterAllocationsAreBounded(t *testing.T) {
	rec := typicalLetter()
	require.LessOrEqual(t, testing.AllocsPerRun(100, func() { letter = delay.ReadLetter(rec) }), 7.0)
	var hs []delay.Header
	for i := range 10_000 {
		hs = append(hs, headers(names[i%len(names)], strings.Repeat("\x1b[2J", 100), fmt.Sprint("x-", i), "y")...)
	}
	rec = record("a-dlq", hs)
	require.Less(t, testing.AllocsPerRun(5, func() { letter = delay.ReadLetter(rec) }), 100.0, "reading costs nothing per header")
}

var letter delay.Letter

// typicalLetter returns a dead letter as a consumer writes it after the last retry.
func typicalLetter() *delay.Record {
	rec := record("orders", headers("trace-id", "0af7651916cd43dd"))
	rec.Key, rec.Value = []byte("customer-12345"), make([]byte, 200)
	out := down(strings.Repeat("at main.charge()\n", 100)).DeadLetter(rec, "orders-dlq", delay.ReasonMaxRetryExceeded)
	return &delay.Record{Topic: out.Topic, Offset: 42, Timestamp: now, Key: out.Key, Value: out.Value, Headers: out.Headers}
}

func BenchmarkReadLetter(b *testing.B) {
	rec := typicalLetter()
	b.ReportAllocs()
	for b.Loop() {
		letter = delay.ReadLetter(rec)
	}
}

func BenchmarkReplay(b *testing.B) {
	rec := typicalLetter()
	r := delay.Replay{To: "orders", From: at("orders-dlq", 0, 42), At: now}
	b.ReportAllocs()
	for b.Loop() {
		sink, _ = r.Make(rec)
	}
}
