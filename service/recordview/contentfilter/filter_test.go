package contentfilter

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func TestInvalidFiltersAreRefusedWithoutQuotingTheValue(t *testing.T) {
	for text, want := range map[string]string{
		"":               "must be PATH=VALUE",
		"channel":        "must be PATH=VALUE",
		`a\=b`:           "must be PATH=VALUE",
		"channel=":       `field "channel" has an empty value`,
		"=secret":        "empty name",
		"a..b=secret":    "empty name",
		"a.=secret":      "empty name",
		`a\b=secret`:     "backslash",
		`a\`:             "backslash",
		"a=secret\xff":   "UTF-8",
		"a=secret\ufffd": "U+FFFD",
	} {
		err := Filter{Fields: []string{"ok=1", text}}.Validate()
		require.ErrorContains(t, err, want, text)
		require.NotContains(t, err.Error(), "secret")
	}
	for text, want := range map[string]string{"": "NAME=VALUE", "tenant": "NAME=VALUE", "tenant=": "empty value", "=a": "empty name"} {
		require.ErrorContains(t, Filter{Headers: []string{text}}.Validate(), want, text)
	}
}

// Spellings returns the values that a written one stands for.
func Spellings(value string) map[string]bool {
	all := map[string]bool{value: true, strings.TrimSpace(value): true}
	all[term{value: strings.TrimSpace(value)}.unquoted().value] = true
	delete(all, "")
	return all
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"a=b", "a.b.c=d=e", `a\.b\=\\=c`, "=", `\`, "a..=", "\xff=1", "é=\x00", " a.b = c "} {
		f.Add(seed)
	}
	escape := strings.NewReplacer(`\`, `\\`, ".", `\.`, "=", `\=`)
	f.Fuzz(func(t *testing.T, text string) {
		fields, headers, _ := Filter{Fields: []string{text}, Headers: []string{text}}.parse()
		require.Equal(t, len(fields) == 0, Filter{Fields: []string{text}}.Validate() != nil, "a filter is never dropped in silence")
		require.Equal(t, len(headers) == 0, Filter{Headers: []string{text}}.Validate() != nil)
		for _, c := range fields {
			var names []string
			for _, name := range c.paths[len(c.paths)-1] {
				require.NotEmpty(t, name)
				names = append(names, escape.Replace(name))
			}
			if strings.Contains(text, `\!`) { // The ! may or may not be escaped.
				continue
			}
			value, ok := strings.CutPrefix(text, strings.Join(names, ".")+"=")
			require.True(t, ok)
			require.NotEmpty(t, value)
			require.Equal(t, Spellings(value), c.values)
			require.True(t, utf8.ValidString(text))
		}
		for _, c := range headers {
			_, value, _ := strings.Cut(text, "=")
			require.Equal(t, Spellings(value), c.values)
			require.NotContains(t, c.name, "=")
		}
	})
}
