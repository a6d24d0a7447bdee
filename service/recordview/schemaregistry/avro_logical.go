package schemaregistry

import (
	"fmt"
	"math/big"
	"regexp"
	"time"

	"github.com/twmb/avro"
)

// timeType describes an Avro date or timestamp type, whose values count days, milliseconds or the like since 1970.
type timeType struct {
	unit   time.Duration
	layout string
}

const localLayout = "2006-01-02T15:04:05.999999999"

var timeTypes = map[string]timeType{
	"date":                   {24 * time.Hour, time.DateOnly},
	"timestamp-millis":       {time.Millisecond, time.RFC3339Nano},
	"timestamp-micros":       {time.Microsecond, time.RFC3339Nano},
	"timestamp-nanos":        {time.Nanosecond, time.RFC3339Nano},
	"local-timestamp-millis": {time.Millisecond, localLayout},
	"local-timestamp-micros": {time.Microsecond, localLayout},
	"local-timestamp-nanos":  {time.Nanosecond, localLayout},
}

// format formats n, a number of t.unit since 1970, as a date or time. ok is false if t is the zero value (not a time type), or
// if the year is outside 1 to 9999.
func (t timeType) format(n int64) (text string, ok bool) {
	const first, last = -62135596800, 253402300799
	if t.unit == 0 {
		return "", false
	}
	total := new(big.Int).Mul(big.NewInt(n), big.NewInt(int64(t.unit)))
	seconds, nanos := total.DivMod(total, big.NewInt(1e9), new(big.Int))
	if !seconds.IsInt64() || seconds.Int64() < first || seconds.Int64() > last {
		return "", false
	}
	return time.Unix(seconds.Int64(), nanos.Int64()).UTC().Format(t.layout), true
}

// parse parses a date or time, and returns it as a number of t.unit since 1970. The number has a fraction if the
// text is more precise than t.unit.
func (t timeType) parse(text string) (*big.Rat, bool) {
	at, err := time.Parse(t.layout, text)
	if err != nil || beyondNanos.MatchString(text) {
		return nil, false
	}
	total := new(big.Int).Mul(big.NewInt(at.Unix()), big.NewInt(1e9))
	return new(big.Rat).SetFrac(total.Add(total, big.NewInt(int64(at.Nanosecond()))), big.NewInt(int64(t.unit))), true
}

// beyondNanos matches a fraction of a second that is more precise than a nanosecond. time.Parse would silently drop
// the extra digits.
var beyondNanos = regexp.MustCompile(`[.,]\d{9}0*[1-9]`)

// formatDecimal formats the bytes of an Avro decimal as text, such as 12.50. The caller writes the text as a JSON string,
// because JSON parsers may round a number to a double.
func (t *avroType) formatDecimal(b []byte) (string, error) {
	const digitsPerByte = 3 // rounded up
	if len(b)*digitsPerByte+t.scaleSize() > maxDigits {
		return "", fmt.Errorf("it is a decimal of more than %d digits", maxDigits/digitsPerByte)
	}
	return avro.RatFromBytes(b, t.scale).FloatString(max(t.scale, 0)), nil
}

// scaleSize returns the absolute value of the scale, which is negative for some of Oracle's numbers.
func (t *avroType) scaleSize() int { return max(t.scale, -t.scale) }

// parseDecimal converts a JSON number or string to the bytes of an Avro decimal: the unscaled integer in two's complement.
func (t *avroType) parseDecimal(path string, v any) ([]byte, error) {
	r, ok := exact(v)
	if !ok || t.scaleSize() > maxDigits {
		return nil, errorAt(path, `expected a decimal, such as "12.50"`)
	}
	r.Quo(r, avro.RatFromBytes([]byte{1}, t.scale))
	n := r.Num()
	switch {
	case t.precision == 0 && !r.IsInt():
		return nil, errorAt(path, "the decimal would be rounded to its scale, %d", t.scale)
	case t.precision > 0 && (!r.IsInt() || len(new(big.Int).Abs(n).String()) > t.precision):
		return nil, errorAt(path, "the decimal may have %d digits, %d of them after the point", t.precision, t.scale)
	}
	magnitude := n
	if n.Sign() < 0 {
		magnitude = new(big.Int).Not(n)
	}
	size := magnitude.BitLen()/8 + 1
	if t.kind == "fixed" {
		if size > t.size || t.size > maxDigits {
			return nil, errorAt(path, "the decimal does not fit into %d bytes", t.size)
		}
		size = t.size
	}
	return n.Mod(n, new(big.Int).Lsh(big.NewInt(1), uint(8*size))).FillBytes(make([]byte, size)), nil
}
