package calendar

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// lastWeekday matches the last such weekday of a month, as Spring and Quartz write it.
var lastWeekday = regexp.MustCompile(`^([0-7]|[A-Z]{3})L$`)

// Translate rewrites an expression of another cron dialect as one that Parse accepts, if it has only one meaning. Otherwise the
// error says why not. An expression that Parse accepts is returned as it is, and Review says whether it is in doubt.
//
// Parse itself must not accept more, because every release must read a stored schedule alike.
func Translate(expr string) (string, error) {
	_, parseErr := Parse(expr, "")
	if parseErr == nil {
		return expr, nil
	}
	if len(expr) > maxLength || strings.ContainsAny(expr, "=@") {
		return "", parseErr
	}
	if why := shiftedFields(expr); why != "" {
		return "", fmt.Errorf("cron expression %q %s", expr, why)
	}
	list := strings.Fields(expr)
	if len(list) < 5 || len(list) > 7 {
		return "", parseErr
	}
	f, err := translateFields(list)
	if err != nil {
		return "", fmt.Errorf("cron expression %q %w", expr, err)
	}
	if _, err := Parse(f.String(), ""); err != nil {
		return "", err
	}
	return f.String(), nil
}

// translateFields takes five to seven fields. Its errors continue a sentence that begins with the expression.
func translateFields(list []string) (f fields, err error) {
	f = fieldsOf(list[:min(len(list), len(f))])
	if len(list) > len(f) {
		f, err = withoutYear(f, list[len(f)])
		if err != nil {
			return f, err
		}
	}
	for position, field := range f {
		if field == "" {
			continue
		}
		parts := strings.Split(field, ",")
		for i, item := range parts {
			parts[i], err = f.translateItem(position, item)
			if err != nil {
				return f, err
			}
		}
		f[position] = strings.Join(parts, ",")
		if _, err := parseField(position, f[position]); err != nil {
			return f, err
		}
	}
	return f, nil
}

// withoutYear translates the first six of Quartz's seven fields.
func withoutYear(f fields, year string) (fields, error) {
	if restricts(year) {
		return f, fmt.Errorf("has the seventh field %q: remove it, and give the years as the schedule's start and end", year)
	}
	if !weekdayNumber.MatchString(f[weekday]) {
		return f, nil
	}
	names, ok := quartzWeekdays(f[weekday])
	if !ok || f[day] != "?" {
		return f, errors.New("has seven fields but is not Quartz's, so its weekday numbers have no certain meaning: write names such as MON-FRI")
	}
	return f.with(weekday, names), nil
}

// translateItem translates one item of a field's list. It returns an item that it does not know as it is.
func (f fields) translateItem(position int, item string) (string, error) {
	if _, err := parseField(position, item); err == nil || item == "" {
		return item, nil
	}
	short := longNames.Replace(strings.ToUpper(item))
	if position == weekday && strings.HasSuffix(short, "L") {
		return f.translateLastWeekday(short)
	}
	if strings.HasPrefix(short, "/") {
		short = "*" + short
	}
	span, stepText, _ := strings.Cut(short, "/")
	step, _ := strconv.Atoi(stepText) // Without a valid step, parseField decides.
	kind := fieldKinds[position]
	if _, err := parseField(position, short); err == nil {
		return short, nil
	}
	if _, err := parseField(position, span); err != nil || step < 2 {
		return item, nil //nolint:nilerr // translateFields reports the whole field
	}
	if step > kind.size() {
		return "", fmt.Errorf("has the step %d in its %s field, which starts again after %d values: use an interval (every) instead of cron", step, kind.name, kind.size())
	}
	// The step is too long for a second value.
	first, _, _ := strings.Cut(span, "-")
	if !restricts(first) {
		return strconv.Itoa(kind.first), nil
	}
	if position == weekday || first[0] >= 'A' { // Spring and Quartz differ on such steps.
		return "", fmt.Errorf("has a step in %s that is too long for the range: list the %ss", item, kind.name)
	}
	return first, nil
}

func (f fields) translateLastWeekday(item string) (string, error) {
	m := lastWeekday.FindStringSubmatch(item)
	switch {
	case item == "L":
		return "", errors.New("has L as a weekday, which is Saturday in Quartz: write SAT, or FRI#L for the last Friday of the month")
	case m == nil:
		return item, nil
	}
	own := ownWeekdays(m[1] + "#L")
	if quartz, ok := quartzWeekdays(item); ok && quartz != own && f[day] == "?" {
		return "", fmt.Errorf("has the weekday %s, which is %s in Spring and %s in Quartz: write one of those", item, own, quartz)
	}
	return own, nil
}
