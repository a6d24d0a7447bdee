// Package tenant names the tenants of a target. A record's tenant is the value of the header that targets.tenant_header names.
package tenant

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	// MaxName is the length of the longest name, in bytes. It has room for any e-mail address or domain.
	MaxName = 256
	// keptBytes is how much of a value stays readable in a name that ends in its digest.
	keptBytes = 64
)

// Name returns the name of the tenant with this header value. Plain text is its own name. Any other value, such as an overlong
// or a binary one, gets its readable start, a "~" and its SHA-256, so that no two values share a name. A name is its own name.
func Name(value []byte) string {
	if IsName(value) {
		return string(value)
	}
	end := 0
	for end < len(value) {
		r, size := utf8.DecodeRune(value[end:])
		if !isPlain(r) || end+size > keptBytes {
			break
		}
		end += size
	}
	sum := sha256.Sum256(value)
	return string(value[:end]) + "~" + hex.EncodeToString(sum[:])
}

// IsName reports whether a header value is its own name.
func IsName(value []byte) bool {
	if len(value) > MaxName {
		return false
	}
	for _, r := range string(value) {
		if !isPlain(r) {
			return false
		}
	}
	return true
}

// isPlain is false for "*", because a name that looks like a pattern could not be paused.
func isPlain(r rune) bool { return r != utf8.RuneError && r != '*' && unicode.IsPrint(r) }

// Join returns how users write a tenant of a topic, such as "hooks/acme". Without a tenant, that is the topic.
func Join(topic, name string) string {
	if name == "" {
		return topic
	}
	return topic + "/" + name
}

// Split undoes Join. The first "/" ends the topic, because a topic's name has none. ok is false if there is no "/".
func Split(joined string) (topic, name string, ok bool) { return strings.Cut(joined, "/") }
