package config

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
)

// Bytes is an amount of memory.
type Bytes int64

// String writes the amount in the largest unit that divides it.
func (b Bytes) String() string {
	for _, u := range byteUnits {
		if b != 0 && int64(b)%u.bytes == 0 {
			return strconv.FormatInt(int64(b)/u.bytes, 10) + u.name
		}
	}
	return strconv.FormatInt(int64(b), 10)
}

var byteUnits = []struct {
	name  string
	bytes int64
}{{"TiB", gib * kib}, {"GiB", gib}, {"MiB", mib}, {"KiB", kib}}

// formatDuration writes what notation.Duration reads, without parts that are zero.
func formatDuration(d time.Duration) string {
	if d >= day && d%day == 0 {
		return strconv.FormatInt(int64(d/day), 10) + "d"
	}
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// Secret is a value that is never printed: only Reveal gives it.
type Secret string

const redacted = "***"

// String hides the secret.
func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return redacted
}

// Format hides the secret whatever the verb: one that does not fit a text, such as %d,
// would show it in the complaint about the verb.
func (s Secret) Format(to fmt.State, verb rune) {
	if verb == 'q' || verb == 'v' && to.Flag('#') {
		_, _ = fmt.Fprintf(to, "%q", s.String()) // The caller sees what was written.
		return
	}
	_, _ = io.WriteString(to, s.String())
}

// GoString hides the secret from %#v.
func (s Secret) GoString() string { return fmt.Sprintf("%q", s.String()) }

// MarshalText hides the secret from JSON, YAML and loggers.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Reveal gives the secret.
func (s Secret) Reveal() string { return string(s) }
