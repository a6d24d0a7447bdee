package preflight

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/internal/base/human"
)

const day = 24 * time.Hour

// Long formats a duration for people to read, in the largest unit that fits, up to days.
func Long(d time.Duration) string {
	switch {
	case d >= day && d%day == 0:
		return strconv.FormatInt(int64(d/day), 10) + "d"
	case d >= 2*day:
		return fmt.Sprintf("%.1fd", d.Hours()/24)
	case d >= time.Minute:
		s := d.Round(time.Second).String()
		if strings.HasSuffix(s, "m0s") {
			s = strings.TrimSuffix(s, "0s")
		}
		if strings.HasSuffix(s, "h0m") {
			s = strings.TrimSuffix(s, "0m")
		}
		return s
	case d >= time.Second:
		return d.Round(100 * time.Millisecond).String()
	}
	return d.Round(time.Millisecond).String()
}

func size(n int64) string {
	for _, u := range []struct {
		name  string
		bytes int64
	}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}} {
		if n >= u.bytes {
			return strconv.FormatFloat(float64(n*10/u.bytes)/10, 'f', -1, 64) + u.name
		}
	}
	return strconv.FormatInt(n, 10) + " bytes"
}

const maxNames = 5

// listNames joins the first maxNames names and counts the rest.
func listNames(names []string) string { return human.List(names, maxNames) }

// listPartitions is like listNames for partition numbers, which it sorts.
func listPartitions(partitions []int32) string {
	var names []string
	for _, p := range slices.Sorted(slices.Values(partitions)) {
		names = append(names, strconv.Itoa(int(p)))
	}
	return listNames(names)
}
