package manage

import (
	"fmt"
	"strings"
	"time"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/cron/calendar"
	"delay-scheduler/internal/cron/spec"
)

// useCalendarDays makes an interval that f gives in days or weeks keep the start's local time. d is what f defines, and has that
// interval as elapsed time, which is what 7d means in a record.
//
// A schedule that is stored with the same elapsed time keeps it. Otherwise an unchanged file would move its runs by an hour, and
// could repeat one.
func (p *Plan) useCalendarDays(f *Form, d *spec.Definition) {
	days := notation.WholeDays(strings.Trim(f.Every, "\" \t\r\n"))
	if days == 0 || d.Zone == "" || d.Start == 0 {
		return
	}
	if found := p.topic.find(d.Name); found == nil || found[0].Every != d.Every {
		d.Days = days
		d.Every = 0
		return
	}
	zone, _ := calendar.Zone(d.Zone) // The form is valid.
	if _, change := time.UnixMilli(p.now).In(zone).ZoneBounds(); !change.IsZero() {
		p.warn(f.Name, fmt.Sprintf("it stays at %s of elapsed time, so its local time shifts when the clocks change: to prevent that, set every to %q",
			duration(d.Every), notation.FormatCalendarDays(days)))
	}
}
