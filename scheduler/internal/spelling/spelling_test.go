package spelling

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var examples = map[string]string{
	"delay-name":       "delay_name Delay-Name DELAY_NAME delayName delay.name x-delay-name X_DELAY_NAME delay-nmae dealy-name delay-names",
	"delay-cancel":     "delay_cancel delay-cancle delay-cancelled delay-cansel",
	"delay-expires-at": "delay-expire-at delay_expires_at delayExpiresAt delay-expires delay-expiry delay-exipres-at",
	"": "delay-name delay-cancel delay-expires-at delay-ms deliver-at delay-carry delay-change delay-control delay-deadline delay-due " +
		"delay-hops delay-id delay-reason dlq-name dlq-cancel dlq-expires-at delay-time delay-namespace relay-name display-name expires-at x d-------",
}

func TestMeantFindsOnlyMisspellings(t *testing.T) {
	for want, keys := range examples {
		for key := range strings.FieldsSeq(keys) {
			name := []byte(key)
			require.Equal(t, want, Meant(name), key)
			require.Zero(t, testing.AllocsPerRun(10, func() { Meant(name) }), key)
		}
	}
}

func FuzzMeant(f *testing.F) {
	for _, keys := range examples {
		f.Add([]byte(strings.Fields(keys)[0]))
	}
	f.Fuzz(func(t *testing.T, key []byte) {
		if meant := Meant(key); meant != "" {
			require.True(t, Suspect(key))
			require.NotContains(t, examples, string(key))
		}
	})
}

func BenchmarkOrdinaryRecord(b *testing.B) {
	keys := [][]byte{[]byte("target-topic"), []byte("delay-ms"), []byte("traceparent"), []byte("x-request-id"), []byte("delay-name")}
	for b.Loop() {
		for _, key := range keys {
			if Suspect(key) && Meant(key) != "" {
				b.Fatal(string(key))
			}
		}
	}
}
