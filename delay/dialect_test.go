package delay_test

import (
	"math"
	"math/big"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// bigInt encodes a positive number as Java's BigInteger.toByteArray does.
func bigInt(n int64) string {
	b := big.NewInt(n).Bytes()
	if len(b) == 0 || b[0]&0x80 != 0 {
		b = append([]byte{0}, b...)
	}
	return string(b)
}

const due = base + 30_000

func TestParserReadsOtherFrameworksHeaders(t *testing.T) {
	for _, tt := range []struct {
		name string
		hs   []delay.Header
		want delay.Request
	}{
		{
			"dotted", headers("original.topic", "orders", "retry.count", "3", "error.timestamp", "1789999999000"),
			delay.Request{Target: "orders", Attempt: 3, FirstFailure: 1_789_999_999_000},
		},
		{
			"a retry topic of Spring Kafka", headers("kafka_original-topic", "orders", "retry_topic-attempts", be32(3),
				"retry_topic-original-timestamp", bigInt(base-9), "retry_topic-backoff-timestamp", bigInt(due)),
			delay.Request{Target: "orders", Attempt: 2, FirstFailure: base - 9, Due: due, HasDue: true},
		},
		{"Spring Kafka's recoverer", headers("kafka_dlt-original-topic", "orders"), delay.Request{Target: "orders", Attempt: 1}},
		{"Spring Cloud Stream", headers("x-original-topic", "orders", "x-original-partition", be32(1)), delay.Request{Target: "orders", Attempt: 1}},
		{"Kafka Connect", headers("__connect.errors.topic", "orders"), delay.Request{Target: "orders", Attempt: 1}},
		{"SmallRye", headers("dead-letter-topic", "orders"), delay.Request{Target: "orders", Attempt: 1}},
		{
			"a retry topic of SmallRye", headers("delayed-retry-topic", "orders", "delayed-retry-count", "2",
				"delayed-retry-first-processing-timestamp", "1789999999000"),
			delay.Request{Target: "orders", Attempt: 3, FirstFailure: 1_789_999_999_000},
		},
		{"without a topic", headers("kafka_dlt-exception-fqcn", "E"), delay.Request{Target: "a", Attempt: 1}},
		{"with one group", headers("x-original-topic", "orders", "target-group", "g"), delay.Request{Target: "orders-g-redelivery", Attempt: 1}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tt.want.Base, tt.want.FromRules = base, true
			if tt.want.Target != "a" && !tt.want.HasDue {
				tt.want.FromRules = true // the retry policy sets the due time
			}
			require.Equal(t, tt.want, accept(t, retryRules(), record("a-retry", tt.hs)))
		})
	}
}

func TestOwnHeadersOverrideOtherFrameworks(t *testing.T) {
	theirs := headers("kafka_original-topic", "theirs", "retry_topic-attempts", be32(5), "retry_topic-backoff-timestamp", bigInt(due),
		"retry_topic-original-timestamp", bigInt(base-1))
	ours := headers("original-topic", "ours", "retry-count", "2", "next-retry-time", itoa(due+1), "first-failure-time", itoa(base-2))
	want := delay.Request{Base: base, Target: "ours", Attempt: 2, Due: due + 1, HasDue: true, FirstFailure: base - 2}
	for _, hs := range [][]delay.Header{append(theirs, ours...), append(ours, theirs...)} {
		require.Equal(t, want, accept(t, retryRules(), record("a-retry", hs)))
	}
	t.Run("but the attempt that we count does not stop them from counting", func(t *testing.T) {
		for attempt, want := range map[string]int32{"1": 4, "3": 4, "7": 8} {
			hs := headers("retry-attempt", attempt, "retry_topic-attempts", be32(5))
			require.Equal(t, want, accept(t, retryRules(), record("a-retry", hs)).Attempt)
		}
	})
}

func TestRecordThatFailedTwiceHasFirstTopicAndLatestError(t *testing.T) {
	for _, tt := range []struct{ topic, class, first, last string }{
		{"original.topic", "error.class", "birth", "newest"},
		{"kafka_original-topic", "kafka_exception-fqcn", "birth", "newest"},
		{"kafka_dlt-original-topic", "kafka_dlt-exception-fqcn", "birth", "newest"},
		{"x-original-topic", "x-exception-fqcn", "birth", "newest"},
		{"__connect.errors.topic", "__connect.errors.exception.class.name", "birth", "newest"},
		{"dead-letter-topic", "dead-letter-exception-class-name", "newest", "birth"},
		{"delayed-retry-topic", "delayed-retry-exception-class-name", "newest", "birth"},
		{"original-topic", "last-error-class", "old", "birth"}, // for native headers the last value wins
	} {
		t.Run(tt.topic, func(t *testing.T) {
			hs := headers(tt.topic, tt.first, tt.class, tt.first, tt.topic, tt.last, tt.class, tt.last)
			rec := record("a-retry", hs)
			require.Equal(t, "birth", accept(t, retryRules(), rec).Target)
			if tt.topic == "original-topic" {
				return
			}
			out := delay.Pack(rec, nil, nil).DeadLetter(retryRules(), origin, "a-dlq", refused, now, nil)
			requireHeader(t, out.Headers, "original-topic", "birth")
			requireHeader(t, out.Headers, "last-error-class", "newest")
		})
	}
	t.Run("times and counts", func(t *testing.T) {
		hs := headers("retry_topic-attempts", be32(2), "retry_topic-backoff-timestamp", bigInt(base-5), "retry_topic-original-timestamp", bigInt(base-9),
			"retry_topic-attempts", be32(3), "retry_topic-backoff-timestamp", bigInt(due), "retry_topic-original-timestamp", bigInt(base-9))
		q := accept(t, retryRules(), record("a-retry", hs))
		require.Equal(t, int32(2), q.Attempt)
		require.Equal(t, due, q.Due)
	})
}

