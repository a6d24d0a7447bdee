package delay_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

const deadline = base + 4000

// forwardedAs returns a source record as its consumer reads it.
func forwardedAs(t *testing.T, r *delay.Rules, rec *delay.Record) *delay.Record {
	t.Helper()
	q := accept(t, r, rec)
	return readBack(delay.Pack(rec, &q, nil).Forward(r, delay.Origin{Topic: rec.Topic, Due: q.Due}, q.Target, nil))
}

func readBack(out delay.Outgoing) *delay.Record {
	return &delay.Record{Topic: out.Topic, Timestamp: base, Key: out.Key, Value: out.Value, Headers: out.Headers}
}

func deliveredCode(t *testing.T) *delay.Record {
	t.Helper()
	rec := record("orders-delay", headers("target-topic", "orders", "delay-ms", "0", "delay-expires-at", strconv.FormatInt(deadline, 10)))
	rec.Key, rec.Value = []byte("alice"), []byte("123456")
	return forwardedAs(t, delayRules(), rec)
}

// copiedTo returns rec with all its headers and some more, in another topic.
func copiedTo(topic string, rec *delay.Record, more ...string) *delay.Record {
	c := *rec
	c.Topic, c.Headers = topic, slices.Concat(rec.Headers, headers(more...))
	return &c
}

func TestRetryKeepsDeadlineOfFailedRecord(t *testing.T) {
	for name, more := range map[string][]string{
		"count only":      {"retry-count", "1"},
		"origin":          {"original-topic", "orders"},
		"group":           {"original-topic", "orders", "target-group", "billing"},
		"redelivery":      {"target-topic", "orders-billing-redelivery"},
		"another target":  {"target-topic", "slow-orders", "original-topic", "orders"},
		"spring":          {"kafka_dlt-original-topic", "orders"},
		"connect":         {"__connect.errors.topic", "orders"},
		"smallrye":        {"dead-letter-topic", "orders"},
		"later expiry":    {"retry-count", "1", "delay-expires-at", strconv.FormatInt(deadline+1, 10)},
		"quoted deadline": {"retry-count", "1", "delay-deadline", `"` + strconv.FormatInt(deadline, 10) + `"`},
	} {
		rec := deliveredCode(t)
		for _, topic := range []string{"orders-retry", "orders.retry.30s", "orders.retry.5m"} {
			retry := copiedTo(topic, rec, more...)
			q := accept(t, retryRules(), retry)
			require.Equal(t, deadline, q.Expires, name)
			require.True(t, q.ExpiresFromDelivery, name)

			rec = forwardedAs(t, retryRules(), retry)

			at, ok := delay.DeadlineOf(rec)
			require.True(t, ok, name)
			require.Equal(t, deadline, at.UnixMilli(), name)
			requireHeader(t, rec.Headers, "delay-deadline", strconv.FormatInt(deadline, 10))
			requireNoHeader(t, rec.Headers, "delay-expires-at")
		}
	}
}

func TestGoConsumerRetriesKeepDeadline(t *testing.T) {
	rec, failure := deliveredCode(t), delay.Failure{Topic: "orders", Group: "billing", At: base}
	for range 3 {
		retry := readBack(failure.Retry(rec, "orders-retry"))
		require.Equal(t, deadline, accept(t, retryRules(), retry).Expires)
		rec = forwardedAs(t, retryRules(), retry)
		require.Equal(t, "orders-billing-redelivery", rec.Topic)
	}
}

func TestRetryKeepsDeadlineIfValueIsReserialised(t *testing.T) {
	retry := copiedTo("orders-retry", deliveredCode(t), "kafka_dlt-original-topic", "orders")
	retry.Value = []byte(`"123456"`)
	require.Equal(t, deadline, accept(t, retryRules(), retry).Expires)
}

func TestKeylessRetryLosesDeadlineIfValueChanges(t *testing.T) {
	code := record("orders-delay", headers("target-topic", "orders", "delay-ms", "0", "delay-expires-at", strconv.FormatInt(deadline, 10)))
	code.Key, code.Value = nil, []byte("123456")
	retry := copiedTo("orders-retry", forwardedAs(t, delayRules(), code), "kafka_dlt-original-topic", "orders")
	require.Equal(t, deadline, accept(t, retryRules(), retry).Expires)
	retry.Value = []byte("welcome")
	require.Zero(t, accept(t, retryRules(), retry).Expires)
}

