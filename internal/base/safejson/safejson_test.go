package safejson

import (
	"bytes"
	"encoding/json"
	"math"
	"testing"
	"time"
	"unicode"

	"github.com/stretchr/testify/require"
)

func TestEncodeEscapesControlCharacters(t *testing.T) {
	hostile := "<n> & \x1b]0;owned\a\x7f\u009b31m\u202egnirts\u200b\U000e0041\nö✓𝄞"
	var b bytes.Buffer
	require.NoError(t, Encode(&b, map[string]any{"why": hostile, "degraded": []string{hostile}}))

	for _, c := range b.String() {
		require.True(t, c == '\n' || unicode.IsPrint(c), "%U in %q", c, b.String())
	}
	var back struct{ Why string }
	require.NoError(t, json.Unmarshal(b.Bytes(), &back))
	require.Equal(t, hostile, back.Why, "programs get what there is")
	require.Contains(t, b.String(), "ö✓𝄞")
	require.Contains(t, b.String(), "<n> &")
}

func TestAnyTimestampCanBeEncodedAsJSON(t *testing.T) {
	for _, ms := range []int64{math.MinInt64, -1, 0, 1789999999000, 1789999999000 * 1000, math.MaxInt64} {
		for _, hours := range []int{-12, 0, 14} {
			at := Time(ms).In(time.FixedZone("", hours*3600))
			require.NoError(t, Encode(new(bytes.Buffer), at), "%d ms", ms)
		}
	}
	require.Equal(t, int64(1789999999123), Time(1789999999123).UnixMilli())
}
