package delay_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// dead returns the dead-letter headers of a record after the given number of attempts.
func dead(t *testing.T, dialect string, attempt int32, hs []delay.Header) []delay.Header {
	t.Helper()
	ref := delay.Refusal{Reason: delay.ReasonMaxRetryExceeded, Detail: "it was enough"}
	m := delay.Pack(record("a-retry", hs), &delay.Request{Attempt: attempt}, &ref)
	out := m.DeadLetter(dialectRules(t, dialect), origin, "a-dlq", ref, now, nil)
	require.LessOrEqual(t, len(out.Headers), len(hs)+delay.AddedHeaders)
	seen := map[string]bool{}
	for _, h := range out.Headers {
		require.False(t, seen[string(h.Key)], "%s is there twice", h.Key)
		seen[string(h.Key)] = true
	}
	return out.Headers
}

func TestDeadLetterTranslatesSpringHeadersToSchedulerHeaders(t *testing.T) {
	theirs := headers("kafka_dlt-original-topic", "orders", "kafka_dlt-original-partition", be32(1), "kafka_dlt-original-offset", be64(99),
		"kafka_dlt-exception-fqcn", "Wrapper", "kafka_dlt-exception-cause-fqcn", "TimeoutException",
		"kafka_dlt-exception-message", "no answer", "kafka_dlt-exception-stacktrace", "at x\nat y", "retry_topic-attempts", be32(6))
	require.Equal(t, append(theirs, headers(
		"dlq-reason", "MAX_RETRY_EXCEEDED", "dlq-detail", "it was enough; read at a-delay/3/17", "dlq-time", "1790000000123",
		"original-topic", "orders", "original-partition", "1", "original-offset", "99",
		"retry-count", "5", "last-error-class", "TimeoutException", "last-error-msg", "no answer", "error-stack", "at x\nat y",
	)...), dead(t, "", 5, theirs))

	t.Run("unless ours do", func(t *testing.T) {
		hs := dead(t, "", 5, append(headers("original-topic", "o", "last-error-class", "E", "retry-count", "4"), theirs...))
		requireHeader(t, hs, "original-topic", "o")
		requireHeader(t, hs, "last-error-class", "E")
		requireHeader(t, hs, "retry-count", "4")
		requireHeader(t, hs, "last-error-msg", "no answer")
		requireNoHeader(t, hs, "original-partition", "original-offset")
	})
	t.Run("a place is told by one dialect", func(t *testing.T) {
		hs := dead(t, "", 1, headers("x-original-topic", "orders", "x-original-partition", "bad", "original.offset", "5"))
		requireHeader(t, hs, "original-topic", "orders")
		requireNoHeader(t, hs, "original-offset")
	})
	t.Run("no more than fits", func(t *testing.T) {
		hs := dead(t, "", 1, headers("x-exception-fqcn", long, "x-exception-message", long, "x-exception-stacktrace", long))
		for name, limit := range map[string]int{"last-error-class": 256, "last-error-msg": 1 << 10, "error-stack": 8 << 10} {
			v, _ := value(hs, name)
			require.Len(t, v, limit, name)
			require.True(t, strings.HasPrefix(long, v), name)
		}
		requireHeader(t, hs, "x-exception-stacktrace", long)
	})
}

// failed holds the headers, in the scheduler's own format, that a consumer writes on a failed record.
var failed = headers("original-topic", "orders", "original-partition", "1", "original-offset", "99", "target-group", "billing",
	"retry-count", "5", "first-failure-time", "1789999999000", "last-error-class", "Timeout", "last-error-msg", "no answer", "error-stack", "at x")

