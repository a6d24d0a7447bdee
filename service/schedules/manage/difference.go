package manage

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/calendar"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/service/recordview"
)

const (
	// An excerpt of a long text has excerptLength characters, and begins excerptLead before the first one that differs.
	excerptLength = 200
	excerptLead   = 40
)

// Difference is a field that a change alters. Old and New are masked and shortened, and empty if the field is not set.
type Difference struct {
	Field string `json:"field"`
	Old   string `json:"old"`
	New   string `json:"new"`
}

// String implements fmt.Stringer.
func (d Difference) String() string {
	return d.Field + ": " + cmp.Or(d.Old, "(none)") + " -> " + cmp.Or(d.New, "(none)")
}

// differences returns the names of the fields in which two records of a schedule differ. A nil record counts as a tombstone.
func differences(a, b *delay.Record) []string {
	if gone := func(r *delay.Record) bool { return r == nil || r.Value == nil }; gone(a) && gone(b) {
		return nil
	} else if gone(a) || gone(b) {
		return []string{"existence"}
	}
	var parser spec.Parser
	return parse(&parser, a, spec.FileOf(a)).differences(parse(&parser, b, spec.FileOf(b)))
}

// comparand is what a record says about its schedule. An invalid one has what could be read.
type comparand struct {
	spec.Definition

	problem error
	file    spec.File
}

func parse(parser *spec.Parser, rec *delay.Record, file spec.File) *comparand {
	d, _, problem := parser.Parse(rec)
	return &comparand{d, problem, file}
}

func (x *comparand) differences(y *comparand) (fields []string) {
	add := func(field string, same bool) {
		if !same {
			fields = append(fields, field)
		}
	}
	add("validity", fmt.Sprint(x.problem) == fmt.Sprint(y.problem))
	add("target", x.Target == y.Target)
	add("cron", x.Cron == y.Cron)
	add("every", x.Every == y.Every && x.Days == y.Days && x.Months == y.Months)
	add("zone", x.Zone == y.Zone)
	add("start", x.Start == y.Start)
	add("end", x.End == y.End)
	add("missed", x.Missed == y.Missed)
	add("jitter", x.Jitter == y.Jitter)
	add("paused", x.Paused == y.Paused)
	add("value", bytes.Equal(x.Value, y.Value))
	add("headers", slices.EqualFunc(x.Headers, y.Headers, sameHeader))
	add("file", x.file == y.file)
	return fields
}

func sameHeader(g, h delay.Header) bool {
	return bytes.Equal(g.Key, h.Key) && bytes.Equal(g.Value, h.Value) && (g.Value == nil) == (h.Value == nil)
}

// showDifferences returns the old and new texts of those fields that have one.
func (s *Service) showDifferences(fields []string, old, next *comparand) (shown []Difference) {
	for _, field := range fields {
		before := s.showField(field, old, next)
		after := s.showField(field, next, old)
		if before+after != "" {
			shown = append(shown, Difference{field, excerpt(before, after), excerpt(after, before)})
		}
	}
	return shown
}

// showField formats a field of d. It leaves out the headers that other has too.
func (s *Service) showField(field string, d, other *comparand) string {
	switch field {
	case "target":
		return d.Target
	case "cron":
		return d.Cron
	case "every":
		return interval(&d.Definition)
	case "zone":
		return d.Zone
	case "start":
		return showTime(d.Start, d.Zone)
	case "end":
		return showTime(d.End, d.Zone)
	case "missed":
		return string(d.Missed)
	case "jitter":
		return duration(d.Jitter)
	case "paused":
		return strconv.FormatBool(d.Paused)
	case "file":
		return s.fileName(d.file)
	case "value", "headers":
		_, value, headers := recordview.Show(s.mask, &delay.Record{Key: []byte(d.Name), Value: d.Value, Headers: d.Headers})
		if field == "value" {
			return oneLine(value)
		}
		var texts []string
		for i, h := range headers {
			if !slices.ContainsFunc(other.Headers, func(g delay.Header) bool { return sameHeader(g, d.Headers[i]) }) {
				texts = append(texts, h.Name+"="+oneLine(h))
			}
		}
		return strings.Join(texts, ", ")
	}
	return ""
}

func showTime(ms int64, zoneName string) string {
	if ms == 0 {
		return ""
	}
	zone, _ := calendar.Zone(zoneName) // Ignore the error: an invalid schedule's times are shown in UTC.
	return time.UnixMilli(ms).In(cmp.Or(zone, time.UTC)).Format(runLayout)
}

func oneLine(shown recordview.Shown) string {
	var compact bytes.Buffer
	switch {
	case shown.Masked && shown.Text == "":
		return "***"
	case shown.Form == recordview.FormJSON && json.Compact(&compact, []byte(shown.Text)) == nil:
		return compact.String()
	}
	return shown.Text
}

// excerpt shortens a long text to the place where it begins to differ from other.
func excerpt(text, other string) string {
	a := []rune(text)
	b := []rune(other)
	same := 0
	for same < min(len(a), len(b)) && a[same] == b[same] {
		same++
	}
	if max(len(a), len(b)) > excerptLength && same > excerptLead {
		a = append([]rune("..."), a[same-excerptLead:]...)
	}
	if len(a) > excerptLength {
		a = append(a[:excerptLength], []rune("...")...)
	}
	return string(a)
}
