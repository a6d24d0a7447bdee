package manage

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/cron/calendar"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/service/recordview"
)

// maxDraft limits the bytes of a draft's value, and of its headers. Both then fit in a request, even if a browser sends
// six bytes for each.
const maxDraft = 64 << 10

// Draft returns the schedule as a Form for a person to edit. Content that is masked, or that a text field would alter, is
// left out, and KeepValue or KeepHeaders is set instead. Each of its RawHeaders can be written as one line NAME=VALUE.
func (d *Detail) Draft() Form { return d.draft }

// Version identifies the record that the Draft was made from, for Request.Base.
func (d *Detail) Version() string { return d.version }

// noVersion is the version of a schedule that does not exist.
const noVersion = "none"

// versionOf uses the record's position, because a hash of its content would let its reader guess masked values.
func versionOf(found []*version) string {
	if found == nil {
		return noVersion
	}
	return fmt.Sprintf("%d/%d/%d", found[0].partition, found[0].offset, found[0].written)
}

// OutdatedError means that a schedule has changed since Request.Base. It wraps ErrConflict.
type OutdatedError struct {
	Current string // the Request.Base with which the request would overwrite that change
}

func (e *OutdatedError) Error() string {
	if e.Current == noVersion {
		return "the schedule no longer exists: someone has deleted it since you opened this form"
	}
	return "someone has changed the schedule since you opened this form, and saving could undo that"
}

func (e *OutdatedError) Unwrap() error { return ErrConflict }

func (s *Service) draft(printed string, rec *delay.Record) Form {
	d, _, _ := new(spec.Parser).Parse(rec) // Ignore the error: the draft of an invalid schedule has what could be read.
	f := Form{
		Name: printed, Target: d.Target, Cron: strings.NewReplacer("\r", " ", "\n", " ").Replace(d.Cron), Every: interval(&d), Zone: d.Zone,
		Start: localTime(d.Start, d.Zone), End: localTime(d.End, d.Zone), Missed: string(d.Missed), Jitter: duration(d.Jitter),
	}
	if strings.ContainsFunc(printed, isMistyped) {
		f.Name = "hex:" + hex.EncodeToString(rec.Key)
	}
	_, value, headers := recordview.Show(s.mask, &delay.Record{Value: d.Value, Headers: d.Headers})
	f.KeepValue = len(d.Value) > 0 && !isEditable(value, string(d.Value))
	if !f.KeepValue {
		f.Value = string(d.Value)
	}
	size := 0
	for i, h := range d.Headers {
		name := string(h.Key)
		line := name + "=" + string(h.Value)
		size += len(line)
		if size > maxDraft || h.Value == nil || !isEditable(headers[i], line) || strings.Contains(line, "\n") ||
			name == "" || name != strings.TrimSpace(name) || strings.Contains(name, "=") {
			f.KeepHeaders = true
			return f
		}
	}
	f.RawHeaders = d.Headers
	return f
}

// isEditable reports whether text may be shown in full and comes back unchanged from a text area. A carriage return does not.
func isEditable(shown recordview.Shown, text string) bool {
	return !shown.Masked && !shown.Cut && len(text) <= maxDraft && utf8.ValidString(text) &&
		!strings.ContainsFunc(text, func(c rune) bool { return !unicode.IsGraphic(c) && c != '\n' && c != '\t' })
}

func instant(ms int64) string {
	if ms == 0 {
		return ""
	}
	return time.UnixMilli(ms).UTC().Format(time.RFC3339Nano)
}

// localTime is like instant, but in a zone. The text has an offset only if daylight saving repeats that time.
func localTime(ms int64, zoneName string) string {
	zone, err := calendar.Zone(zoneName)
	if ms == 0 || zoneName == "" || err != nil {
		return instant(ms)
	}
	t := time.UnixMilli(ms).In(zone)
	text := t.Format(time.DateTime + ".999")
	if _, err := notation.Instant(text, t, notation.Today); err != nil {
		return t.Format(time.RFC3339Nano)
	}
	return text
}

// interval formats the schedule's interval. It returns "" if there is none.
func interval(d *spec.Definition) string {
	switch {
	case d.Days != 0:
		return notation.FormatCalendarDays(d.Days)
	case d.Months != 0:
		return notation.FormatMonths(d.Months)
	}
	return duration(d.Every)
}

// inherit copies to d what the form keeps of the current schedule, which is found[0].
func (f *Form) inherit(d *spec.Definition, found []*version, parser *spec.Parser) error {
	if found != nil && f.Paused == nil {
		d.Paused = found[0].Paused
	}
	if !f.KeepValue && !f.KeepHeaders {
		return nil
	}
	if found == nil {
		return errors.New("it no longer exists, so its value and headers cannot be kept: enter new ones")
	}
	old, _, _ := parser.Parse(found[0].record) // Ignore the error: planVersion validates the result.
	if f.KeepValue {
		d.Value = old.Value
	}
	if f.KeepHeaders {
		d.Headers = old.Headers
	}
	return nil
}
