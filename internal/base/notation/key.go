package notation

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// NullKey and EmptyKey are how a null key and an empty key are printed.
const (
	NullKey  = "<null>"
	EmptyKey = "<empty>"
)

// FormulaStarts has the characters with which a spreadsheet formula begins. CSV output puts an apostrophe before them.
const FormulaStarts = "=+-@＝＋－＠"

const (
	// hexPrefix marks a key that is printed in hexadecimal. It is not 0x, because many text keys, such as hashes,
	// begin with 0x and must stay text.
	hexPrefix = "hex:"
	cutSuffix = "<cut>"
	// MinCutKey is the fewest bytes of a truncated key that a listing shows before the suffix <cut>. If fewer bytes precede
	// <cut>, ParseKey treats <cut> as part of the key.
	MinCutKey = 256
)

// ErrCutKey is returned if the user gave a truncated key, copied from a listing, where the whole key is needed.
var ErrCutKey = errors.New(`is only the beginning of a long key: "scheduler pending show" and "scheduler dlq show" print all of it`)

// RecordKey is a key that the user gave.
type RecordKey struct {
	Bytes []byte // nil for the null key
	Cut   bool   // the key begins with Bytes, and the rest is not known
}

// String returns the key as FormatKey prints it, with the suffix <cut> if it is truncated. ParseKey reads the result.
func (k RecordKey) String() string {
	if k.Cut {
		return FormatKey(k.Bytes) + cutSuffix
	}
	return FormatKey(k.Bytes)
}

// FormatKey returns the printed form of a record key or a delay-name: its text if that can be copied from a table, and
// otherwise <null>, <empty>, or hex: and its bytes.
func FormatKey(key []byte) string {
	switch text := string(key); {
	case key == nil:
		return NullKey
	case text == "":
		return EmptyKey
	case isCopyable(text) && IsLiteralKey(text):
		return text
	}
	return hexPrefix + hex.EncodeToString(key)
}

// isCopyable reports whether text can be copied unchanged from a terminal, a table or a browser. Spaces at its ends would be
// invisible, and two spaces in a row would look like a column separator.
func isCopyable(text string) bool {
	return !strings.ContainsFunc(text, func(c rune) bool { return c == utf8.RuneError || !unicode.IsPrint(c) }) &&
		strings.Trim(text, " ") == text && !strings.Contains(text, "  ")
}

// IsLiteralKey reports whether ParseKey returns text unchanged, rather than reading it as a notation such as
// <null> or hex:00.
func IsLiteralKey(text string) bool {
	k := ParseKey(text)
	return k.Bytes != nil && !k.Cut && string(k.Bytes) == text
}

// ParseKey is the inverse of RecordKey.String. It also removes the apostrophe that CSV output puts before a key that looks
// like a spreadsheet formula. Any other text is taken byte for byte.
func ParseKey(text string) RecordKey {
	if start, cut := strings.CutSuffix(text, cutSuffix); cut {
		if key := parseWholeKey(start); len(key) >= MinCutKey {
			return RecordKey{Bytes: key, Cut: true}
		}
	}
	return RecordKey{Bytes: parseWholeKey(text)}
}

func parseWholeKey(text string) []byte {
	switch text {
	case NullKey:
		return nil
	case EmptyKey:
		return []byte{}
	}
	if digits, found := strings.CutPrefix(text, hexPrefix); found && digits != "" {
		if key, err := hex.DecodeString(digits); err == nil {
			return key
		}
	}
	if rest, found := strings.CutPrefix(text, "'"); found && strings.IndexAny(rest, FormulaStarts) == 0 {
		return []byte(rest)
	}
	return []byte(text)
}

// KeyOf parses a key that the user gave in one of two ways: text as ParseKey reads it, or digits in hexadecimal, which may
// follow 0x or hex:. The result is nil if neither was given. An error is always about the argument digits.
func KeyOf(text, digits *string) (*RecordKey, error) {
	switch {
	case text != nil && digits != nil:
		return nil, fmt.Errorf("is %.60q, but a hexadecimal key and a text key exclude each other: use one", *digits)
	case text != nil:
		return new(ParseKey(*text)), nil
	case digits == nil:
		return nil, nil
	}
	bare := strings.ToLower(strings.TrimSpace(*digits))
	if (strings.HasPrefix(bare, hexPrefix) || bare == NullKey || bare == EmptyKey) && !IsLiteralKey(bare) {
		return new(ParseKey(bare)), nil
	}
	key, err := hex.AppendDecode([]byte{}, []byte(strings.TrimPrefix(bare, "0x")))
	if err != nil {
		return nil, fmt.Errorf("is %.60q, must be pairs of hexadecimal digits, such as 6b31 or 0x6b31", *digits)
	}
	return &RecordKey{Bytes: key}, nil
}

// HexHint returns advice for a search that did not find a key such as 0xff00. Other tools print binary keys that way, but
// ParseKey takes it as text. For any other key it returns "".
func HexHint(key []byte) string {
	digits, found := strings.CutPrefix(string(key), "0x")
	if !found || IsLiteralKey(hexPrefix+digits) {
		return ""
	}
	return fmt.Sprintf("%s was taken as text: for those bytes, write %s.", key, hexPrefix+digits)
}
