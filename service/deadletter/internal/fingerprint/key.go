package fingerprint

import (
	"crypto/sha256"
	"encoding/hex"
)

// AppendKey appends the parts that identify an error group, each terminated by NUL.
func AppendKey(b []byte, parts ...string) []byte {
	for _, part := range parts {
		b = append(append(b, part...), 0)
	}
	return b
}

// ID hashes a key from AppendKey to 16 hexadecimal digits.
func ID(key []byte) string {
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:8])
}

// AppendShape appends an error message to b with its long numbers zeroed, so that messages that differ only in those digits
// share a cache key. Check CoversShape before caching a Pattern under that key.
func AppendShape(b []byte, message string) []byte { return appendShape(b, message, '0') }

// CoversShape reports whether a message keeps its pattern when the digits of its long numbers change. Only then
// may the pattern be cached under the key from AppendShape.
func CoversShape(message, pattern string) bool {
	return Pattern(string(appendShape(nil, message, '0'))) == pattern && Pattern(string(appendShape(nil, message, '1'))) == pattern
}

// longNumber is the fewest digits that a number must have for AppendShape to zero it. A shorter number may be
// an HTTP status or part of an IP address, so its value can change the pattern.
const longNumber = 4

func appendShape(b []byte, message string, digit byte) []byte {
	start := len(b)
	b = append(b, message...)
	text := b[start:]
	for i := 0; i < len(text); i++ {
		from := i
		for i < len(text) && isDigit(text[i]) {
			i++
		}
		isPort := i-from == 5 && from > 0 && text[from-1] == ':' // Do not zero a port number: its value decides whether the address is valid.
		if i-from >= longNumber && !isPort {
			for n := range text[from:i] {
				text[from+n] = digit
			}
		}
	}
	return b
}
