package delay_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/delay/internal/dialect"
)

func namesThatWeRead() []string {
	names := []string{
		"target-topic", "delay-ms", "deliver-at", "next-retry-time", "origin-time", "delay-hops", "retry-excused",
		"delay-name", "delay-cancel", "delay-expires-at", "delay-control", "delay-carry",
	}
	for _, spec := range dialect.Specs {
		names = append(names, spec.Name)
	}
	return names
}

func withoutNulls(all []delay.Header) []delay.Header {
	return slices.DeleteFunc(append([]delay.Header{}, all...), func(h delay.Header) bool { return h.Value == nil })
}

// readings returns everything that the scheduler, the Go consumer and the DLQ tools derive from a record.
func readings(rec *delay.Record) []any {
	all := []any{delay.EffectOf(rec), delay.ReadLetter(rec), delay.ErrorClass(rec.Headers), delay.RetryIdentity(rec)}
	var envelope delay.Envelope
	envelope.Take(rec)
	failure := delay.Failure{Topic: "orders", Class: "Boom", At: base}
	replay, err := delay.Replay{To: "orders", At: base}.Make(rec)
	all = append(all, envelope.Letter(), failure.Attempt(rec), withoutNulls(failure.Retry(rec, "orders-retry").Headers), withoutNulls(replay.Headers), err,
		withoutNulls(delay.SpringKafka.Annotate(slices.Clone(rec.Headers))), delay.OriginalPartition.Place("orders", rec.Headers))
	for _, rules := range []*delay.Rules{delayRules(), retryRules()} {
		rules.Dialect = delay.SpringKafka
		q, ref := delay.NewParser(rec.Topic, rules).Parse(rec)
		m, from := delay.Pack(rec, &q, ref), delay.Origin{Topic: rec.Topic}
		all = append(all, q, ref, rules.MeantForUs(rec.Headers), withoutNulls(m.Forward(rules, from, "orders", nil).Headers),
			withoutNulls(m.DeadLetter(rules, from, "orders-dlq", delay.Refusal{Reason: delay.ReasonExpired}, base, nil).Headers))
	}
	return all
}

func TestNullHeaderCountsAsMissing(t *testing.T) {
	now := strconv.FormatInt(base, 10)
	for _, plain := range [][]delay.Header{
		nil,
		headers("target-topic", "orders", "delay-ms", "5", "delay-name", "n", "delay-expires-at", now),
		headers("delay-cancel", "n"),
		headers("retry-count", "3", "retry-attempt", "2", "retry-excused", "1", "original-topic", "orders", "original-partition", "1",
			"original-offset", "7", "target-group", "g", "last-error-class", "E", "first-failure-time", now, "dlq-reason", "X"),
		headers("kafka_dlt-original-topic", "orders", "kafka_dlt-original-offset", be64(7), "kafka_dlt-exception-fqcn", "E"),
	} {
		rec := record("orders-retry", plain)
		rec.Key, rec.Value = []byte("k"), []byte("v")
		want := readings(rec)
		for _, name := range namesThatWeRead() {
			null := []delay.Header{{Key: []byte(name)}}
			require.True(t, delay.HasNull(null), name)
			rec.Headers = slices.Concat(null, plain, null)
			require.Equal(t, want, readings(rec), name)
		}
	}
}

func TestUsersOwnHeaderWithNullValueIsForwarded(t *testing.T) {
	own := []delay.Header{{Key: []byte("trace")}, {Key: []byte("empty"), Value: []byte{}}}
	require.False(t, delay.HasNull(own))
	rec := record("orders-delay", slices.Concat(headers("target-topic", "orders", "delay-ms", "5"), own, []delay.Header{{Key: []byte("delay-name")}}))
	q := accept(t, delayRules(), rec)
	out := delay.Pack(rec, &q, nil).Forward(delayRules(), delay.Origin{Topic: rec.Topic}, q.Target, nil)
	require.Equal(t, own, out.Headers[:len(out.Headers)-2])
}

func TestNullCancelHeaderIsRefusedOnlyBelowUpgradeOffset(t *testing.T) {
	rec := record("orders-delay", append(headers("target-topic", "orders", "delay-ms", "5", "delay-name", "n"), delay.Header{Key: []byte("delay-cancel")}))
	rec.Key = []byte("k")
	out := delay.CopyOf(rec, [16]byte{1})
	carried := *rec
	carried.Offset, carried.Headers = rec.Offset+100, out.Headers
	p := delay.NewParser(rec.Topic, delayRules())
	for below, absent := range map[int64]bool{rec.Offset: true, rec.Offset + 1: false} {
		p.KeepNullsBelow(below)
		for _, r := range []*delay.Record{rec, &carried} {
			_, ref := p.Parse(r)
			require.Equal(t, absent, ref == nil)
			require.Equal(t, absent, p.EffectOf(r).Kind == delay.Replaces)
		}
	}
}

// refuseKeepingNulls returns the refusal of a record below the offset of KeepNullsBelow.
func refuseKeepingNulls(t *testing.T, rec *delay.Record) *delay.Refusal {
	t.Helper()
	p := delay.NewParser(rec.Topic, delayRules())
	p.KeepNullsBelow(rec.Offset + 1)
	_, ref := p.Parse(rec)
	require.NotNil(t, ref)
	return ref
}
