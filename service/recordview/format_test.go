package recordview

import (
	"encoding/json"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview/mask"
)

func formatValue(value []byte, names ...string) Shown {
	_, field, _ := formatRecord(mask.New(names), &delay.Record{Value: value}, nil)
	return field
}

func TestValueIsShownAsJSONTextOrHex(t *testing.T) {
	for _, tt := range []struct {
		value string
		form  Form
		text  string
	}{
		{"", FormText, ""},
		{"payment-1", FormText, "payment-1"},
		{"größe\n5", FormText, "größe\n5"},
		{"\x1b[2Jhidden\u202e", FormText, `\u001b[2Jhidden\u202e`},
		{`{"b":1e3,"a":[1.50,{}, []],"a":null}`, FormJSON, "{\n  \"b\": 1e3,\n  \"a\": [\n    1.50,\n    {},\n    []\n  ],\n  \"a\": null\n}"},
		{`{"a":"<b>\u001b"}`, FormJSON, "{\n  \"a\": \"<b>\\u001b\"\n}"},
		{`{"a":`, FormText, `{"a":`},
		{"42", FormText, "42"},
		{"\x00\x01\xff", FormHex, "0001ff"},
	} {
		got := formatValue([]byte(tt.value))
		require.Equal(t, Shown{Form: tt.form, Text: tt.text, Size: len(tt.value)}, got, "%q", tt.value)
	}
	require.Equal(t, Shown{Form: FormNull}, formatValue(nil))
}

func TestDelayNameHeadersAreDisplayedLikeRecordKeys(t *testing.T) {
	name := []byte(strings.Repeat("\xff\x01", 10)) // binary and longer than a UUID, so other headers would be withheld
	for _, header := range []string{delay.HeaderDelayName, delay.HeaderDelayCancel, delay.HeaderDLQName, delay.HeaderDLQCancel} {
		key, _, headers := formatRecord(mask.New([]string{"card"}), &delay.Record{Key: name, Headers: []delay.Header{{Key: []byte(header), Value: name}}}, nil)
		key.Name = header
		require.Equal(t, key, headers[0])
	}
}

func TestRecordValueIsTruncatedTo64KiBForDisplay(t *testing.T) {
	for _, v := range []string{strings.Repeat("é", 1<<20), `"x` + strings.Repeat("é", 1<<20), "[" + strings.Repeat("1,", 1<<20) + "1]", strings.Repeat("\x00", 1<<20), strings.Repeat("[", 9000) + strings.Repeat("]", 9000), strings.Repeat("\x1b", 1<<20)} {
		got := formatValue([]byte(v))
		if json.Valid([]byte(v)) {
			got = formatValue([]byte(v), "secret")
		}
		require.True(t, got.Cut, "%.20q", v)
		require.Equal(t, len(v), got.Size)
		require.LessOrEqual(t, len(got.Text), 64<<10)
		require.Greater(t, len(got.Text), 63<<10)
		require.NotContains(t, got.Text, "\ufffd")
	}
}

// secret is the value of the masked fields, and must never be shown.
const secret = "4242-4242"