func TestF45SpringAttemptsHeaderMayHaveOneFourOrEightBytes(t *testing.T) {
	for value, want := range map[string]int32{
		"\x02": 1, "\x80": 127, "\xff": 254, // older versions write one unsigned byte
		be32(2): 1, be32(1): 1, be32(0): 1, be32(200): 199, be32(math.MaxInt32): math.MaxInt32 - 1, be64(math.MaxInt64): math.MaxInt32 - 1,
	} {
		require.Equal(t, want, accept(t, retryRules(), record("a-retry", headers("retry_topic-attempts", value))).Attempt, "%x", value)
	}
}

func TestMalformedRetryHeaderOfOtherFrameworkRefusesRecord(t *testing.T) {
	for _, tt := range []struct{ name, value, detail string }{
		{"retry_topic-attempts", "", `retry_topic-attempts "" is no big-endian integer of 1 to 8 bytes`},
		{"retry_topic-attempts", be32(-1), "retry_topic-attempts -1 is negative"},
		{"retry_topic-backoff-timestamp", "1790000000000", `retry_topic-backoff-timestamp "1790000000000" is no big-endian`},
		{"retry_topic-backoff-timestamp", bigInt(1_790_000_000), "retry_topic-backoff-timestamp 1790000000 is below 10^12"},
		{"retry.count", "many", `retry.count "many" is not decimal digits`},
		{"delayed-retry-count", "-1", `delayed-retry-count "-1" is not decimal digits`},
	} {
		t.Run(tt.name+" "+tt.value, func(t *testing.T) {
			hs := headers(tt.name, tt.value)
			ref := refuse(t, retryRules(), record("a-retry", hs))
			require.Equal(t, delay.ReasonMalformedHeader, ref.Reason)
			require.Contains(t, ref.Detail, tt.detail)
			require.True(t, ref.FromRules)
			accept(t, delayRules(), record("a-delay", append(hs, headers("target-topic", "a", "delay-ms", "1")...)))
		})
	}
	t.Run("a due time too far ahead", func(t *testing.T) {
		ref := refuse(t, retryRules(), record("a-retry", headers("retry_topic-backoff-timestamp", bigInt(base+maxDelay.Milliseconds()+1))))
		require.Equal(t, delay.ReasonDelayOutOfRange, ref.Reason)
		require.Contains(t, ref.Detail, "retry_topic-backoff-timestamp")
	})
	t.Run("a topic that is none", func(t *testing.T) {
		ref := refuse(t, retryRules(), record("a-retry", headers("x-original-topic", "no topic", "target-group", "g")))
		require.Equal(t, delay.ReasonTargetRefused, ref.Reason)
		require.Contains(t, ref.Detail, `the target of x-original-topic and target-group "no topic-g-redelivery" is not a legal topic name`)
	})
}

// A dead letter from a Kafka share group has none of the original record's headers, so the scheduler cannot count
// its retries. Retrying such a record therefore needs the accept_bare setting.
func TestShareGroupDeadLetterIsRetriedOnlyIfConfigAllows(t *testing.T) {
	hs := headers("__dlq.errors.topic", "orders", "__dlq.errors.partition", "0", "__dlq.errors.offset", "7",
		"__dlq.errors.group", "g", "__dlq.errors.delivery.count", "5", "__dlq.errors.message", "Offset rejected by client.")
	rec := record("dlq.orders", hs)
	rec.Value = []byte("v")
	ref := refuse(t, retryRules(), rec)
	require.Equal(t, delay.ReasonMalformedHeader, ref.Reason)
	require.Contains(t, ref.Detail, "accept_bare")
	r := retryRules()
	r.AcceptBare = true
	q := accept(t, r, rec)
	require.Equal(t, "orders", q.Target)
	require.Equal(t, int32(5), q.Attempt)

	rec.Value = nil
	require.Contains(t, refuse(t, r, rec).Detail, "errors.deadletterqueue.copy.record.enable")
	rec.Key = []byte("a tombstone")
	accept(t, r, rec)
}

