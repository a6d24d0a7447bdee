package calendar

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

var weekdayNames = []string{"SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"}

var (
	// weekdayNumber matches a weekday that is a number. The number after # or / is none.
	weekdayNumber = regexp.MustCompile(`(^|[,-])\+?\d`)
	// quartzOccurrence and quartzRange match an item of Quartz's weekday field.
	quartzOccurrence = regexp.MustCompile(`^([1-7]|[A-Z]{3})(?:#([1-5L])|L)$`)
	quartzRange      = regexp.MustCompile(`^(\*|[1-7]|[A-Z]{3})(?:-([1-7]|[A-Z]{3}))?(?:/([1-7]))?$`)
)

func weekdayName(n int) string { return weekdayNames[n%7] }

// nameWeekdays writes a set of weekdays, from Sunday as 0, and further items as a field without numbers or steps.
func nameWeekdays(bits uint64, more []string) string {
	return strings.Join(append(ranges(values(weekday, bits), "-", weekdayName), more...), ",")
}

// ownWeekdays returns a valid weekday field with the same days, in names.
func ownWeekdays(field string) string {
	schedule, err := parseField(weekday, field)
	if err != nil {
		return field
	}
	var occurrences []string
	for _, c := range schedule.DowConstraints {
		nth := "L"
		if c.N > 0 {
			nth = strconv.Itoa(c.N)
		}
		occurrences = append(occurrences, weekdayName(c.Weekday)+"#"+nth)
	}
	return nameWeekdays(schedule.Dow, occurrences)
}

// quartzWeekdays returns, in names, the days that a weekday field has in Quartz and EventBridge, where Sunday is 1.
// It returns false if the field is not valid there.
func quartzWeekdays(field string) (string, bool) {
	if !restricts(field) {
		return field, true
	}
	var bits uint64
	var occurrences []string
	for item := range strings.SplitSeq(strings.ToUpper(field), ",") {
		if m := quartzOccurrence.FindStringSubmatch(item); m != nil && quartzWeekday(m[1]) >= 0 {
			occurrences = append(occurrences, weekdayName(quartzWeekday(m[1]))+"#"+cmp.Or(m[2], "L"))
			continue
		}
		days, ok := quartzRangeBits(item)
		if !ok {
			return "", false
		}
		bits |= days
	}
	return nameWeekdays(bits, occurrences), true
}

func quartzRangeBits(item string) (bits uint64, ok bool) {
	m := quartzRange.FindStringSubmatch(item)
	if m == nil {
		return 0, false
	}
	from := m[1]
	to := m[2]
	stepText := m[3]
	if len(from) > 1 && stepText != "" { // Quartz ignores a step after a name, which its author cannot have meant.
		return 0, false
	}
	if from == "*" || to == "" && stepText != "" {
		to = "SAT"
	}
	first := quartzWeekday(strings.Replace(from, "*", "SUN", 1))
	last := quartzWeekday(cmp.Or(to, from))
	if first < 0 || last < 0 {
		return 0, false
	}
	if last < first {
		last += 7
	}
	step, _ := strconv.Atoi(cmp.Or(stepText, "1")) // The pattern allows only a digit.
	for n := first; n <= last; n += step {
		bits |= 1 << (n % 7)
	}
	return bits, true
}

// quartzWeekday converts a name, or a number from Sunday as 1, to a time.Weekday's number. It returns -1 for an unknown name.
func quartzWeekday(text string) int {
	if n, err := strconv.Atoi(text); err == nil {
		return n - 1
	}
	return slices.Index(weekdayNames, text)
}

// longNames shortens the full names of weekdays and months.
var longNames = func() *strings.Replacer {
	var pairs []string
	add := func(name string) { pairs = append(pairs, strings.ToUpper(name), strings.ToUpper(name[:3])) }
	for d := time.Sunday; d <= time.Saturday; d++ {
		add(d.String())
	}
	for m := time.January; m <= time.December; m++ {
		add(m.String())
	}
	return strings.NewReplacer(pairs...)
}()
