package notation

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
)

var (
	errSize  = errors.New("a size in bytes or with a unit, such as 256MiB, 256Mi or 256MB")
	errWhole = errors.New("a whole number")
)

// quantity matches a number with an optional unit. It allows an exponent, because Helm renders a million as 1e+06.
var quantity = regexp.MustCompile(`^([+-]?[0-9][0-9_]{0,63}(?:\.[0-9]{1,20})?(?:[eE]\+?[0-9]{1,2})?)\s*([A-Za-z]*)$`)

var sizeUnits = map[string]int64{
	"b": 1, "byte": 1, "bytes": 1,
	"k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12,
	"kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
	"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
}

// Size parses a number of bytes. MiB and Mi are powers of 1024; MB and M are powers of 1000, as
// in Kubernetes. A fraction of a byte is rounded down.
func Size(s string) (int64, error) {
	m := quantity.FindStringSubmatch(strings.TrimSpace(s))
	if m == nil {
		return 0, errSize
	}
	number := m[1]
	unit := m[2]
	factor, known := sizeUnits[strings.ToLower(unit)]
	switch {
	case unit == "" || factor == 1:
		n, err := Whole(number)
		if err != nil {
			return 0, errSize
		}
		return n, nil
	case !known:
		return 0, errSize
	case len(unit) == 1 && unit == strings.ToLower(unit):
		return 0, fmt.Errorf("the unit %[1]siB (powers of 1024) or %[1]sB (powers of 1000), because Kubernetes and the JVM read %s differently", strings.ToUpper(unit), unit)
	}
	r := exact(number)
	r.Mul(r, big.NewRat(factor, 1))
	n := new(big.Int).Quo(r.Num(), r.Denom())
	if !n.IsInt64() {
		return 0, errSize
	}
	return n.Int64(), nil
}

// Whole parses a decimal integer, also as 1_000, 1000.0 or 1e3.
func Whole(s string) (int64, error) {
	m := quantity.FindStringSubmatch(strings.TrimSpace(s))
	if m == nil || m[2] != "" || strings.HasSuffix(m[1], ".000") { // 1.000 is a thousand in German
		return 0, errWhole
	}
	r := exact(m[1])
	if !r.IsInt() || !r.Num().IsInt64() {
		return 0, errWhole
	}
	return r.Num().Int64(), nil
}

// exact converts a number that the quantity pattern matched to a rational. A float64 would round large sizes.
func exact(number string) *big.Rat {
	r, _ := new(big.Rat).SetString(strings.ReplaceAll(number, "_", ""))
	return r
}
