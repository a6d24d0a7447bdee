package schemaregistry

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"
)

// editWithPattern edits a value to text, under a schema that has the pattern in the given place.
func editWithPattern(t *testing.T, place, pattern, text string) error {
	f := newFixture(t)
	quoted, err := json.Marshal(pattern)
	require.NoError(t, err)
	edited, err := json.Marshal(text)
	require.NoError(t, err)
	_, err = f.Encode(t.Context(), Value, f.value(t, sr.TypeJSON, fmt.Sprintf(place, quoted), []byte(`0`)), nil, edited)
	return err
}

func TestF91JSONSchemaPatternsAreECMAScript(t *testing.T) {
	for _, c := range []struct{ pattern, valid, invalid string }{
		{`^(?!\s*$).+`, "a", " \u00a0"},
		{`^[\u0020-\u007e]+$`, "a b", "ä"},
		{`^(?=.*\d)(\w)\1\d$`, "aa1", "ab1"},
		{`^\d+$`, "12", "12\n"},
		{`^\p{L}.$`, "ä😀", "1a"},
		{`^(?!-)[\w-.\_]+$`, "a-b", "-b"},
		{`^(a|b)*$`, strings.Repeat("ab", 50_000), "c"},
		// Java's validators and Go accept these too.
		{`^(?!x)[\p{L}\_]+$`, "ä_", "{}"},
		{`(?i)\Aeur\z`, "EUR", "Aeurz"},
		{`^[[:alpha:]]+\Q.\E$`, "a.", "a]"},
	} {
		require.NoError(t, editWithPattern(t, `{"pattern":%s}`, c.pattern, c.valid), c.pattern)
		require.ErrorContains(t, editWithPattern(t, `{"pattern":%s}`, c.pattern, c.invalid), "violates the schema", c.pattern)
	}
	require.ErrorContains(t, editWithPattern(t, `{"pattern":%s}`, "(", "a"), `cannot read the schema's pattern "("`)
}

func TestJSONSchemaPatternHasTimeLimit(t *testing.T) {
	if testing.Short() {
		t.Skip("computes for a second")
	}
	// Under "not", a timeout that counted as a mismatch would accept the edit.
	err := editWithPattern(t, `{"not":{"pattern":%s}}`, `^(?=a)(a|aa|a?a)+\1$`, strings.Repeat("a", 200)+"4242")
	require.ErrorContains(t, err, "takes more than")
	require.NotContains(t, err.Error(), "4242")
}
