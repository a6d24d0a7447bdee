package delay_test

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestDeadlineIsEarlierOfExpiryAndMaxLateness(t *testing.T) {
	const noExpiry = int64(math.MaxInt64)
	for name, c := range map[string]struct {
		lateness           time.Duration
		due, expires, want int64
	}{
		"neither":             {0, base, 0, noExpiry},
		"header":              {0, base, base + 5, base + 5},
		"header before due":   {time.Second, base, base - 5, base - 5},
		"max_lateness":        {time.Second, base, 0, base + 1000},
		"max_lateness sooner": {time.Second, base, base + 1001, base + 1000},
		"rounded up":          {time.Nanosecond, base, 0, base + 1},
		"overflow":            {time.Second, noExpiry - 1, 0, noExpiry},
	} {
		require.Equal(t, c.want, (&delay.Rules{MaxLateness: c.lateness}).Deadline(c.due, c.expires), name)
	}
}

func TestExpiresAtAcceptsOnlyValidTimes(t *testing.T) {
	for _, v := range []string{"1790000005000", be64(base + 5000)} {
		require.Equal(t, base+5000, accept(t, delayRules(), keyed("delay-expires-at", v)).Expires)
	}
	for v, want := range map[string]delay.Reason{
		"": delay.ReasonMalformedHeader, "0": delay.ReasonMalformedHeader, "1790000005": delay.ReasonMalformedHeader,
		"-1790000005000": delay.ReasonMalformedHeader, "5m": delay.ReasonMalformedHeader, "9223372036854775808": delay.ReasonDelayOutOfRange,
	} {
		ref := refuse(t, delayRules(), keyed("delay-expires-at", v))
		require.Equal(t, want, ref.Reason, v)
		require.Contains(t, ref.Detail, "delay-expires-at", v)
	}
}

func TestExpiredDeadLetterNamesItsDeadline(t *testing.T) {
	for lateness, want := range map[time.Duration]string{
		0:           "not sent before delay-expires-at 2026-09-21T14:13:25.000Z",
		time.Hour:   "not sent before delay-expires-at 2026-09-21T14:13:25.000Z",
		time.Second: "not sent within max_lateness 1s of its due time 2026-09-21T14:13:21.000Z",
	} {
		rules, rec := retryRules(), keyed("delay-name", "n", "delay-expires-at", "1790000005000", "retry-count", "2")
		rules.MaxLateness = lateness
		q := accept(t, rules, rec)
		m := delay.Pack(rec, &q, nil)

		expired := m.Expired(rules, q.Due)

		require.Equal(t, &delay.Refusal{Reason: delay.ReasonExpired, Detail: want}, expired.Refusal())
		require.Equal(t, delay.Pack(rec, &q, expired.Refusal()), expired)
		require.Nil(t, expired.Value())
		require.False(t, m.Refused())
	}
	require.Zero(t, delay.Message(nil).Expires())
}