func TestBackoffJitterIsSeededByOriginalOffsetInEveryDialect(t *testing.T) {
	for _, names := range [][3]string{
		{"original.topic", "original.partition", "original.offset"},
		{"kafka_original-topic", "kafka_original-partition", "kafka_original-offset"},
		{"kafka_dlt-original-topic", "kafka_dlt-original-partition", "kafka_dlt-original-offset"},
		{"x-original-topic", "x-original-partition", "x-original-offset"},
		{"__connect.errors.topic", "__connect.errors.partition", "__connect.errors.offset"},
		{"dead-letter-topic", "dead-letter-partition", "dead-letter-offset"},
	} {
		born := headers(names[0], "orders", names[1], be32(1), names[2], be64(99))
		one, two := record("a-retry", born), record("b-retry", append(headers("x", "y"), born...))
		two.Offset++
		require.Equal(t, delay.RetryIdentity(one), delay.RetryIdentity(two), names[0])
		other := record("a-retry", headers(names[0], "orders", names[1], be32(1), names[2], be64(98)))
		require.NotEqual(t, delay.RetryIdentity(one), delay.RetryIdentity(other), names[0])
	}
}

func TestHeadersTellIfRecordIsMeantForScheduler(t *testing.T) {
	bare := retryRules()
	bare.AcceptBare = true
	ladder := retryRules()
	ladder.HasDelay = true
	for _, tt := range []struct {
		name string
		r    *delay.Rules
		hs   []delay.Header
		want bool
	}{
		{"asks for a delay", delayRules(), headers("delay-ms", "1"), true},
		{"has failed", retryRules(), headers("retry-count", "1"), true},
		{"says nothing", retryRules(), headers("x", "1"), false},
		{"says nothing where it need not", bare, nil, true},
		{"says nothing on a ladder", ladder, nil, true},
		{"copies what we have forwarded", retryRules(), headers("origin-time", "1", "delay-id", "a/0/0/1", "delay-due", "1", "retry-attempt", "1"), false},
		{"was dead-lettered by Spring", retryRules(), headers("kafka_dlt-original-topic", "orders"), false},
		{"is on a retry topic of Spring's", bare, headers("retry-count", "1", "retry_topic-attempts", be32(2)), false},
		{"is on a retry topic of SmallRye's", ladder, headers("delayed-retry-count", "0"), false},
	} {
		require.Equal(t, tt.want, tt.r.MeantForUs(tt.hs), tt.name)
	}
}

func TestForwardRemovesSpringDueHeader(t *testing.T) {
	hs := headers("retry_topic-backoff-timestamp", bigInt(base-5), "x", "1", "retry_topic-attempts", be32(2), "retry_topic-backoff-timestamp", bigInt(due))
	m := delay.Pack(record("a-retry", hs), &delay.Request{Attempt: 1}, nil)
	out := m.Forward(retryRules(), origin, "a", nil)
	require.Equal(t, headers("x", "1", "retry_topic-attempts", be32(2),
		"delay-id", "a-delay/3/17/1790000000000", "delay-due", "1790000005000", "retry-attempt", "1"), out.Headers)
	require.Equal(t, hs, m.Forward(delayRules(), origin, "a", nil).Headers[:len(hs)], "elsewhere it is no request")
}

func TestForwardedRetryGetsCountHeaderOfConfiguredDialect(t *testing.T) {
	for dialect, want := range map[string][]delay.Header{
		"":                    nil,
		"dotted":              headers("retry.count", "3"),
		"spring":              headers("retry_topic-attempts", be32(4)),
		"spring-cloud-stream": nil,
		"connect":             nil,
		"smallrye":            nil,
	} {
		r := dialectRules(t, dialect)
		var old []delay.Header
		for _, h := range want {
			old = append(old, delay.Header{Key: h.Key, Value: []byte("\x00old")}, h)
		}
		out := delay.Pack(record("a-retry", append(old, headers("x", "1")...)), &delay.Request{Attempt: 3}, nil).Forward(r, origin, "a", nil)
		require.Equal(t, append(headers("x", "1", "delay-id", "a-delay/3/17/1790000000000", "delay-due", "1790000005000", "retry-attempt", "3"), want...),
			out.Headers, dialect)
		out = delay.Pack(record("a-delay", nil), &delay.Request{}, nil).Forward(r, origin, "a", nil)
		require.Len(t, out.Headers, 2, "what is no retry has no count")
	}
}

func dialectRules(t *testing.T, name string) *delay.Rules {
	t.Helper()
	r := retryRules()
	var ok bool
	r.Dialect, ok = delay.DialectNamed(name)
	require.True(t, ok, name)
	return r
}

func TestUnknownDialectNameIsRejected(t *testing.T) {
	for _, name := range []string{"Spring", "x", " "} {
		d, ok := delay.DialectNamed(name)
		require.False(t, ok, name)
		require.Equal(t, delay.NoDialect, d)
	}
	d, ok := delay.DialectNamed("")
	require.True(t, ok)
	require.Equal(t, delay.NoDialect, d)
}

var long = strings.Repeat("é", 100_000)
