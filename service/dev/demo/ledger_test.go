package demo

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestDemoShowsLatestRetryStateOfEachPayment(t *testing.T) {
	now := time.Now()
	b := newLedger(7, now)
	for _, s := range []observation{
		{number: 1, stage: returnedFrom(0)},
		{number: 2, stage: waitingFor(1)},
		{number: 3, stage: waitingFor(2)},
		{number: 3, stage: returnedFrom(1)}, // observed out of order
		{number: 4, stage: returnedFrom(2)},
		{number: 5, stage: returnedFrom(0)},
		{number: 5, dead: &DeadLetter{}},
		{number: 6, stage: waitingFor(1)},
		{number: 99, stage: returnedFrom(0)}, // not written by the demo
	} {
		b.seen(s, now)
	}
	b.setCharged(map[int]int{6: 1}, 0, now)

	require.Equal(t, " .12.x+", b.row())
	require.Equal(t, 2, b.waiting())
	require.False(t, b.settled())
	require.Equal(t, 5, b.result().Lost)
}

func TestDemoPassesOnlyIfPaymentIsChargedAndDeadLettersReplayedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		charged       map[int]int
		dead, replays int
		kept          bool
	}{
		"charged":                       {map[int]int{0: 2}, 0, 0, true},
		"charged after a replay":        {map[int]int{0: 0}, 1, 1, true},
		"charged after the second one":  {map[int]int{0: 0}, 2, 2, true},
		"neither charged nor given up":  {nil, 0, 0, false},
		"given up":                      {nil, 1, 0, false},
		"dead again":                    {nil, 2, 1, false},
		"charged, and a letter is left": {map[int]int{0: 0}, 1, 0, false},
		"replayed twice":                {map[int]int{0: 0}, 1, 2, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := newLedger(1, time.Now())
			b.setCharged(c.charged, 0, time.Now())
			for range c.dead {
				b.seen(observation{dead: &DeadLetter{}}, time.Now())
			}
			for range c.replays {
				b.seen(observation{replay: true}, time.Now())
			}
			require.Equal(t, c.kept, b.result().Kept(), "%+v", b.result())
		})
	}
}

func TestDemoDerivesPaymentsRetryStepFromTopicAndHeaders(t *testing.T) {
	rec := func(topic, header, value string) *delay.Record {
		return &delay.Record{Topic: topic, Key: []byte("payment-03"), Headers: []delay.Header{{Key: []byte(header), Value: []byte(value)}}}
	}
	for _, c := range []struct {
		rec  *delay.Record
		want stage
	}{
		{rec(paymentsTopic, "", ""), returnedFrom(0)},
		{rec(retriesTopic, "retry-count", "2"), waitingFor(2)},
		{rec(returnsTopic, "retry-attempt", "2"), returnedFrom(2)},
	} {
		s, err := observationOf(c.rec)
		require.NoError(t, err)
		require.Equal(t, 2, s.number)
		require.Equal(t, c.want, s.stage)
	}
	s, err := observationOf(rec(unpaidTopic, "dlq-reason", "NON_RETRYABLE"))
	require.NoError(t, err)
	require.Equal(t, &DeadLetter{Payment: "payment-03", Reason: "NON_RETRYABLE"}, s.dead)
	_, err = observationOf(&delay.Record{Topic: paymentsTopic, Key: []byte("order-1")})
	require.Error(t, err)
}
