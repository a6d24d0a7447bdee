package delay_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func autoRules() *delay.Rules {
	r := delayRules()
	r.Integers = delay.AutoOrder
	return r
}

func delayedBy(v string, more ...string) *delay.Record {
	return record("a-delay", headers(append([]string{"target-topic", "a", "delay-ms", v}, more...)...))
}

func TestAutoOrderRefusesDelayWithTwoReadings(t *testing.T) {
	for _, v := range []string{le32(86_400_000), le32(60_000), le32(1), be32(100)} {
		ref := refuse(t, autoRules(), delayedBy(v))
		require.Equal(t, delay.ReasonMalformedHeader, ref.Reason)
		require.Contains(t, ref.Detail, "set sources[].integers")
		require.True(t, ref.FromRules)
		accept(t, delayRules(), delayedBy(v))
	}
	require.Contains(t, refuse(t, autoRules(), delayedBy(le32(86_400_000))).Detail, "6039045 as big-endian and 86400000 as little-endian")
}

func TestAutoOrderAcceptsDelayWithOneReading(t *testing.T) {
	for v, ms := range map[string]int64{
		be32(60_000): 60_000, be32(86_400_000): 86_400_000, // Only these readings are whole seconds.
		be32(1500): 1500,                            // The other one is negative.
		be32(0):    0, be32(0x00010100): 0x00010100, // Both are equal.
		be64(100): 100, "1000": 1000, "100\n": 100,
	} {
		require.Equal(t, base+ms, accept(t, autoRules(), delayedBy(v)).Due, "%q", v)
	}
	require.Equal(t, base+5, accept(t, autoRules(), delayedBy(le32(60_000), "deliver-at", be64(base+5))).Due, "the delay is not used")
}

func TestAmbiguousDelayIsRefusedByItsFirstOffset(t *testing.T) {
	rec := delayedBy(le32(86_400_000))
	out := delay.CopyOf(rec, [16]byte{1})
	copied := &delay.Record{Topic: rec.Topic, Partition: rec.Partition, Offset: 900, Timestamp: base + 1, Headers: out.Headers}
	for from, refused := range map[int64]bool{0: true, rec.Offset: true, rec.Offset + 1: false} {
		p := delay.NewParser(rec.Topic, autoRules())
		p.StrictFrom(from)
		for _, parser := range []*delay.Parser{p, p.Lenient()} {
			for _, r := range []*delay.Record{rec, copied} {
				_, ref := parser.Parse(r)
				require.Equal(t, refused, ref != nil, "offset %d, strict from %d", r.Offset, from)
			}
		}
	}
	rec.Offset = -1
	_ = refuse(t, autoRules(), rec)
}
