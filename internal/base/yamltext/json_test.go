package yamltext

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

func FuzzJSONStringHasTheSameValueAsYAML(f *testing.F) {
	for _, literal := range []string{
		`\ud83d\ude00 \uD83D\uDE00`, `a\/b`, `\\/ \\\/ \\ud83d\\ude00`, `\"\b\f\n\r\t\u0000\u00e9`,
		"a \u0085 b \u2028 c \u2029 d", "\x7f\u009f\ufeff\ufffe\uffff", "é😀 # : ",
	} {
		f.Add(literal)
	}
	f.Fuzz(func(t *testing.T, literal string) {
		var want string
		if json.Unmarshal([]byte(`"`+literal+`"`), &want) != nil || strings.ContainsRune(want, utf8.RuneError) {
			return
		}
		var got struct{ Key yaml.Node }
		require.NoError(t, yaml.Unmarshal(FromJSON([]byte("\t{\n\t\"key\"\r\n\t:\t\""+literal+"\"}\n\t")), &got))
		require.Equal(t, want, got.Key.Value)
		require.Equal(t, 3, got.Key.Line)
	})
}

func TestJSONIsRecognizedAfterAByteOrderMark(t *testing.T) {
	for _, text := range []string{"\ufeff\"\\/\"", "\xff\xfe\"\x00\\\x00/\x00\"\x00"} {
		require.Equal(t, `"/"`, string(FromJSON([]byte(text))))
	}
}

func TestBrokenCharacterInJSONIsRefusedAndNotReplaced(t *testing.T) {
	for _, text := range []string{`"\ud83d"`, `"\ude00\ud83d"`, "\"caf\xe9\""} {
		require.Error(t, yaml.Unmarshal(FromJSON([]byte(text)), new(string)), text)
	}
}

func TestJSONInsideYAMLIsNotRewritten(t *testing.T) {
	text := []byte(`{"value": '{"url":"\/\ud83d\ude00"}'}`)
	require.Equal(t, text, FromJSON(text))
}
