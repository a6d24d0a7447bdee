package notation

import "strings"

// ShellQuote quotes a word for a command line that is shown to the user, if the word has characters that are
// special to a shell.
func ShellQuote(word string) string {
	odd := func(c rune) bool {
		return !strings.ContainsRune("-_./:=,@%+", c) && (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z')
	}
	if word != "" && strings.IndexFunc(word, odd) < 0 {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
