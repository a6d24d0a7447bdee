package notation

import (
	"fmt"
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const day = 24 * time.Hour

func TestDurationAcceptsGoISOAndWordUnits(t *testing.T) {
	for want, texts := range map[time.Duration][]string{
		0:                      {"0", "0d", "PT0S", "P0D"},
		500 * time.Millisecond: {"500ms", "500 ms", "500MS", "PT0.5S", ".5 seconds"},
		5 * time.Minute:        {"5m", " 5m\r", "PT5M", "pt5m", "5 min", "5 Minutes", "PT300S"},
		26 * time.Hour:         {"1d2h", "1d 2h", "P1DT2H", "1 day 2 hours", "+26H"},
		36 * time.Hour:         {"1.5d", "P1.5D"},
		-36 * time.Hour:        {"-1d12h", "-P1DT12H"},
		7 * day:                {"1w", "1W", "P1W", "1 week", "7d0"},
		9 * day:                {"1w2d", "P1W2D"},
	} {
		for _, text := range texts {
			got, err := Duration(text)
			require.NoError(t, err, text)
			require.Equal(t, want, got, text)
		}
	}
	for want, texts := range map[error][]string{
		errDuration: {"", "-", "d", "5", "1h30", "1 5m", "1,5h", "1.2.3s", "0.0.5s", "0 5m", "1d-1h", "1d+1h", "--1d", "P", "PT", "P1DT", "P1H", "PT1D", "00:05:00", "1e3s", "soon"},
		errCalendar: {"P1M", "P5m", "P1Y", "P1Y2M3D", "1y", "1mo", "2 months"},
		errCapitalM: {"5M", "1H30M"},
		errTooLong:  {"106752d", "106751d24h", "-106752d", "9223372036855000000ms", "99999999999w"},
	} {
		for _, text := range texts {
			_, err := Duration(text)
			require.ErrorIs(t, err, want, text)
		}
	}
}

func TestSizeAcceptsBinaryAndDecimalUnits(t *testing.T) {
	for want, texts := range map[int64][]string{
		256 << 20:     {"256MiB", "256Mi", "256 mib", "0.25Gi", "268435456", "268435456B", "2.68435456e+08", "268_435_456"},
		256_000_000:   {"256MB", "256 mb", "256M", "0.256GB", "256000kB", "0256MB"},
		3 << 29:       {"1.5GiB"},
		107374182:     {"0.1GiB"},
		math.MaxInt64: {"9223372036854775807"},
	} {
		for _, text := range texts {
			got, err := Size(text)
			require.NoError(t, err, text)
			require.Equal(t, want, got, text)
		}
	}
	for _, text := range []string{"", "KiB", "1.5", "1.5B", "1,5GiB", "1,024MiB", "0x10", "9223372036854775808", "9007199254740992KiB", "1e99GB", "٣", "50%", "1Mbit"} {
		_, err := Size(text)
		require.ErrorIs(t, err, errSize, text)
	}
	_, err := Size("256m")
	require.ErrorContains(t, err, "the unit MiB (powers of 1024) or MB (powers of 1000)")
}

func TestIntegerParsingRejectsAmbiguousInput(t *testing.T) {
	for _, text := range []string{"1000", "+1000", "01000", " 1000\n", "1_000", "1000.0", "1e3", "1e+03"} {
		got, err := Whole(text)
		require.NoError(t, err, text)
		require.EqualValues(t, 1000, got, text)
	}
	for _, text := range []string{"", "1.5", "1.000", "1,000", "1k", "0x10", "1e19"} {
		_, err := Whole(text)
		require.ErrorIs(t, err, errWhole, text)
	}
}

func TestEnumSettingIgnoresLetterCaseAndAcceptsSynonyms(t *testing.T) {
	for text, want := range map[string]string{
		"SCRAM-SHA-512": "scram-sha-512", "scram_sha_512": "scram-sha-512", "Info\r": "info", "WARNING": "warn", "Loud": "Loud", "": "",
	} {
		require.Equal(t, want, Choice(text, "scram-sha-512", "info", "warn"))
	}
}

// FuzzDuration checks that Duration accepts every Go duration, also with days added, as in "2d1h" or ISO 8601's "P2DT3600S".
func FuzzDuration(f *testing.F) {
	f.Add("1h30m", uint16(2))
	f.Add("P1DT2H", uint16(0))
	f.Add("1.5µs.5h", uint16(9))
	f.Fuzz(func(t *testing.T, text string, days uint16) {
		got, err := Duration(text)
		want, goErr := time.ParseDuration(text)
		if goErr != nil {
			return
		}
		require.NoError(t, err)
		require.Equal(t, want, got)
		whole := time.Duration(days) * day
		if text[0] == '-' || text[0] == '+' || want > math.MaxInt64-whole || want < 0 {
			return
		}
		for _, text := range []string{fmt.Sprintf("%dd%s", days, text), fmt.Sprintf("P%dDT%d.%09dS", days, want/time.Second, want%time.Second)} {
			got, err = Duration(text)
			require.NoError(t, err, text)
			require.Equal(t, whole+want, got, text)
		}
	})
}

// FuzzSize checks that Size parses a plain integer as that number of bytes.
func FuzzSize(f *testing.F) {
	for _, text := range []string{"1.5GiB", "010", "1e+06", "-1_0 kB"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Size(text)
		if want, plainErr := strconv.ParseInt(text, 10, 64); plainErr == nil && len(text) < 64 {
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
		again, err := Size(strconv.FormatInt(got, 10))
		require.NoError(t, err)
		require.Equal(t, got, again)
	})
}
