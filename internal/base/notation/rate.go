package notation

import (
	"errors"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// The bounds of a rate's count and period. They keep the arithmetic on rates from overflowing.
const (
	maxRateCount  = 1_000_000_000
	maxRatePeriod = 100 * 365 * 24 * time.Hour
)

var (
	errRate        = errors.New("a rate such as 500/s, 30/m, 100/h or 0.5/s")
	errRateGrouped = errors.New("a rate without a thousands separator or three zeros as decimals, such as 1000/s or 1/s")
	errRatePeriod  = errors.New("a rate for a period of whole seconds, such as 500/s, 30/m or 100/15m")
	errRateDigits  = errors.New("a rate of at most 1000000000 in its period, with at most nine digits, such as 500/s or 0.25/s")

	// rate matches a number with an optional period. It allows an exponent, because Helm renders a million as 1e+06.
	rate = regexp.MustCompile(`^\+?((?:[0-9][0-9_]{0,63}(?:\.[0-9]{1,20})?|\.[0-9]{1,20})(?:[eE][+-]?[0-9]{1,2})?)(?:(?:\s*/\s*|\s+per\s+)([0-9]*) *(\pL+))?$`)
)

// Rate is a number of records in a period. A fraction is kept as whole numbers: 0.3/s is 3 in 10 s.
type Rate struct {
	Count int
	Per   time.Duration
}

// ParseRate parses a rate such as 500/s, 30/m, 0.5/s, 100/15m or "10 per hour". The second argument is the period to assume for
// a bare number.
func ParseRate(s string, plain time.Duration) (Rate, error) {
	m := rate.FindStringSubmatch(strings.TrimSpace(s))
	if m == nil {
		return Rate{}, errRate
	}
	number := m[1]
	times := m[2]
	unit := m[3]
	if strings.HasSuffix(number, ".000") { // 1.000 is a thousand in German
		return Rate{}, errRateGrouped
	}
	per := plain
	if unit != "" {
		if times == "" {
			times = "1"
		}
		var err error
		switch per, err = termDuration(times, unit); {
		case errors.Is(err, errCapitalM):
			return Rate{}, errors.New("m for minutes, such as 30/m, because M can mean minutes or months")
		case errors.Is(err, errDuration):
			return Rate{}, errRate
		case err != nil, per == 0, per%time.Second != 0, per > maxRatePeriod:
			return Rate{}, errRatePeriod
		}
	}
	count := exact(number)
	if count.Num().Cmp(big.NewInt(maxRateCount)) > 0 || count.Denom().Cmp(big.NewInt(int64(maxRatePeriod/per))) > 0 {
		return Rate{}, errRateDigits
	}
	return Rate{Count: int(count.Num().Int64()), Per: per * time.Duration(count.Denom().Int64())}, nil
}

// PerSecond returns the rate in records per second.
func (r Rate) PerSecond() float64 { return float64(r.Count) / r.Per.Seconds() }

// String formats the rate in a form that ParseRate reads, such as 30/m or 3/10s.
func (r Rate) String() string {
	times := r.Per / time.Second
	unit := "s"
	for _, u := range []struct {
		factor time.Duration
		name   string
	}{{60, "m"}, {60, "h"}, {24, "d"}} {
		if times%u.factor != 0 {
			break
		}
		times /= u.factor
		unit = u.name
	}
	if times != 1 {
		unit = strconv.FormatInt(int64(times), 10) + unit
	}
	return strconv.Itoa(r.Count) + "/" + unit
}

// PerSecond parses a rate and returns it in records per second. A number without a period may be any float, even negative or
// NaN, so the caller must check its range.
func PerSecond(s string) (float64, error) {
	if v, err := strconv.ParseFloat(strings.TrimSpace(s), 64); err == nil {
		return v, nil
	}
	r, err := ParseRate(s, time.Second)
	if err != nil {
		return 0, err
	}
	return r.PerSecond(), nil
}

// FormatPerSecond formats a rate that is given in records per second. It uses minutes, hours or days if that gives
// a whole number, as in 10/m.
func FormatPerSecond(v float64) string {
	for _, per := range []time.Duration{time.Second, time.Minute, time.Hour, 24 * time.Hour} {
		if r := (Rate{Count: int(min(v*per.Seconds(), maxRateCount) + 0.5), Per: per}); r.PerSecond() == v {
			return r.String()
		}
	}
	return strconv.FormatFloat(v, 'f', -1, 64) + "/s"
}

// RateFlag is a command-line flag's value in records a second.
type RateFlag float64

// Set parses the flag's text as PerSecond does.
func (f *RateFlag) Set(s string) error {
	v, err := PerSecond(s)
	if err != nil {
		return errors.New("want " + err.Error())
	}
	*f = RateFlag(v)
	return nil
}

// String returns the rate in records per second, without a unit.
func (f *RateFlag) String() string { return strconv.FormatFloat(float64(*f), 'g', -1, 64) }

// Type names the value in a command's help.
func (*RateFlag) Type() string { return "rate" }