var written = map[string][]delay.Header{
	"dotted": headers("original.topic", "orders", "original.partition", "1", "original.offset", "99", "retry.count", "5",
		"error.timestamp", "1789999999000", "error.class", "Timeout", "error.message", "no answer"),
	"spring": headers("retry_topic-attempts", be32(6),
		"kafka_dlt-original-topic", "orders", "kafka_dlt-original-partition", be32(1), "kafka_dlt-original-offset", be64(99),
		"kafka_dlt-original-consumer-group", "billing", "kafka_dlt-exception-cause-fqcn", "Timeout", "kafka_dlt-exception-fqcn", "Timeout",
		"kafka_dlt-exception-message", "no answer", "kafka_dlt-exception-stacktrace", "at x"),
	"spring-cloud-stream": headers("x-original-topic", "orders", "x-original-partition", be32(1), "x-original-offset", be64(99),
		"x-exception-fqcn", "Timeout", "x-exception-message", "no answer", "x-exception-stacktrace", "at x"),
	"connect": headers("__connect.errors.topic", "orders", "__connect.errors.partition", "1", "__connect.errors.offset", "99",
		"__connect.errors.exception.class.name", "Timeout", "__connect.errors.exception.message", "no answer", "__connect.errors.exception.stacktrace", "at x"),
	"smallrye": headers("dead-letter-topic", "orders", "dead-letter-partition", "1", "dead-letter-offset", "99",
		"dead-letter-exception-class-name", "Timeout", "dead-letter-reason", "no answer"),
}

func TestDeadLetterHasErrorHeadersOfConfiguredFramework(t *testing.T) {
	for dialect, want := range written {
		t.Run(dialect, func(t *testing.T) {
			hs := dead(t, dialect, 5, failed)
			require.Equal(t, want, hs[len(failed)+3:])
			t.Run("which is understood", func(t *testing.T) {
				again := dead(t, "", 0, want)
				for _, h := range failed[:3] {
					requireHeader(t, again, string(h.Key), string(h.Value))
				}
				requireHeader(t, again, "last-error-class", "Timeout")
				requireHeader(t, again, "last-error-msg", "no answer")
			})
			t.Run("and does not grow", func(t *testing.T) {
				require.Equal(t, want, dead(t, dialect, 5, append(want, failed...))[len(failed)+3:])
			})
		})
	}
}

func TestDeadLetterKeepsOtherFrameworksHeaders(t *testing.T) {
	theirs := headers("kafka_dlt-original-topic", "orders", "kafka_dlt-original-partition", "bad!!", "kafka_dlt-original-offset", be64(99),
		"kafka_dlt-exception-cause-fqcn", "Timeout", "kafka_dlt-exception-fqcn", "Wrapper",
		"kafka_dlt-exception-message", "m", "kafka_dlt-exception-stacktrace", long)
	repeated := append(theirs, headers("kafka_dlt-original-topic", "orders-billing-redelivery", "x", "1", "kafka_dlt-exception-message", "newest")...)
	hs := dead(t, "spring", 0, repeated)
	for _, h := range theirs {
		want := string(h.Value)
		if want == "m" {
			want = "newest"
		}
		requireHeader(t, hs, string(h.Key), want)
	}
	requireHeader(t, hs, "x", "1")
}

func TestDeadLetterWithoutErrorUsesReasonAsErrorClass(t *testing.T) {
	hs := dead(t, "spring", 0, headers("x", "1"))
	requireHeader(t, hs, "kafka_dlt-original-topic", "a-delay")
	requireHeader(t, hs, "kafka_dlt-original-offset", be64(17))
	requireHeader(t, hs, "kafka_dlt-exception-fqcn", "MAX_RETRY_EXCEEDED")
	requireHeader(t, hs, "kafka_dlt-exception-message", "it was enough")
	requireHeader(t, hs, "kafka_dlt-original-timestamp", be64(base))
	requireNoHeader(t, hs, "retry_topic-attempts", "kafka_dlt-exception-stacktrace", "last-error-class", "last-error-msg", "retry-count")
	t.Run("and its newest one when it dies again", func(t *testing.T) {
		old := headers("kafka_dlt-exception-fqcn", "UNKNOWN_TOPIC", "kafka_dlt-exception-message", "no such topic")
		hs := dead(t, "spring", 0, old)
		requireHeader(t, hs, "kafka_dlt-exception-fqcn", "MAX_RETRY_EXCEEDED")
		requireHeader(t, hs, "kafka_dlt-exception-message", "it was enough")
		requireNoHeader(t, hs, "last-error-class", "last-error-msg")
	})
}
