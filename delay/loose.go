package delay

import (
	"bytes"
	"math"
	"strconv"
)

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
