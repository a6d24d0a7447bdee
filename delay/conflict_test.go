package delay_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// fieldsOf makes headers of "name=value name=value".
func fieldsOf(text string) []delay.Header {
	return headers(strings.Fields(strings.ReplaceAll(text, "=", " "))...)
}

func TestF52HeadersNamingTwoOriginalTopicsAreFlaggedAsConflict(t *testing.T) {
	for _, c := range []struct {
		business, headers string
		conflict          bool
	}{
		{"invoices", "original-topic=orders kafka_dlt-original-topic=invoices", true},
		{"shared", "original-topic=orders __connect.errors.topic=invoices", true},
		{"shared", "dead-letter-topic=invoices original-topic=orders", true},
		{"invoices", "x-original-topic=orders x-original-topic=invoices", true},
		{"invoices", "kafka_dlt-original-topic=orders kafka_dlt-original-topic=invoices", true},
		{"shared", "original-topic=orders kafka_original-topic=invoices kafka_original-topic=invoices-retry-0", true},
		{"invoices", "original-topic=orders previous-topic=invoices-billing-redelivery", true},
		{"orders-invoices", "original-topic=orders previous-topic=orders-invoices", true},
		{"invoices", "previous-topic=invoices original-topic=orders", true},
		{"orders", "original-topic=orders __streams.errors.topic=invoices", true},

		{"shared", "original-topic=orders", false},
		{"shared", "original-topic=orders previous-topic=shared-retry", false},
		{"shared", "original-topic=orders kafka_dlt-original-topic=orders-billing-redelivery", false},
		{"shared", "original-topic=orders kafka_dlt-original-topic=A.orders", false},
		{"shared", "kafka_dlt-original-topic=carts original-topic=orders", false},
		{"shared", "original-topic=orders x-original-topic=orders-failed", false},
		{"orders", "original-topic=orders kafka_dlt-original-topic=carts", false},
	} {
		t.Run(c.business+" "+c.headers, func(t *testing.T) {
			rules := retryRules()
			rec := record(c.business+"-retry", fieldsOf(c.headers+" original-offset=7 delay-ms=5000"))
			q := accept(t, rules, rec)
			// Conflicting headers must not change the target or due time, because stored commits
			// identify delivered records by those two values.
			require.Equal(t, "orders", q.Target)
			require.Equal(t, base+5000, q.Due)
			m := delay.Pack(rec, &q, nil)
			require.Equal(t, c.conflict, m.Refused())
			require.Equal(t, c.conflict, delay.ReadLetter(record(c.business+"-dlq", rec.Headers)).Route.Doubt != "")

			for _, rules.Dialect = range []delay.Dialect{delay.NoDialect, delay.SpringKafka, delay.KafkaConnect, delay.SmallRye} {
				dead := m.DeadLetter(rules, delay.Origin{Topic: rec.Topic}, "all-dlq", delay.Refusal{Reason: delay.ReasonMaxRetryExceeded}, base, nil)
				require.Equal(t, c.conflict, delay.ReadLetter(record(dead.Topic, dead.Headers)).Route.Doubt != "", "dialect %d", rules.Dialect)
			}

			rec.Headers = append(rec.Headers, headers("target-topic", "invoices")...)
			require.Nil(t, accept(t, rules, rec).Conflict)
		})
	}
}

func TestOneDialectNamingTwoTopicsIsConflict(t *testing.T) {
	const streams = "__streams.errors."
	for _, c := range []struct {
		older, newer      string
		inStreams, others bool
	}{
		{"orders", "invoices", true, true},
		{"orders", "app-billed-repartition", true, true},
		{"orders", "flight-delay-billed-repartition", true, false},
		{"orders", "orders-enriched", true, false},
		{"orders", "orders", false, false},
		{"flight-delay-billed-repartition", "flight-delay-billed-repartition", false, false},
		{"orders", "shared-retry-0", false, false},
		{"orders", "orders-billing-redelivery", false, false},
		{"orders-billing-redelivery", "orders", false, false},
		{"orders", "A.orders", false, false},
		{"A.orders", "orders", false, false},
	} {
		for _, prefix := range []string{streams, "__connect.errors.", "x-original-", "kafka_dlt-original-", "original.", "dead-letter-"} {
			hs := headers(prefix+"topic", c.older, prefix+"topic", c.newer, prefix+"offset", "7", "delay-ms", "5000")
			conflict := c.others
			switch prefix {
			case streams:
				conflict = c.inStreams
			case "dead-letter-": // SmallRye prepends.
				slices.Reverse(hs)
			}
			sources := []string{"shared-retry", "failures"}
			if c.older == "orders" {
				sources = append(sources, "orders-retry")
			}
			for _, source := range sources {
				rec := record(source, hs)
				q := accept(t, retryRules(), rec)
				require.Equal(t, c.older, q.Target)
				require.Equal(t, base+5000, q.Due)
				require.Equal(t, conflict, q.Conflict != nil, "%s in %s: %+v", prefix, source, c)
				if !conflict {
					continue
				}
				dead := delay.Pack(rec, &q, nil).DeadLetter(retryRules(), delay.Origin{Topic: source}, "all-dlq", refused, base, nil)
				require.NotEmpty(t, delay.ReadLetter(record(dead.Topic, dead.Headers)).Route.Doubt, "%s in %s: %+v", prefix, source, c)
			}
		}
	}
}

