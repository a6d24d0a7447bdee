package calendar

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"
)

// maxListedTimes is the most times of day that Words lists one by one.
const maxListedTimes = 6

// Words says when the expression fires, such as "at 09:00, on Monday to Friday". It describes the parsed values, not the text.
func (c *Cron) Words() string {
	s, ok := c.wall.(*cron.SpecSchedule)
	if !ok {
		return ""
	}
	text := timeWords(values(second, s.Second), values(minute, s.Minute), values(hour, s.Hour)) + ", " + dayWords(s)
	if months := values(month, s.Month); !isAll(month, months) {
		text += ", in " + enumerate(ranges(months, " to ", func(n int) string { return time.Month(n).String() }))
	}
	return text
}

func timeWords(seconds, minutes, hours []int) string {
	onTheMinute := len(seconds) == 1 && seconds[0] == 0
	if len(seconds)*len(minutes)*len(hours) <= maxListedTimes {
		return "at " + enumerate(timesOfDay(seconds, minutes, hours, onTheMinute))
	}
	text, repeats := unitWords(minute, minutes)
	if !onTheMinute {
		text, repeats = unitWords(second, seconds)
		switch {
		case !isAll(minute, minutes):
			text += " of " + numbered(minute, minutes)
			repeats = false
		case !repeats:
			text += " of every minute"
			repeats = true
		}
	}
	switch {
	case !isAll(hour, hours):
		return text + " of " + numbered(hour, hours)
	case !repeats:
		return text + " of every hour"
	}
	return text
}

func timesOfDay(seconds, minutes, hours []int, onTheMinute bool) (times []string) {
	for _, h := range hours {
		for _, m := range minutes {
			for _, s := range seconds {
				text := fmt.Sprintf("%02d:%02d", h, m)
				if !onTheMinute {
					text += fmt.Sprintf(":%02d", s)
				}
				times = append(times, text)
			}
		}
	}
	return times
}

// unitWords describes seconds or minutes. repeats says that they are evenly spaced from 0, also across the next minute or hour.
func unitWords(position int, list []int) (text string, repeats bool) {
	kind := fieldKinds[position]
	step := kind.size() / len(list)
	repeats = len(list) > 1 && step*len(list) == kind.size()
	for i, n := range list {
		repeats = repeats && n == i*step
	}
	switch {
	case !repeats:
		return "at " + numbered(position, list), false
	case step == 1:
		return "every " + kind.name, true
	}
	return fmt.Sprintf("every %d %ss", step, kind.name), true
}

func dayWords(s *cron.SpecSchedule) string {
	var list []string
	days := values(day, s.Dom)
	weekdays := values(weekday, s.Dow)
	switch {
	case !isAll(day, days):
		if days != nil {
			list = append(list, numbered(day, days))
		}
		for _, c := range s.DomConstraints {
			list = append(list, specialDayWords(c))
		}
		return "on " + enumerate(list) + " of the month"
	case !isAll(weekday, weekdays):
		list = ranges(weekdays, " to ", func(n int) string { return time.Weekday(n).String() })
		for _, c := range s.DowConstraints {
			nth := []string{"last", "first", "second", "third", "fourth", "fifth"}[max(c.N, 0)]
			list = append(list, fmt.Sprintf("the %s %s of the month", nth, time.Weekday(c.Weekday)))
		}
		return "on " + enumerate(list)
	}
	return "every day"
}

func specialDayWords(c cron.DomConstraint) string {
	switch c.Type {
	case cron.DomLastOffset:
		return fmt.Sprintf("the day that is %d before the last day", c.N)
	case cron.DomLastWeekday:
		return "the last weekday (Monday to Friday)"
	case cron.DomNearestWeekday:
		return fmt.Sprintf("the weekday (Monday to Friday) nearest to day %d", c.N)
	default:
		return "the last day"
	}
}

func isAll(position int, list []int) bool { return len(list) == fieldKinds[position].size() }

func number(n int) string { return strconv.Itoa(n) }

// numbered returns a text such as "minute 5" or "hours 9 to 17".
func numbered(position int, list []int) string {
	name := fieldKinds[position].name
	if len(list) > 1 {
		name += "s"
	}
	return name + " " + enumerate(ranges(list, " to ", number))
}

func enumerate(list []string) string {
	last := len(list) - 1
	if last < 1 {
		return strings.Join(list, "")
	}
	return strings.Join(list[:last], ", ") + " and " + list[last]
}
