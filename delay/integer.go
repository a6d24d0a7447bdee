package delay

import (
	"bytes"
	"encoding/binary"
	"math"
	"strconv"
)

// Integers is the encoding of binary numbers in a source's headers.
type Integers uint8

// The encodings of numbers.
const (
	BigEndian Integers = iota
	LittleEndian
	TextOnly
	// AutoOrder is BigEndian, but a delay that may as well be little-endian is refused. See Parser.Ambiguous.
	AutoOrder
	// eitherOrder guesses the byte order of each value. It is used for dead letters, where the configured order is unknown.
	eitherOrder
)

// IntegersNamed returns the encoding for a value of the integers setting. Any other name gives BigEndian.
func IntegersNamed(name string) Integers {
	switch name {
	case "little-endian":
		return LittleEndian
	case "auto":
		return AutoOrder
	case "text":
		return TextOnly
	}
	return BigEndian
}

// integerKind is the result of parsing a header's value as an integer.
type integerKind uint8

const (
	absent     integerKind = iota // there is no such header
	whole                         // an integer
	overflow                      // decimal digits beyond 2^63-1
	unreadable                    // not an integer
)

// numbers parses the numeric and time headers of one record, and collects diagnostics (Findings) about those headers.
type numbers struct {
	keepsNulls bool // a null header is read as an empty one; see Parser.KeepNullsBelow
	order      Integers
	released   bool // use the original reading; see Parser.Released
	binary     bool // a binary value was seen, so the result depends on the byte order
	Findings
}

// readInteger parses decimal text or a binary integer. It guesses the byte order, so do not use it for due times.
func readInteger(v []byte) (int64, integerKind) {
	return (&numbers{order: eitherOrder}).integer(v)
}

// integer parses decimal text, or a binary integer of 4 or 8 bytes. A value of only printable bytes is never read
// as binary. Otherwise the four-byte texts "1e30", "10.5" and "50ms" would become delays of nine days or more.
func (n *numbers) integer(v []byte) (int64, integerKind) {
	if value, kind := readDecimal(unquoted(v)); kind != unreadable {
		return value, kind
	}
	value, isBinary := n.order.read(v)
	// Some values, such as a tab and three digits, are valid both as padded text and as a binary integer. Read
	// such a value as binary only if that gives a multiple of 1000, which suggests a delay of whole seconds.
	if !n.released && (!isBinary || value%1000 != 0 || n.order == TextOnly) {
		if loose, kind := readLoose(n.unpadded(v)); kind != unreadable {
			n.Reread = true
			return loose, kind
		}
	}
	n.binary = n.binary || isBinary
	if !isBinary || n.order == TextOnly {
		return 0, unreadable
	}
	return value, whole
}

// read decodes v as a binary integer. It fails unless v has 4 or 8 bytes, not all of them printable.
func (o Integers) read(v []byte) (value int64, ok bool) {
	if len(v) != 4 && len(v) != 8 || printable(v) {
		return 0, false
	}
	little := o == LittleEndian || o == eitherOrder && startsLow(v)
	switch {
	case len(v) == 4 && little:
		return int64(int32(binary.LittleEndian.Uint32(v))), true
	case len(v) == 4:
		return int64(int32(binary.BigEndian.Uint32(v))), true
	case little:
		return int64(binary.LittleEndian.Uint64(v)), true
	}
	return int64(binary.BigEndian.Uint64(v)), true
}

// startsLow reports whether a binary integer has its non-zero bytes at the front, as a small little-endian number does.
func startsLow(v []byte) bool {
	if len(v) == 4 {
		return v[0] != 0 && v[1]|v[2]|v[3] == 0
	}
	return v[0]|v[1] != 0 && v[6]|v[7] == 0
}

// swapped reports whether a binary header looks little-endian although the source is configured as big-endian, and
// returns the little-endian value. The guess is wrong for about one in 2,000 arbitrary 4-byte delays.
func (n *numbers) swapped(v []byte) (little int64, ok bool) {
	big, isBinary := BigEndian.read(v)
	readsBig := n.order == BigEndian || n.order == AutoOrder
	if !isBinary || !readsBig || n.released {
		return 0, false
	}
	little, _ = LittleEndian.read(v)
	if len(v) == 8 {
		return little, startsLow(v)
	}
	if big < 0 { // Assume swapped bytes only if the big-endian value, read as milliseconds, is negative by hours or more.
		return little, little > 0 && big < -1<<24
	}
	return little, little > 0 && (startsLow(v) || big%1000 != 0 && (little%1000 == 0 || little <= math.MaxUint16))
}