func TestEarlierExpiresAtOverridesRetryDeadline(t *testing.T) {
	q := accept(t, retryRules(), copiedTo("orders-retry", deliveredCode(t), "retry-count", "1", "delay-expires-at", strconv.FormatInt(deadline-1, 10)))
	require.Equal(t, deadline-1, q.Expires)
	require.False(t, q.ExpiresFromDelivery)
}

func TestDeadlineCopiedFromOtherRecordIsIgnored(t *testing.T) {
	code := deliveredCode(t)
	retried := forwardedAs(t, retryRules(), copiedTo("orders-retry", code, "original-topic", "orders", "previous-topic", "orders"))
	other := *code
	other.Key, other.Value = []byte("bob"), []byte("welcome")
	receipt := *retried
	receipt.Value = []byte("receipt")
	next := *code
	next.Value = []byte("password changed")
	for name, rec := range map[string]*delay.Record{
		"same key":         copiedTo("orders-retry", &next, "original-topic", "orders"),
		"delay topic":      copiedTo("orders-delay", code, "target-topic", "orders", "delay-ms", "5"),
		"its own retry":    copiedTo("invoices-retry", code, "retry-count", "1"),
		"shared topic":     copiedTo("all-retry", code, "kafka_dlt-original-topic", "invoices"),
		"similar name":     copiedTo("all-retry", code, "original-topic", "orders-eu", "target-group", "billing"),
		"same topic":       copiedTo("orders-retry", &other, "original-topic", "orders"),
		"inherited origin": copiedTo("invoices-retry", &receipt, "target-topic", "invoices"),
		"failed elsewhere": copiedTo("invoices-retry", retried, "target-topic", "invoices", "previous-topic", "invoices"),
		"conflict":         copiedTo("invoices-retry", retried, "kafka_dlt-original-topic", "invoices"),
		"unreadable time":  copiedTo("orders-retry", code, "retry-count", "1", "delay-deadline", "soon"),
		"unreadable owner": copiedTo("orders-retry", code, "retry-count", "1", "delay-deadline-for", "orders/zzzzzzzz"),
	} {
		rules := retryRules()
		if rec.Topic == "orders-delay" {
			rules = delayRules()
		}
		require.Zero(t, accept(t, rules, rec).Expires, name)
		requireNoHeader(t, forwardedAs(t, rules, rec).Headers, "delay-deadline", "delay-deadline-for")
	}
	for _, rec := range []*delay.Record{copiedTo("invoices", code), &other, &next} {
		_, ok := delay.DeadlineOf(rec)
		require.False(t, ok)
	}
}

func TestReplayRemovesExpiryDeadlineHeaders(t *testing.T) {
	out, err := delay.Replay{To: "orders-retry", Retry: true}.Make(copiedTo("orders-dlq", deliveredCode(t), "original-topic", "orders"))
	require.NoError(t, err)
	requireNoHeader(t, out.Headers, "delay-deadline", "delay-deadline-for")
}

// Commits identify a record by its due time, target and refusal, so no deadline header may change those.
func FuzzDeadline(f *testing.F) {
	f.Add("1790000004000", "orders/00000000", "billing", "orders-billing-redelivery")
	f.Add("2026-12-24T09:00:00Z", `"orders/00000000"`, "", "orders")
	f.Add(be64(base), "/", "-", "-redelivery")
	f.Add("", "orders/0", "orders", "orders-redelivery")
	f.Fuzz(func(t *testing.T, at, owner, group, target string) {
		plain := record("orders-retry", headers("target-topic", target, "target-group", group))
		p := delay.NewParser(plain.Topic, retryRules())
		want, wantRef := p.Parse(plain)
		findings := p.Last()

		got, ref := p.Parse(copiedTo(plain.Topic, plain, "delay-deadline", at, "delay-deadline-for", owner))

		require.Equal(t, got.Expires > 0, got.ExpiresFromDelivery)
		got.Expires, got.ExpiresFromDelivery = 0, false
		require.Equal(t, want, got)
		require.Equal(t, wantRef, ref)
		require.Equal(t, findings, p.Last())
	})
}