func TestDeadLetterHeadersTellWhichTopicToReplayTo(t *testing.T) {
	for _, c := range []struct {
		source, headers string
		reason          delay.Reason
		target          string
		doubt           bool
	}{
		{"orders-retry", "original-topic=orders target-topic=billing", delay.ReasonMaxRetryExceeded, "billing", false},
		{"orders-retry", "original-topic=orders target-topic=billing", delay.ReasonUnknownTopic, "billing", false},
		{"orders-retry", "target-topic=billing", delay.ReasonMaxRetryExceeded, "billing", false},
		{"orders-retry", "original-topic=orders target-group=g target-topic=orders", delay.ReasonMaxRetryExceeded, "orders", false},
		{"orders-retry", "original-topic=orders target-topic=orders", delay.ReasonMaxRetryExceeded, "", false},
		{"orders-retry", "original-topic=orders target-topic=denied", delay.ReasonTargetRefused, "denied", true},
		{"orders-retry", "original-topic=orders target-topic=__offsets", delay.ReasonMaxRetryExceeded, "__offsets", true},
		{"orders-delay", "target-topic=orders", delay.ReasonUnknownTopic, "", false},
		{"timers", "target-topic=orders", delay.ReasonDelayOutOfRange, "", false},
		{"invoices-delay", "original-topic=orders target-topic=invoices", delay.ReasonUnknownTopic, "invoices", false},
		{"invoices-delay", "original-topic=orders target-topic=invoices", delay.ReasonDelayOutOfRange, "invoices", true},
	} {
		m := delay.Pack(record(c.source, fieldsOf(c.headers)), nil, nil)
		dead := m.DeadLetter(retryRules(), delay.Origin{Topic: c.source}, "all-dlq", delay.Refusal{Reason: c.reason}, base, nil)
		route := delay.ReadLetter(record(dead.Topic, dead.Headers)).Route
		require.Equal(t, c.target, route.Target, "%+v", c)
		require.Equal(t, c.doubt, route.Doubt != "", "%+v", c)
	}
	leftover := record("invoices-dlq", fieldsOf("target-topic=orders kafka_dlt-original-topic=invoices"))
	require.Zero(t, delay.ReadLetter(leftover).Route)

	f := delay.Failure{Topic: "invoices", Group: "g", At: base}
	dead := f.DeadLetter(record("invoices-g-redelivery", fieldsOf("original-topic=orders")), "invoices-dlq", delay.ReasonNonRetryable)
	require.Equal(t, delay.Route{Target: "invoices-g-redelivery"}, delay.ReadLetter(record(dead.Topic, dead.Headers)).Route)
}

func FuzzRoute(f *testing.F) {
	f.Add("invoices-dlq", "orders", "invoices", "")
	f.Add("dlq", "-retry", "-redelivery", "\x1b")
	f.Fuzz(func(t *testing.T, topic, origin, failed, target string) {
		hs := headers("original-topic", origin, "x-original-topic", failed, "target-topic", target, "dlq-reason", "MAX_RETRY_EXCEEDED")
		switch route := delay.ReadLetter(record(topic, hs)).Route; {
		case route.Doubt != "":
			requireOneLine(t, route.Doubt)
			require.True(t, origin != failed || target != "")
		case route.Target != "":
			require.Equal(t, target, route.Target)
			require.True(t, delay.ValidTopic(target))
		}
	})
}