// unpadded trims white space, quotes and a trailing NUL from a header value. A little-endian number may end in
// NUL, so a source with that encoding keeps the NUL.
func (n *numbers) unpadded(v []byte) []byte {
	if n.order != LittleEndian {
		v = bytes.TrimSuffix(v, []byte{0})
	}
	const space = " \t\r\n"
	return bytes.Trim(unquoted(bytes.Trim(v, space)), space)
}

func unquoted(v []byte) []byte {
	if n := len(v); n >= 2 && v[0] == '"' && v[n-1] == '"' {
		return v[1 : n-1]
	}
	return v
}

func readDecimal(v []byte) (int64, integerKind) {
	if len(v) == 0 {
		return 0, unreadable
	}
	var n int64
	if len(v) < len("9223372036854775807") { // fast path: too few digits to overflow
		for _, c := range v {
			d := int64(c) - '0'
			if d < 0 || d > 9 {
				return 0, unreadable
			}
			n = n*10 + d
		}
		return n, whole
	}
	kind := whole
	for _, c := range v {
		d := int64(c) - '0'
		if d < 0 || d > 9 {
			return 0, unreadable
		}
		if n > math.MaxInt64/10 || n*10 > math.MaxInt64-d {
			kind = overflow // keep scanning: after a later non-digit, the result is unreadable instead of overflow
			n = 0
		}
		n = n*10 + d
	}
	if kind == overflow {
		return 0, overflow
	}
	return n, whole
}

func printable(v []byte) bool {
	for _, c := range v {
		if c < 0x20 || c > 0x7e {
			return false
		}
	}
	return true
}

// delay parses a header as a non-negative integer. For a number too large for int64 it returns the kind
// overflow and no Refusal.
func (n *numbers) delay(name string, v []byte) (int64, integerKind, *Refusal) {
	value, kind := n.read(name, v)
	if kind == unreadable {
		return 0, kind, malformed(name + " " + show(v) + n.unreadableWhy(v))
	}
	return value, kind, checkCount(name, value)
}

// count parses a count header, such as retry-count or delay-hops. It refuses a huge value that looks byte-swapped.
func (n *numbers) count(name string, v []byte) (int64, integerKind, *Refusal) {
	value, kind, ref := n.delay(name, v)
	if ref == nil && value > math.MaxUint16 && n.Swapped == name {
		n.Reread = true
		ref = malformed(name + " " + decimal(value) + " is too large for a count")
	}
	return value, kind, ref
}

// read parses the integer in a named header, and records whether it looks byte-swapped.
func (n *numbers) read(name string, v []byte) (int64, integerKind) {
	earlier := n.binary
	n.binary = false
	value, kind := n.integer(v)
	if n.binary {
		if little, ok := n.swapped(v); ok {
			n.Swapped = name
			n.LittleEndian = little
		}
	}
	n.binary = n.binary || earlier
	return value, kind
}

func checkCount(name string, n int64) *Refusal {
	if n < 0 {
		return malformed(name + " " + decimal(n) + " is negative")
	}
	return nil
}

func (n *numbers) unreadableWhy(v []byte) string {
	_, isBinary := n.order.read(v)
	switch {
	case len(v) == 0:
		return " is no integer"
	case isBinary:
		return " is binary, and the source has integers: text"
	case ambiguous(n.unpadded(v)):
		return " is ambiguous, because it may be seconds or the point may separate thousands: send whole milliseconds"
	case len(v) == 4 && printable(v):
		return " is not decimal digits, and four printable bytes are never read as a binary integer: send text or 8 bytes"
	case printable(v):
		return " is not decimal digits"
	case n.order == LittleEndian:
		return " is neither decimal digits nor a little-endian integer of 4 or 8 bytes"
	}
	return " is neither decimal digits nor a big-endian integer of 4 or 8 bytes"
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }
