package mask

import (
	"encoding/base64"
	"math"
	"regexp"
	"slices"
	"strings"
)

// cloudEventData is the field in which the JSON format of CloudEvents has a binary payload.
const cloudEventData = "data_base64"

// ForValue returns the mask for a value that was decoded with its schema. fields has the content of its fields of type bytes, by
// name. An envelope carries a whole record in such a field, so the mask also hides each one whose content it would withhold as
// a value. The name "" stands for the whole value.
func (m *Mask) ForValue(fields map[string][][]byte) *Mask { return m.hiding(fields, m.WithholdsValue) }

// ForKey is like ForValue, but shows the fields that are short enough to be ids.
func (m *Mask) ForKey(fields map[string][][]byte) *Mask {
	return m.hiding(fields, func(content []byte) string {
		if len(content) <= uuidSize {
			return m.WithholdsKey(content)
		}
		return m.WithholdsValue(content)
	})
}

func (m *Mask) hiding(fields map[string][][]byte, withholds func([]byte) string) *Mask {
	if m == nil || len(fields) == 0 {
		return m
	}
	wider := *m
	wider.opaque = map[string]bool{}
	for name, contents := range fields {
		wider.opaque[name] = slices.ContainsFunc(contents, func(content []byte) bool { return withholds(content) != "" })
	}
	return &wider
}

// hidesField reports whether the value of a JSON field is masked.
func (m *Mask) hidesField(name string) bool {
	return m != nil && (m.opaque[name] || name == cloudEventData || m.Matches(name))
}

// hiddenInBase64 reports whether s encodes compressed data, a record with a schema id, or anything with a masked name. depth is
// how many strings s is nested in.
func (m *Mask) hiddenInBase64(s string, depth int) bool {
	const shortest = 6 // in bytes: a schema id and one byte of data
	// One UUID in 1,024 in upper case decodes to the start of a schema id.
	if isUUID(s) {
		return false
	}
	v := decodeBase64(s)
	switch {
	case len(v) < shortest:
		return false
	case isCompressed(v), isFramed(v), m.OccursIn(string(v)):
		return true
	case !isJSON(v):
		return false
	}
	return depth == maxStringDepth || len(m.rewrite(v, math.MaxInt, "", depth+1).edits) > 0
}

// uuidText needs the version and the variant of a UUID without dashes, because Base64 of mostly zeros is hexadecimal too.
var uuidText = regexp.MustCompile(`^(?i:[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|[\da-f]{12}[1-8][\da-f]{3}[89ab][\da-f]{15})$`)

func isUUID(s string) bool { return (len(s) == 32 || len(s) == 36) && uuidText.MatchString(s) }

var fromURLAlphabet = strings.NewReplacer("-", "+", "_", "/", "=", "")

// decodeBase64 decodes standard or URL-safe Base64, up to the first error.
func decodeBase64(s string) []byte {
	decoded, _ := base64.RawStdEncoding.DecodeString(fromURLAlphabet.Replace(s))
	return decoded
}
