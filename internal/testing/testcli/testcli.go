// Package testcli holds the assertions that the tests of service/cli and its packages share.
package testcli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode"

	"github.com/stretchr/testify/require"
)

// Result is the outcome of a command.
type Result struct {
	Code           int
	Stdout, Stderr string
}

// RequireOK requires exit code 0.
func RequireOK(t *testing.T, r Result) Result {
	t.Helper()
	require.Zero(t, r.Code, "%s%s", r.Stdout, r.Stderr)
	return r
}

// Parse decodes the output of a command that ran with -o json. Unknown fields fail the test.
func Parse[T any](t *testing.T, r Result) (v T) {
	t.Helper()
	dec := json.NewDecoder(strings.NewReader(r.Stdout))
	dec.DisallowUnknownFields()
	require.NoError(t, dec.Decode(&v), "%s%s", r.Stdout, r.Stderr)
	return v
}

// File writes a file into the test's temporary directory and returns its path.
func File(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// ControlText contains escape sequences and other characters that output must escape.
const ControlText = "\x1b]0;owned\a\x1b[2J\r\n\x00\x7f\u009b31m\u202egnirts\u200b\tx"

// RequirePrintable requires that text has only printable characters and newlines.
func RequirePrintable(t *testing.T, text string) {
	t.Helper()
	for _, c := range text {
		require.True(t, c == '\n' || unicode.IsPrint(c), "%U in %q", c, text)
	}
}
