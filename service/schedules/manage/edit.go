package manage

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/calendar"
	"delay-scheduler/internal/cron/spec"
)

// Edit says which parts of a schedule the only form of a Request states. The other parts stay as they are.
type Edit struct {
	// Named has the keys of a file, such as "cron" or "value". The form's headers replace those of the same name, or all
	// if "headers" is named.
	Named         map[string]bool
	RemoveHeaders []string
}

// completeEdit turns r into a request with a whole form, and validates that.
func (r *Request) completeEdit(t *topic) ([]spec.Definition, error) {
	f, err := r.Edit.complete(*r.Forms[0], t.find(parseName(r.Forms[0].Name)))
	if err != nil {
		return nil, join([]error{r.problem(0, err)})
	}
	r.Forms = []*Form{f}
	r.Edit = nil
	definitions, _, err := r.validate()
	return definitions, err
}

// complete returns the form f with what it keeps of the current schedule, which is found[0].
func (e *Edit) complete(f Form, found []*version) (*Form, error) {
	if found == nil {
		return &f, nil
	}
	v := found[0]
	old, _, _ := new(spec.Parser).Parse(v.record) // Ignore the error: the edit may correct it.
	start, end := e.keptTimes(&f, &old)
	for _, field := range []struct {
		name, header string
		text         *string
		stored       string
		replaced     bool
	}{
		{"target", delay.HeaderTargetTopic, &f.Target, old.Target, false},
		{"cron", delay.HeaderScheduleCron, &f.Cron, old.Cron, f.Every != ""},
		{"every", delay.HeaderScheduleEvery, &f.Every, interval(&old), f.Cron != ""},
		{"zone", delay.HeaderScheduleZone, &f.Zone, old.Zone, false},
		{"start", delay.HeaderScheduleStart, &f.Start, start, false},
		{"end", delay.HeaderScheduleEnd, &f.End, end, false},
		{"missed", delay.HeaderScheduleMissed, &f.Missed, string(old.Missed), false},
		{"jitter", delay.HeaderScheduleJitter, &f.Jitter, duration(old.Jitter), false},
	} {
		if e.Named[field.name] || field.replaced {
			continue
		}
		if v.problem != nil && field.stored == "" && len(delay.Find(v.record.Headers, field.header)) > 0 {
			return nil, fmt.Errorf("it is invalid, and its %s cannot be kept: give --%[1]s, or clear it with --%[1]s ''", field.name)
		}
		*field.text = field.stored
	}
	f.KeepValue = !e.Named["value"]
	if !e.Named["headers"] {
		f.RawHeaders = e.mergeHeaders(old.Headers, f.RawHeaders)
	}
	if d, _ := f.definition(); e.Named["start"] && !e.Named["end"] && d.End != 0 && d.Start > d.End { // Plan reports an invalid form.
		return nil, fmt.Errorf("the start is after its end, %s, so it would have no run: give scheduler schedules set another --end, or --end '' to clear it", localTime(d.End, d.Zone))
	}
	return &f, nil
}

// keptTimes formats the stored start and end. In another zone both keep their local times, so the last run stays before the end.
func (e *Edit) keptTimes(f *Form, old *spec.Definition) (start, end string) {
	zone, err := calendar.Zone(old.Zone)
	if err != nil || !e.Named["zone"] || cmp.Or(f.Zone, "UTC") == cmp.Or(old.Zone, "UTC") {
		return instant(old.Start), instant(old.End)
	}
	local := func(ms int64) string {
		if ms == 0 {
			return ""
		}
		return time.UnixMilli(ms).In(zone).Format(time.DateTime + ".999")
	}
	return local(old.Start), local(old.End)
}

// mergeHeaders keeps the order of the stored headers, so that stating one again changes nothing.
func (e *Edit) mergeHeaders(stored, given []delay.Header) (merged []delay.Header) {
	byName := map[string][]delay.Header{}
	for _, h := range given {
		byName[string(h.Key)] = append(byName[string(h.Key)], h)
	}
	for _, h := range slices.Concat(stored, given) {
		name := string(h.Key)
		if replacement, named := byName[name]; named {
			merged = append(merged, replacement...)
			byName[name] = nil
		} else if !slices.Contains(e.RemoveHeaders, name) {
			merged = append(merged, h)
		}
	}
	return merged
}
