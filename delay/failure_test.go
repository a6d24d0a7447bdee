package delay_test

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"delay-scheduler/delay"
)

func down(stack string) *delay.Failure {
	return &delay.Failure{Class: "net.OpError", Message: "connection refused", Stack: stack, At: now, Group: "billing", Topic: "orders"}
}

func TestFirstFailureAddsErrorAndOriginHeaders(t *testing.T) {
	rec := awkward()
	rec.Topic = "orders"
	out := down("main.charge()").Retry(rec, "orders-retry")
	require.Equal(t, "orders-retry", out.Topic)
	require.Equal(t, rec.Key, out.Key)
	require.Equal(t, rec.Value, out.Value)
	require.Equal(t, append(rec.Headers, headers(
		"retry-count", "1", "last-error-class", "net.OpError", "last-error-msg", "connection refused",
		"error-stack", "main.charge()", "previous-topic", "orders", "first-failure-time", strconv.FormatInt(now, 10),
		"original-timestamp", strconv.FormatInt(rec.Timestamp, 10),
		"target-group", "billing", "original-topic", "orders", "original-partition", "3", "original-offset", "17")...), out.Headers)
}

func TestSecondFailureReplacesErrorHeaders(t *testing.T) {
	rec := record("orders-billing-redelivery", headers(
		"mine", "1", "retry-count", "2", "target-topic", "x", "delay-ms", "5", "next-retry-time", "7", "deliver-at", "9",
		"original-topic", "orders", "original-partition", "1", "original-offset", "99", "error-stack", "old",
		"first-failure-time", strconv.FormatInt(base, 10), "previous-topic", "orders", "retry-attempt", "2", "mine", "2", "delay-id", "i"))
	f := down("")
	f.At = now + 5000
	require.Equal(t, headers(
		"mine", "1", "original-topic", "orders", "original-partition", "1", "original-offset", "99", "mine", "2", "delay-id", "i",
		"retry-count", "3", "last-error-class", "net.OpError", "last-error-msg", "connection refused",
		"previous-topic", "orders-billing-redelivery", "first-failure-time", strconv.FormatInt(base, 10),
		"original-timestamp", strconv.FormatInt(base, 10), "target-group", "billing"),
		f.Retry(rec, "orders-retry").Headers)
}

func TestConsumerDeadLetterHasReasonAndOrigin(t *testing.T) {
	rec := record("orders", headers("dlq-reason", "LOOP", "dlq-pointer", "a/0/0"))
	out := down("").DeadLetter(rec, "orders-dlq", delay.ReasonNonRetryable)
	requireHeader(t, out.Headers, "dlq-reason", "NON_RETRYABLE")
	requireHeader(t, out.Headers, "dlq-detail", "net.OpError: connection refused")
	requireHeader(t, out.Headers, "dlq-time", strconv.FormatInt(now, 10))
	requireHeader(t, out.Headers, "retry-count", "1")
	requireHeader(t, out.Headers, "original-offset", "17")
	requireHeader(t, out.Headers, "target-group", "billing")
	requireNoHeader(t, out.Headers, "dlq-pointer")
}

func TestDeadLetterOfOversizeRecordHasPositionInsteadOfValue(t *testing.T) {
	rec := record("orders", nil)
	rec.Key, rec.Value = []byte("k"), make([]byte, 2<<20)
	out := down("").Pointer(rec, "orders-dlq", delay.ReasonRecordTooLarge)
	require.Nil(t, out.Value)
	require.Equal(t, rec.Key, out.Key)
	requireHeader(t, out.Headers, "dlq-pointer", "orders/3/17")
	requireHeader(t, out.Headers, "dlq-reason", "RECORD_TOO_LARGE")
	requireHeader(t, out.Headers, "last-error-msg", "connection refused")
	requireHeader(t, out.Headers, "retry-count", "1")
}

