package pgdetail

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The tests of package store have the messages of a real PostgreSQL. These are wrapped, truncated or foreign.
var messages = map[string]string{
	"[Detail: Key (a)=(x) already exists.] [insert into t (a) values (?)]": "[Detail: Key (a)=(A) already exists.] [insert into t (a) values (?)]",
	"Key (a)=(x) already exists.; nested: Key (b)=(y) already exists.":     "Key (a)=(A) already exists.; nested: Key (b)=(B) already exists.",
	`{"details":"Failing row contains (1, x). y).","message":"no name"}`:   `{"details":"Failing row contains ().","message":"no name"}`,

	"Failing row contains (1, Acme (UK). Ltd, Mai": "Failing row contains ().",
	"Key (a)=(Acme (UK) L":                         "Key (a)=(A).",
	"Key (a)=(x) is too short":                     "Key (a)=(x) is too short",
	"Key (a) already exists":                       "Key (a) already exists",
	"f(a)=(x)":                                     "f(a)=(x)",
}

func TestOnlyValuesAreReplaced(t *testing.T) {
	for message, want := range messages {
		require.Equal(t, want, Replace(message, func(columns, _ string) string { return strings.ToUpper(columns) }))
	}
}

// FuzzReplace checks that text stays as it is if its values do, and that nothing is left of a row with any content.
func FuzzReplace(f *testing.F) {
	for message := range messages {
		f.Add(message)
	}
	f.Fuzz(func(t *testing.T, text string) {
		require.Equal(t, text, Replace(text, func(_, values string) string { return values }))
		require.Equal(t, "Failing row contains (?).", Replace("Failing row contains ("+text+").", func(_, _ string) string { return "?" }))
	})
}
