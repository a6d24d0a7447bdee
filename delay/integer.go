package delay

import (
	"bytes"
	"encoding/binary"
	"math"
	"strconv"
	"strings"
	"time"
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

// StrictFrom makes a parser with AutoOrder refuse an ambiguous delay only in a record that was first written at or after the
// offset. An earlier one was accepted as big-endian, and stays so. A new parser is strict from 0. It returns the previous offset.
func (p *Parser) StrictFrom(offset int64) (previous int64) {
	previous = p.strictFrom
	p.strictFrom = offset
	return previous
}

// Ambiguous reports whether rec has a delay-ms that the parser will not use, because it may have either byte order.
func (p *Parser) Ambiguous(rec *Record) bool {
	if p.rules.Integers != AutoOrder || !hasTwoReadings(Find(rec.Headers, HeaderDelayMS)) {
		return false
	}
	return max(FirstOffset(rec), 0) >= p.strictFrom // A record that is not written yet has a negative offset.
}

// hasTwoReadings reports whether v is a binary delay that is plausible in both byte orders. Eight bytes never are, because one
// reading is far above any max_delay.
func hasTwoReadings(v []byte) bool {
	if len(v) != 4 {
		return false
	}
	n := numbers{order: BigEndian}
	big, _ := n.integer(v)
	little, _ := LittleEndian.read(v)
	bothPositive := n.binary && big > 0 && little > 0
	onlyBigIsSeconds := big%1000 == 0 && little%1000 != 0
	return bothPositive && big != little && !onlyBigIsSeconds
}

// checkByteOrder refuses an otherwise valid record whose due time rests on an ambiguous delay. It comes last, so that any other
// refusal has the same text in every release.
func (p *Parser) checkByteOrder(rec *Record) *Refusal {
	if p.numbers.Absolute || !p.Ambiguous(rec) {
		return nil
	}
	p.numbers.Swapped = "" // The value is not used, so the refusal is the only report.
	v := Find(rec.Headers, HeaderDelayMS)
	big, _ := BigEndian.read(v)
	little, _ := LittleEndian.read(v)
	return malformedHere(HeaderDelayMS + " is " + decimal(big) + " as big-endian and " + decimal(little) +
		" as little-endian: send text, or set sources[].integers to big-endian (Java, Go) or little-endian (.NET)")
}

// leastTime is the earliest valid absolute time, in epoch ms (September 2001). A smaller value is
// probably in seconds.
const leastTime = 1_000_000_000_000

const (
	dateLayout = "2006-01-02"
	maxDate    = 80 // bytes
)

// clockLayouts and zoneLayouts are combined to parse RFC 3339 times and the ISO 8601 forms that Java and Python print.
var (
	clockLayouts = [...]string{dateLayout + "T15:04:05", dateLayout + "T15:04"}
	zoneLayouts  = [...]string{"Z07:00", "Z0700", "Z07"}
)

// readTime parses a time header. It guesses the byte order of a binary value, so do not use it for due times.
func readTime(name string, v []byte) (int64, integerKind, *Refusal) {
	return (&numbers{order: eitherOrder}).time(name, v)
}

// time parses a header in epoch ms or RFC 3339. For a number too large for int64 it returns the kind overflow and no Refusal.
func (n *numbers) time(name string, v []byte) (int64, integerKind, *Refusal) {
	at, kind := n.read(name, v)
	if kind != unreadable {
		return at, kind, checkTime(name, at, kind)
	}
	text := n.unpadded(v)
	if n.released || len(text) < len(dateLayout) || len(text) > maxDate || text[4] != '-' {
		return 0, kind, malformed(name + " " + show(v) + n.unreadableWhy(v))
	}
	at, why := readDate(string(text))
	if why != "" {
		return 0, kind, malformed(name + " " + show(v) + why)
	}
	n.Reread = true
	return at, whole, nil
}

// readDate parses an RFC 3339 time to epoch ms, rounded up. For invalid text, the second result explains the problem.
func readDate(text string) (at int64, why string) {
	// Java's ZonedDateTime appends a zone name such as [Europe/Berlin]. Ignore the name: the UTC offset is enough.
	if i := strings.IndexByte(text, '['); i > 0 && strings.HasSuffix(text, "]") {
		text = text[:i]
	}
	text = strings.ToUpper(strings.Replace(text, " ", "T", 1))
	const noZone = " has no time zone: add Z or an offset such as +01:00, or send epoch milliseconds"
	for _, clock := range clockLayouts {
		for _, zone := range zoneLayouts {
			t, err := time.Parse(clock+zone, text)
			if err != nil {
				continue
			}
			at = t.Add(time.Millisecond - 1).UnixMilli()
			if at < leastTime {
				return 0, " is before September 2001: the producer may not have set it"
			}
			return at, ""
		}
		if _, err := time.Parse(clock, text); err == nil {
			return 0, noZone
		}
	}
	if _, err := time.Parse(dateLayout, text); err == nil {
		return 0, " has no time of day and no time zone: write it like " + text + "T09:00:00Z"
	}
	return 0, " is neither epoch milliseconds nor a valid RFC 3339 time such as 2026-12-24T09:00:00Z"
}

func checkTime(name string, n int64, kind integerKind) *Refusal {
	switch {
	case kind == whole && n < 0:
		return malformed(name + " " + decimal(n) + " is negative")
	case kind == whole && n < leastTime:
		return malformed(name + " " + decimal(n) + " is below 10^12: expected are epoch milliseconds, not seconds")
	}
	return nil
}

// maxLoose limits both the length and the exponent of a number that readLoose accepts.
const maxLoose = 40

// readLoose parses a number in floating-point notation, such as +500, 500.0 or 1.79E12. It rounds a
// fraction up, so that no record is sent early.
func readLoose(v []byte) (int64, integerKind) {
	if len(v) > maxLoose || ambiguous(v) {
		return 0, unreadable
	}
	v = bytes.TrimPrefix(v, []byte("+"))
	shift := 0
	if i := bytes.IndexAny(v, "eE"); i >= 0 {
		e, kind := readDecimal(bytes.TrimPrefix(v[i+1:], []byte("+")))
		if kind != whole || e > maxLoose {
			return 0, unreadable
		}
		v = v[:i]
		shift = int(e)
	}
	integer, fraction, point := bytes.Cut(v, []byte("."))
	if !allDigits(integer) || point && !allDigits(fraction) {
		return 0, unreadable
	}
	var buf [2 * maxLoose]byte
	digits := append(buf[:0], integer...)
	moved := min(shift, len(fraction))
	digits = append(digits, fraction[:moved]...)
	for range shift - moved {
		digits = append(digits, '0')
	}
	n, kind := readDecimal(digits)
	if kind != whole || n == math.MaxInt64 {
		return 0, unreadable
	}
	if len(bytes.Trim(fraction[moved:], "0")) > 0 {
		n++
	}
	return n, whole
}

// ambiguous reports whether a delay in ms has a dot that the producer may have meant differently: 1.5 may mean
// seconds, and 30.000 may mean thirty thousand.
func ambiguous(v []byte) bool {
	integer, fraction, _ := bytes.Cut(bytes.TrimPrefix(v, []byte("+")), []byte("."))
	return len(integer) <= 3 && allDigits(integer) && allDigits(fraction) && (len(fraction) == 3 || len(bytes.Trim(fraction, "0")) > 0)
}

func allDigits(v []byte) bool {
	_, kind := readDecimal(v)
	return kind != unreadable
}

// nearMiss returns a hint for an error message if a header misspells one of names, as Delay_MS does delay-ms, or else "".
func nearMiss(headers []Header, names ...string) string {
	for _, h := range headers {
		for _, name := range names {
			if h.Value != nil && len(h.Key) <= 2*len(name) && bytes.Equal(letters(h.Key), letters([]byte(name))) {
				return ": it has " + strconv.Quote(string(h.Key)) + ", but header names are exact: write " + name
			}
		}
	}
	return ""
}

// letters returns the ASCII letters of a name, in lower case.
func letters(name []byte) []byte {
	var out []byte
	for _, c := range name {
		c |= 'a' - 'A'
		if 'a' <= c && c <= 'z' {
			out = append(out, c)
		}
	}
	return out
}
