package notation

import (
	"encoding/hex"
	"strings"
	"testing"
	"unicode"

	"github.com/stretchr/testify/require"
)

func TestRecordKeyPrintsAsHexOnlyIfUnprintableOrAmbiguous(t *testing.T) {
	require.Equal(t, "<null>", FormatKey(nil))
	require.Nil(t, ParseKey("<null>").Bytes)
	for key, want := range map[string]string{
		"": "<empty>", "order 7,b": "order 7,b", "0xff": "0xff", "+4917": "+4917", "hex:": "hex:", "hex:f": "hex:f", "a<cut>": "a<cut>", "größe": "größe",
		"\xff\x00": "hex:ff00", "a\n": "hex:610a", " a": "hex:2061", "a  b": "hex:61202062", "\ufffd": "hex:efbfbd",
		"hex:ff": "hex:6865783a6666", "<null>": "hex:3c6e756c6c3e", "'+1": "hex:272b31",
	} {
		require.Equal(t, want, FormatKey([]byte(key)))
	}
}

func TestRecordKeyInPlainTextIsParsedAsItsOwnBytes(t *testing.T) {
	for _, text := range []string{"", "0xff00", "ff00", "null", "hex:zz", "HEX:ff", " a ", "a\nb", "\xff", "'a", `"a"`, `\x00`} {
		require.Equal(t, RecordKey{Bytes: []byte(text)}, ParseKey(text))
	}
}

func TestRecordKeyWrittenAs0xGetsAdviceToUseHexPrefix(t *testing.T) {
	require.Contains(t, HexHint([]byte("0xff00")), "write hex:ff00")
	require.Empty(t, HexHint([]byte("0xford"))+HexHint([]byte("ff00"))+HexHint(nil))
}

// FuzzKey checks that the printed form of any key is safe to print and parses to that key, also as hexadecimal input.
func FuzzKey(f *testing.F) {
	long := strings.Repeat("k", MinCutKey)
	for _, text := range []string{"", "a,b", "0x", "0xFF", " ff ", "0x0x", "\xff", "hex:FF", "<empty>", "'=1", "''=1", long, long + "<cut>", "'+" + long + "<cut>"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		want := RecordKey{Bytes: []byte(text)}
		printed, digits := want.String(), hex.EncodeToString(want.Bytes)
		require.False(t, strings.ContainsFunc(printed, func(c rune) bool { return !unicode.IsPrint(c) }))
		require.Equal(t, printed, strings.Join(strings.Fields(printed), " "))
		given := [][2]*string{{&printed, nil}, {nil, &digits}, {nil, new("0x" + strings.ToUpper(digits))}}
		if printed != text {
			given = append(given, [2]*string{nil, &printed})
		}
		for _, g := range given {
			key, err := KeyOf(g[0], g[1])
			require.NoError(t, err)
			require.Equal(t, &want, key)
		}
		if want.Cut = true; len(text) >= MinCutKey {
			require.Equal(t, want, ParseKey(want.String()))
		}
		key, err := KeyOf(nil, &text)
		require.True(t, err != nil || key != nil)
	})
}
