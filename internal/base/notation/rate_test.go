package notation

import (
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var rates = map[string]Rate{
	"500": {500, time.Second}, "500/s": {500, time.Second}, " 500 / sec ": {500, time.Second}, "1_000.0": {1000, time.Second},
	"1e+06": {1_000_000, time.Second}, "+5/S": {5, time.Second}, "0": {0, time.Second},
	"30/m": {30, time.Minute}, "30/min": {30, time.Minute}, "10 per hour": {10, time.Hour}, "2/d": {2, 24 * time.Hour},
	"100/15m": {100, 15 * time.Minute}, "0.5": {1, 2 * time.Second}, ".3/s": {3, 10 * time.Second}, "1.5/m": {3, 2 * time.Minute},
	"1e-04": {1, 10_000 * time.Second},
}

var badRates = map[string]string{
	"": "such as 500/s", "fast": "such as 500/s", "-5/s": "such as 500/s", "5/": "such as 500/s", "/s": "such as 500/s", "5s": "such as 500/s",
	"5/x": "such as 500/s", "1/2": "such as 500/s", "0,5/s": "0.5/s", "1,000": "such as 500/s", "NaN": "such as 500/s", "5/s/s": "such as 500/s",
	"1.000/s": "thousands separator", "30/M": "minutes or months", "5/ms": "whole seconds", "5/0s": "whole seconds", "5/month": "whole seconds",
	"2e9": "at most 1000000000", "0.1234567890123/s": "nine digits",
}

func TestParseRateAcceptsValidRatesAndExplainsInvalidOnes(t *testing.T) {
	for text, want := range rates {
		got, err := ParseRate(text, time.Second)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for text, want := range badRates {
		_, err := ParseRate(text, time.Second)
		require.ErrorContains(t, err, want, text)
	}
}

func TestRateFlagParsesRatesPerSecondMinuteOrHour(t *testing.T) {
	for text, want := range map[string]string{"50": "50/s", "10/m": "10/m", "7/h": "7/h", "0.5": "30/m", "0.1234567890123": "0.1234567890123/s"} {
		var f RateFlag
		require.NoError(t, f.Set(text))
		require.Equal(t, want, FormatPerSecond(float64(f)))
	}
	require.ErrorContains(t, new(RateFlag).Set("5/x"), "want a rate such as")
}

// Scripts pass --rate as a plain float.
func FuzzRateFlagKeepsFloats(f *testing.F) {
	for _, text := range []string{"0", "-0", "50", "1.000", "2.500", ".5", "5.", "+7", "-1", "010", "1e3", "1E-12", "1e300", "0x1p-2", "0x_1p4", "Inf", "NaN"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		want, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return
		}
		var got RateFlag
		require.NoError(t, got.Set(text))
		require.Equal(t, math.Float64bits(want), math.Float64bits(float64(got)))
	})
}

func FuzzRate(f *testing.F) {
	for text := range rates {
		f.Add(text)
	}
	for text := range badRates {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r, err := ParseRate(text, time.Second)
		if n, notWhole := Whole(text); notWhole == nil && n > 0 && n <= maxRateCount {
			require.Equal(t, Rate{int(n), time.Second}, r, "a whole number is a rate")
		}
		if err != nil {
			return
		}
		require.True(t, r.Count >= 0 && r.Count <= maxRateCount && r.Per >= time.Second && r.Per <= maxRatePeriod, r)
		again, err := ParseRate(r.String(), time.Minute)
		require.NoError(t, err)
		require.Equal(t, r, again)
		if r.Per == time.Second || r.Per == time.Minute || r.Per == time.Hour { // Other periods may print as a long fraction.
			v, err := PerSecond(FormatPerSecond(r.PerSecond()))
			require.NoError(t, err)
			require.InDelta(t, r.PerSecond(), v, 0)
		}
	})
}
