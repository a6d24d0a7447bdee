// Package textfile reads text as editors and shells save it. It has no state.
package textfile

import (
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode returns text that begins with a byte order mark as UTF-8, without the mark. Other bytes are returned unchanged.
func Decode(text []byte) []byte {
	decoded, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), text) // The decoders replace what is invalid, and never fail.
	return decoded
}

// Read returns a file's decoded content.
func Read(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	return Decode(text), err
}
