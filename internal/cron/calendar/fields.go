package calendar

import (
	"fmt"
	"slices"
	"strings"

	cron "github.com/netresearch/go-cron"
)

// The positions of an expression's fields.
const (
	second = iota
	minute
	hour
	day
	month
	weekday
)

// fieldKind describes the values of one field.
type fieldKind struct {
	name        string
	first, last int
	accepts     string // for error messages
}

var fieldKinds = [...]fieldKind{
	second:  {"second", 0, 59, "0 to 59"},
	minute:  {"minute", 0, 59, "0 to 59"},
	hour:    {"hour", 0, 23, "0 to 23"},
	day:     {"day", 1, 31, "1 to 31, L, L-3, LW or 15W"},
	month:   {"month", 1, 12, "1 to 12 or JAN to DEC"},
	weekday: {"weekday", 0, 6, "SUN to SAT, 0 to 7, FRI#3 or FRI#L"},
}

func (k fieldKind) size() int { return k.last - k.first + 1 }

// fields are an expression's fields by position. The second is empty if the expression has five.
type fields [len(fieldKinds)]string

// fieldsOf takes five or six fields.
func fieldsOf(list []string) (f fields) {
	copy(f[len(f)-len(list):], list)
	return f
}

func (f fields) String() string { return strings.TrimSpace(strings.Join(f[:], " ")) }

// with returns f with one field replaced.
func (f fields) with(position int, text string) fields {
	f[position] = text
	return f
}

// parseField returns a schedule that only this field restricts.
func parseField(position int, text string) (*cron.SpecSchedule, error) {
	parsed, err := parser.Parse(fields{"*", "*", "*", "*", "*", "*"}.with(position, text).String())
	schedule, ok := parsed.(*cron.SpecSchedule)
	if err != nil || !ok {
		kind := fieldKinds[position]
		return nil, fmt.Errorf("has %q in its %s field: want %s, with lists, ranges and steps as in 1,3 or 1-5 or */2", text, kind.name, kind.accepts)
	}
	return schedule, nil
}

// values returns the numbers in the bit set of a field, in ascending order.
func values(position int, bits uint64) (list []int) {
	for n := fieldKinds[position].first; n <= fieldKinds[position].last; n++ {
		if bits&(1<<n) != 0 {
			list = append(list, n)
		}
	}
	return list
}

// ranges names ascending numbers. Three or more in a row become one item: the first, through and the last.
func ranges(list []int, through string, name func(int) string) (items []string) {
	for len(list) > 0 {
		n := 1
		for n < len(list) && list[n] == list[0]+n {
			n++
		}
		if n < 3 {
			n = 1
			items = append(items, name(list[0]))
		} else {
			items = append(items, name(list[0])+through+name(list[n-1]))
		}
		list = list[n:]
	}
	return items
}

// items returns the non-empty items of a field's list.
func items(field string) []string {
	return slices.DeleteFunc(strings.Split(field, ","), func(item string) bool { return item == "" })
}