// The scheduler would refuse these retry counts. Failure.Retry overwrites them, so that the record is still
// retried.
func TestRetryOverwritesMalformedRetryCountHeader(t *testing.T) {
	for name, tt := range map[string]struct {
		headers []delay.Header
		want    string
	}{
		"none":                      {nil, "1"},
		"text":                      {headers("retry-count", "many"), "1"},
		"negative":                  {headers("retry-count", "-7"), "1"},
		"huge":                      {headers("retry-count", "99999999999999999999999"), "2147483647"},
		"above int32":               {headers("retry-count", "2147483648"), "2147483647"},
		"the last that counts":      {headers("retry-count", "2147483646"), "2147483647"},
		"binary":                    {headers("retry-count", be32(4)), "5"},
		"binary, 8 bytes":           {headers("retry-count", be64(4)), "5"},
		"binary, negative":          {headers("retry-count", be32(-4)), "1"},
		"one byte":                  {headers("retry-count", "\x80"), "1"},
		"in quotes":                 {headers("retry-count", `"3"`), "4"},
		"empty":                     {headers("retry-count", ""), "1"},
		"repeated":                  {headers("retry-count", "9", "retry-count", "3", "retry-count", "4"), "5"},
		"the scheduler counted":     {headers("retry-count", "1", "retry-attempt", "6"), "7"},
		"only the scheduler did":    {headers("retry-count", "x", "retry-attempt", "6"), "7"},
		"the scheduler's is broken": {headers("retry-count", "2", "retry-attempt", "x"), "3"},
	} {
		t.Run(name, func(t *testing.T) {
			rec := record("orders", tt.headers)
			out := down("").Retry(rec, "orders-retry")
			require.Equal(t, tt.want, valueOf(out.Headers, "retry-count"))
			require.Equal(t, tt.want, strconv.Itoa(int(down("").Attempt(rec))))
			accept(t, retryRules(), &delay.Record{Topic: out.Topic, Timestamp: now, Headers: out.Headers})
		})
	}
}

func TestMalformedFirstFailureTimeHeaderIsResetToNow(t *testing.T) {
	for _, v := range []string{"x", "-1", "1790000000", "", "99999999999999999999"} {
		out := down("").Retry(record("orders", headers("first-failure-time", v)), "orders-retry")
		require.Equal(t, strconv.FormatInt(now, 10), valueOf(out.Headers, "first-failure-time"), v)
	}
}

func TestLongErrorMessageAndStackHeadersAreTruncated(t *testing.T) {
	f := down(strings.Repeat("é", 1<<19))
	f.Message, f.Class = strings.Repeat("界", 1<<18), strings.Repeat("c", 1<<20)
	out := f.Retry(record("orders", nil), "orders-retry")
	require.LessOrEqual(t, len(valueOf(out.Headers, "error-stack")), 8<<10)
	require.LessOrEqual(t, len(valueOf(out.Headers, "last-error-msg")), 1<<10)
	require.True(t, strings.HasSuffix(valueOf(out.Headers, "last-error-msg"), "界"), "no character is split")
	require.Less(t, size(out.Headers), 10<<10)
}

// An application that copies headers from input to output passes on another topic's failure headers. Trusting
// those headers would send the retry to the other topic, with its attempts already used up.
func TestRetryHeadersInheritedFromAnotherTopicAreReset(t *testing.T) {
	rec := record("orders", headers("a", "b", "original-topic", "carts", "original-partition", "0", "original-offset", "5", "retry-count", "4", "retry-attempt", "5", "retry-excused", "4"))
	out := down("").Retry(rec, "orders-retry")
	requireHeader(t, out.Headers, "a", "b")
	requireNoHeader(t, out.Headers, "retry-excused")
	requireHeader(t, out.Headers, "retry-count", "1")
	requireHeader(t, out.Headers, "original-topic", "orders")
	requireHeader(t, out.Headers, "original-offset", "17")
	requireNoHeader(t, out.Headers, "target-topic")
	require.Equal(t, "orders-billing-redelivery", accept(t, retryRules(), &delay.Record{Topic: out.Topic, Timestamp: now, Headers: out.Headers}).Target)
}

