package delay_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func itoa(n int64) string { return strconv.FormatInt(n, 10) }

func TestMalformedHeaderErrorNamesTheDefect(t *testing.T) {
	const neither = "is neither decimal digits nor a big-endian integer of 4 or 8 bytes"
	for _, tt := range []struct{ name, value, detail string }{
		{"delay-ms", "", "delay-ms \"\" is no integer"},
		{"delay-ms", `""`, `delay-ms """" is not decimal digits`},
		{"delay-ms", `"`, `delay-ms """ is not decimal digits`},
		{"delay-ms", `"5000`, `is not decimal digits`},
		{"delay-ms", `5000"`, `is not decimal digits`},
		{"delay-ms", `"5 000"`, `is not decimal digits`},
		{"delay-ms", `'5000'`, `is not decimal digits`},
		{"delay-ms", "-100", `delay-ms "-100" is not decimal digits, and four printable bytes are never read as a binary integer: send text or 8 bytes`},
		{"delay-ms", "1e30", "send text or 8 bytes"},
		{"delay-ms", "50ms", "send text or 8 bytes"},
		{"delay-ms", `"5a"`, "send text or 8 bytes"},
		{"delay-ms", "    ", "send text or 8 bytes"},
		{"delay-ms", "5_000", "is not decimal digits"},
		{"delay-ms", "0x1388", "is not decimal digits"},
		{"delay-ms", "-1", "is not decimal digits"},
		{"delay-ms", "30.000", "the point may separate thousands"},
		{"delay-ms", "10.5", "it may be seconds"},
		{"delay-ms", "30,000", "is not decimal digits"},
		{"delay-ms", "-0.5", "is not decimal digits"},
		{"delay-ms", "5e-1", "is not decimal digits"},
		{"delay-ms", "NaN", "is not decimal digits"},
		{"deliver-at", "2026-12-24T10:00:00", "has no time zone: add Z or an offset"},
		{"deliver-at", "2026-12-24 10:00", "has no time zone"},
		{"deliver-at", "2026-12-24T10:00:00[Europe/Berlin]", "has no time zone"},
		{"deliver-at", "2026-12-24", "write it like 2026-12-24T09:00:00Z"},
		{"deliver-at", "2026-02-30T10:00:00Z", "nor a valid RFC 3339 time"},
		{"deliver-at", "0001-01-01T00:00:00Z", "before September 2001"},
		{"deliver-at", "1790000000.5", "is below 10^12"},
		{"delay-ms", "12345678901234567890123x", "is not decimal digits"},
		{"delay-ms", "PT30M", "is not decimal digits"},
		{"delay-ms", "\x80", "delay-ms 0x80 " + neither},
		{"delay-ms", "\x00\x01", neither},
		{"delay-ms", "\x00\x00\x13", neither},
		{"delay-ms", "\x00\x00\x00\x00\x13\x88\x00\x00\x00\x00\x00\x00", neither},
		{"delay-ms", "５０００", neither},
		{"delay-ms", be32(-1), "delay-ms -1 is negative"},
		{"delay-ms", be64(-9_000_000_000), "delay-ms -9000000000 is negative"},
		{"delay-ms", strings.Repeat("9", 10_000) + "x", "... (10001 bytes) is not decimal digits"},
		{"deliver-at", "1790000000", "deliver-at 1790000000 is below 10^12: expected are epoch milliseconds, not seconds"},
		{"deliver-at", "999999999999", "is below 10^12"},
		{"deliver-at", "0", "is below 10^12"},
		{"deliver-at", be32(1_790_000_000), "deliver-at 1790000000 is below 10^12"},
		{"deliver-at", be64(-1), "deliver-at -1 is negative"},
		{"next-retry-time", "soon", "send text or 8 bytes"},
		{"next-retry-time", "", "next-retry-time \"\" is no integer"},
		{"next-retry-time", "1790000000", "next-retry-time 1790000000 is below 10^12"},
	} {
		t.Run(tt.name+"="+tt.value[:min(len(tt.value), 20)], func(t *testing.T) {
			for _, r := range []*delay.Rules{delayRules(), retryRules()} {
				ref := refuse(t, r, record("a-delay", headers(tt.name, tt.value, "target-topic", "a")))
				require.Equal(t, delay.ReasonMalformedHeader, ref.Reason)
				require.Contains(t, ref.Detail, tt.detail)
				require.True(t, strings.HasPrefix(ref.Detail, tt.name))
				require.Equal(t, isBinary([]byte(tt.value)), ref.FromRules, "only another byte order can take it")
			}
		})
	}
}

func TestNullDelayHeaderIsMalformedUnderEarlierReleaseRules(t *testing.T) {
	hs := append(headers("target-topic", "a"), delay.Header{Key: []byte("delay-ms")})
	ref := refuseKeepingNulls(t, record("a-delay", hs))
	require.Equal(t, delay.ReasonMalformedHeader, ref.Reason)
	require.Equal(t, "delay-ms null is no integer", ref.Detail)
}

func TestOneMalformedDueTimeHeaderAmongValidOnesRefusesRecord(t *testing.T) {
	const at = "1790000100000"
	for _, hs := range [][]delay.Header{
		headers("next-retry-time", at, "deliver-at", "x"),
		headers("next-retry-time", at, "delay-ms", "x"),
		headers("deliver-at", at, "delay-ms", "-5"),
		headers("next-retry-time", "x", "delay-ms", "5"),
		headers("delay-ms", "5", "delay-ms", "x"), // the last header of a name wins
	} {
		ref := refuse(t, delayRules(), record("a-delay", append(hs, headers("target-topic", "a")...)))
		require.Equal(t, delay.ReasonMalformedHeader, ref.Reason)
	}
}

func TestMissingTimestampIsMalformed(t *testing.T) {
	for _, hs := range [][]delay.Header{headers("delay-ms", "5"), headers("deliver-at", "1790000100000"), nil} {
		rec := record("a-delay", append(hs, headers("target-topic", "a")...))
		rec.Timestamp = -1
		require.Equal(t, delay.Refusal{Reason: delay.ReasonMalformedHeader, Detail: "the record has no timestamp"},
			refuse(t, delayRules(), rec))
	}
}

func TestMissingDueOrTargetIsMalformed(t *testing.T) {
	ref := refuse(t, delayRules(), record("a-delay", headers("target-topic", "a")))
	require.Equal(t, delay.ReasonMalformedHeader, ref.Reason)
	require.True(t, ref.FromRules, "a fixed delay would take it")
	ref = refuse(t, delayRules(), record("a-delay", headers("delay-ms", "5", "original-topic", "a")))
	require.Equal(t, delay.ReasonMalformedHeader, ref.Reason)
	require.Equal(t, "the record has no target-topic", ref.Detail)
	require.True(t, ref.FromRules, "a retry source would take it")
}

func TestDeliverAtBeyondMaxDelayIsRefused(t *testing.T) {
	for v, detail := range map[string]string{
		"1797776000001":       "deliver-at 1797776000001 is 7776000001 ms after the base time 1790000000000, above max_delay 2160h0m0s",
		"9223372036854775807": "above max_delay",
		"9223372036854775808": `deliver-at "9223372036854775808" is beyond 2^63-1`,
	} {
		ref := refuse(t, delayRules(), record("a-delay", headers("deliver-at", v, "target-topic", "a")))
		require.Equal(t, delay.ReasonDelayOutOfRange, ref.Reason)
		require.Contains(t, ref.Detail, detail)
	}
}
