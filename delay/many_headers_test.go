package delay_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func withEmptyHeaders(n int) delay.Message {
	return delay.Pack(record("orders-delay", append(make([]delay.Header, n), headers("trace-id", "7")...)), nil, nil)
}

func TestAllocationsDoNotGrowWithHeaderCount(t *testing.T) {
	rules := delayRules()
	for name, build := range map[string]func(delay.Message){
		"forward":     func(m delay.Message) { sink = m.Forward(rules, origin, "orders", &delay.Space{}) },
		"dead letter": func(m delay.Message) { sink = m.DeadLetter(rules, origin, "dlq", delay.Refusal{}, base, nil) },
		"unpack":      func(m delay.Message) { sink.Headers = m.Record().Headers },
	} {
		t.Run(name, func(t *testing.T) {
			allocations := func(n int) float64 {
				m := withEmptyHeaders(n)
				require.Equal(t, n+1, m.HeaderCount())
				return testing.AllocsPerRun(10, func() { build(m) })
			}
			require.InDelta(t, allocations(100), allocations(10_000), 1)
			require.Greater(t, len(sink.Headers), 10_000)
		})
	}
}

// A pointer that is too large as well could never be dead-lettered.
func TestPointerOmitsEmptyHeaders(t *testing.T) {
	out := withEmptyHeaders(10_000).Pointer(origin, "dlq", delay.Refusal{}, base)

	require.Less(t, len(out.Headers), delay.AddedHeaders)
	require.Equal(t, "7", string(delay.Find(out.Headers, "trace-id")))
}