func TestRetryReturnsToItsTopicDespiteWrongOriginalTopicHeader(t *testing.T) {
	for name, hs := range map[string][]delay.Header{
		"nothing":      nil,
		"another":      headers("original-topic", "carts", "original-offset", "5"),
		"only a place": headers("original-offset", "5"),
		"no name":      headers("original-topic", "no name!"),
		"the right":    headers("original-topic", "orders", "original-partition", "1", "original-offset", "5"),
		"repeated":     headers("original-topic", "orders", "original-topic", "carts"),
	} {
		t.Run(name, func(t *testing.T) {
			out := down("").Retry(record("orders-billing-redelivery", hs), "orders-retry")
			q := accept(t, retryRules(), &delay.Record{Topic: out.Topic, Timestamp: now, Headers: out.Headers})
			require.Equal(t, "orders-billing-redelivery", q.Target)
		})
	}
}

// Regression test F-11: another framework appended the same headers on every retry, until the record
// was too large to publish.
func TestF11_RepeatedRetriesDoNotAccumulateHeaders(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rec := &delay.Record{Topic: "orders", Offset: rapid.Int64Range(0, 1<<50).Draw(t, "offset"), Timestamp: base, Headers: drawHeaders(t)}
		f := down(strings.Repeat("s", rapid.IntRange(0, 1<<20).Draw(t, "stack")))
		var second int
		for n := 1; n <= 50; n++ {
			f.At = now + int64(n)
			out := f.Retry(rec, "orders-retry")
			for name, count := range ours(out.Headers) {
				if count != 1 {
					t.Fatalf("%s stands there %d times after failure %d", name, count, n)
				}
			}
			if got := valueOf(out.Headers, "retry-count"); n > 1 && got != strconv.Itoa(min(int(f.Attempt(rec)), 1<<31-1)) {
				t.Fatalf("failure %d counts as %s", n, got)
			}
			if n == 2 {
				second = size(out.Headers)
			}
			// Allow for the retry count gaining digits.
			if n > 2 && size(out.Headers) > second+len("2147483647") {
				t.Fatalf("%d bytes after failure %d, %d after the second", size(out.Headers), n, second)
			}
			back := *rec
			back.Topic, back.Headers = "orders-billing-redelivery", out.Headers
			rec = forwarded(t, &back)
		}
	})
}

// forwarded returns a retry as the scheduler would deliver it.
func forwarded(t *rapid.T, rec *delay.Record) *delay.Record {
	from := *rec
	from.Topic = "orders-retry"
	r := retryRules()
	q, ref := delay.NewParser(from.Topic, r).Parse(&from)
	if ref != nil {
		t.Fatalf("refused: %v", ref)
	}
	out := delay.Pack(&from, &q, nil).Forward(r, delay.Origin{Topic: from.Topic, Partition: from.Partition, Offset: from.Offset, Due: now}, q.Target, nil)
	return &delay.Record{Topic: out.Topic, Offset: rec.Offset, Timestamp: base, Key: out.Key, Value: out.Value, Headers: out.Headers}
}

// drawHeaders generates user headers and scheduler headers with arbitrary values, some repeated.
func drawHeaders(t *rapid.T) []delay.Header {
	names := []string{"mine", "retry-count", "retry-attempt", "original-topic", "original-offset", "first-failure-time", "error-stack", "previous-topic", "target-group", "target-topic", "delay-ms"}
	var hs []delay.Header
	for range rapid.IntRange(0, 8).Draw(t, "headers") {
		hs = append(hs, delay.Header{Key: []byte(rapid.SampledFrom(names).Draw(t, "name")), Value: rapid.SliceOfN(rapid.Byte(), 0, 12).Draw(t, "value")})
	}
	return hs
}

// ours counts the scheduler's own failure headers by name.
func ours(hs []delay.Header) map[string]int {
	n := map[string]int{}
	for _, h := range hs {
		switch string(h.Key) {
		case "mine", "delay-id", "delay-due":
		default:
			n[string(h.Key)]++
		}
	}
	return n
}

func valueOf(hs []delay.Header, name string) string {
	v := ""
	for _, h := range hs {
		if bytes.Equal(h.Key, []byte(name)) {
			v = string(h.Value)
		}
	}
	return v
}

func size(hs []delay.Header) int {
	n := 0
	for _, h := range hs {
		n += len(h.Key) + len(h.Value)
	}
	return n
}
