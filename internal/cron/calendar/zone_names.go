package calendar

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

var (
	zoneOffset = regexp.MustCompile(`^(GMT|UTC|UT)? *([+-])(\d\d?)(?::?(\d\d))?$`)
	zoneWord   = regexp.MustCompile(`[a-z]+`)
)

// usualZones has the zones that people commonly write for a region's local time, although they keep standard time all year.
var usualZones = map[string]string{
	"EST": "America/New_York for Eastern Time",
	"MST": "America/Denver for Mountain Time, or America/Phoenix for Arizona",
}

// ReviewZone returns a warning if a valid zone is probably not the one that its author meant, or "".
func ReviewZone(name string) string {
	usual, found := usualZones[name]
	if !found {
		return ""
	}
	return fmt.Sprintf("time zone %s has no daylight saving time: write %s", name, usual)
}

// TranslateZone returns the IANA name of a zone that is written in another way, if that has only one meaning.
// A name that Zone accepts is returned as it is.
func TranslateZone(name string) (string, error) {
	_, unknown := Zone(name)
	if unknown == nil {
		return name, nil
	}
	upper := strings.ToUpper(name)
	if m := zoneOffset.FindStringSubmatch(upper); m != nil {
		return offsetZone(name, m[1], m[2], m[3], m[4])
	}
	if upper == "Z" || upper == "UT" {
		return "UTC", nil
	}
	title := zoneWord.ReplaceAllStringFunc(strings.ReplaceAll(strings.ToLower(name), " ", "_"), func(word string) string {
		return strings.ToUpper(word[:1]) + word[1:]
	})
	for _, candidate := range []string{strings.Replace(upper, "ETC/", "Etc/", 1), title} {
		if _, err := Zone(candidate); err == nil {
			return candidate, nil
		}
	}
	return "", unknown
}

// offsetZone names the zone with a fixed offset. The names in Etc have POSIX's sign, which is the opposite of ISO 8601's.
func offsetZone(name, prefix, sign, hourText, minuteText string) (string, error) {
	hours, _ := strconv.Atoi(hourText) // The pattern allows only digits.
	wholeHours := cmp.Or(minuteText, "00") == "00"
	if hours == 0 && wholeHours {
		return "UTC", nil
	}
	direction := "ahead of"
	opposite := "-"
	if sign == "-" {
		direction = "behind"
		opposite = "+"
	}
	etc := "Etc/GMT" + opposite + strconv.Itoa(hours)
	if _, err := Zone(etc); err != nil || !wholeHours {
		return "", fmt.Errorf("time zone %q is an offset without an IANA name: use a city's zone, such as Asia/Kolkata", name)
	}
	if prefix != "" {
		return "", fmt.Errorf("time zone %q has opposite meanings in Java and POSIX: use a city's zone, such as Asia/Singapore, or %s, which is %d h %s UTC",
			name, etc, hours, direction)
	}
	return etc, nil
}