func TestSensitiveFieldsAreHiddenAtAnyDepthOfRecordValue(t *testing.T) {
	for name, v := range map[string]string{
		"at the top":            `{"card":"4242-4242","a":1}`,
		"in any case":           `{"CARD":"4242-4242"}`,
		"deep":                  `{"a":[{"b":{"card":{"number":["4242-4242"]}}}]}`,
		"twice":                 `{"card":1,"card":"4242-4242"}`,
		"by pattern":            `{"x_pan_y":"4242-4242"}`,
		"with an escaped name":  `{"c\u0061rd":"4242-4242"}`,
		"in JSON in JSON":       `{"body":"{\"card\":\"4242-4242\",\"ok\":1}"}`,
		"in that again":         `{"body":"{\"body\":\"{\\\"card\\\":\\\"4242-4242\\\"}\"}"}`,
		"in a string of JSON":   `"{\"card\":\"4242-4242\"}"`,
		"in half JSON in JSON":  `{"body":"{\"card\":\"4242-4242\""}`,
		"in a form in JSON":     `{"body":"card=4242-4242"}`,
		"in half JSON":          `{"a":1,"card":"4242-4242"`,
		"in half, escaped":      `{"c\u0061rd":"4242-4242"`,
		"in two of JSON":        `{"a":1}{"card":"4242-4242"}`,
		"in a form":             `card=4242-4242&x=1`,
		"in XML":                `<card>4242-4242</card>`,
		"in something binary":   "\x00\x04card\x094242-4242",
		"after a byte of noise": "\xff{\"card\":\"4242-4242\"}",
	} {
		t.Run(name, func(t *testing.T) {
			got := formatValue([]byte(v), "card", "*PAN*")
			require.True(t, got.Masked)
			require.NotContains(t, got.Text, secret)
			require.NotContains(t, got.Text, "343234322d34323432")
			shown := formatValue([]byte(v))
			require.False(t, shown.Masked)
			require.NotEmpty(t, shown.Text)
		})
	}
	t.Run("and all else is there", func(t *testing.T) {
		got := formatValue([]byte(`{"card":"4242","a":{"cards":1,"note":"the card was declined"},"body":"{\"card\":1,\"b\":[2]}"}`), "card")
		require.Equal(t, "{\n  \"card\": \"***\",\n  \"a\": {\n    \"cards\": 1,\n    \"note\": \"the card was declined\"\n  },\n  \"body\": \"{\\\"card\\\":\\\"***\\\",\\\"b\\\":[2]}\"\n}", got.Text)
	})
}

// FuzzRecord formats arbitrary record values for display, and checks these properties:
//
//  1. Formatting never panics, and is deterministic.
//  2. The text is bounded and has no terminal control characters.
//  3. JSON that is not truncated keeps its content.
//  4. The value of a masked field is never shown, whatever surrounds it.
//  5. With a mask only JSON is shown, and a search sees the same document.
func FuzzRecord(f *testing.F) {
	for _, v := range []string{`{"a":1}`, `[{"a":"b"}]`, "text", "\x00", `{"card":1}`, `[ {"a":1 , "card" : [ 1 ] }, "card=1", {"b":1, "{\"card\":1}" :2} ]`, `"{\"a\":1}"`, "{", "\xff", `{"a":"\ud800"}`} {
		f.Add([]byte(v), "")
		f.Add([]byte(v), v)
	}
	f.Fuzz(func(t *testing.T, v []byte, around string) {
		got := formatValue(v, "card")
		require.Equal(t, got, formatValue(v, "card"))
		require.LessOrEqual(t, len(got.Text), 64<<10)
		for _, c := range got.Text {
			require.False(t, c < ' ' && c != '\n' && c != '\t' || c == 0x7f || c == 0x9b, "%U in %q", c, got.Text)
		}
		if got := formatValue(v); got.Form == FormJSON && !got.Cut {
			var before, after any
			require.NoError(t, json.Unmarshal(v, &before))
			require.NoError(t, json.Unmarshal([]byte(got.Text), &after))
			require.Equal(t, before, after)
		}
		require.True(t, got.Text == "" || got.Form == FormJSON)
		if got.Form == FormJSON && !got.Cut {
			m := mask.New([]string{"card"})
			shown, _, _ := m.JSON(v, math.MaxInt, "")
			searched, _, _ := mask.New(nil).JSON(m.InPlace(v), math.MaxInt, "")
			require.Equal(t, shown, searched)
		}
		quoted, err := json.Marshal(around)
		require.NoError(t, err)
		for _, hiding := range []string{
			around + `{"card":"` + secret + `"}`,
			`{"card":"` + secret + `"` + around,
			`{"x":` + string(quoted) + `,"card":"` + secret + `"}`,
			`{` + string(quoted) + `:{"card":["` + secret + `"]}}`,
		} {
			require.NotContains(t, formatValue([]byte(hiding), "card").Text, secret)
		}
	})
}
