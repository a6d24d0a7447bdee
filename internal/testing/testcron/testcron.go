// Package testcron generates cron expressions in the dialects of Unix cron, Spring, Quartz and EventBridge, with common
// mistakes. It has no state.
package testcron

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
)

type field struct {
	first, last int
	names       []string // from first on
}

var (
	sixty    = field{0, 59, nil}
	hours    = field{0, 23, nil}
	days     = field{1, 31, nil}
	months   = field{1, 12, strings.Fields("JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC")}
	weekdays = field{0, 7, strings.Fields("SUN MON TUE WED THU FRI SAT SUN")}
)

// Expression returns a random expression, which may be invalid in any dialect.
func Expression(r *rand.Rand) string {
	day, weekday := pick(r, "*", "?"), pick(r, "*", "?", "?")
	switch r.IntN(7) {
	case 0, 1:
		day = days.list(r)
	case 2:
		day = pick(r, "L", "LW", fmt.Sprintf("L-%d", r.IntN(31)), days.value(r, false)+"W", days.value(r, false)+",L", "L-2W")
	case 3, 4:
		day, weekday = weekday, weekdays.list(r)
	case 5:
		day = weekday
		weekday = weekdays.value(r, r.IntN(2) == 0) + pick(r, "L", "#L", "#1", "#2", "#4", "#5")
	}
	month := "*"
	if r.IntN(3) == 0 {
		month = months.list(r)
	}
	list := []string{pick(r, "0", "0", "0", sixty.list(r)), pick(r, "0", "30", sixty.list(r)), pick(r, "2", "9", hours.list(r)), day, month, weekday}
	switch r.IntN(12) {
	case 0:
		list = list[1:]
	case 1:
		list = append(list[1:], "*")
	case 2, 3:
		list = append(list, pick(r, "*", "*", "*", "2030"))
	case 4:
		return strings.Replace(strings.Join(list[r.IntN(2):], " "), ",", pick(r, ", ", " ,", ",,"), 1)
	case 5:
		return strings.ToLower(strings.Join(list, " "))
	}
	return strings.Join(list, " ")
}

func pick(r *rand.Rand, choices ...string) string { return choices[r.IntN(len(choices))] }

func (f field) value(r *rand.Rand, named bool) string {
	n := r.IntN(f.last - f.first + 1)
	if named && f.names != nil {
		return f.names[n]
	}
	return strconv.Itoa(f.first + n)
}

func (f field) list(r *rand.Rand) string {
	named := r.IntN(2) == 0
	from, to := f.value(r, named), f.value(r, named)
	size := f.last - f.first + 1
	step := "/" + pick(r, "1", "2", "3", strconv.Itoa(size), strconv.Itoa(1+r.IntN(size+2)))
	item := pick(r, "*", from, from, from+"-"+to, from+"-"+to, "*"+step, from+step, from+"-"+to+step)
	if item != "*" && r.IntN(4) == 0 {
		return item + "," + f.value(r, named)
	}
	return item
}
