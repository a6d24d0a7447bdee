// Package pendingfilter parses filters, positions and due times of pending records for the command
// line, the HTTP API and the console, so that all three accept the same forms. It has no state.
package pendingfilter

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/recordview/contentfilter"
)

// ServerPatterns is the most values in each list of a filter sent to the HTTP API or the console.
// Each pattern is tried on every record, which takes CPU from the scheduler in the same process.
const ServerPatterns = 100

// Form is a pending.Filter as the user wrote it. A nil field was not given. An empty value is never
// ignored, so an unset variable in a script cannot widen a filter.
//
// Each value of Sources and Targets may be a comma-separated list. Key and Name are read by notation.ParseKey.
// Fields, Headers and Payload are those of a contentfilter.Filter.
type Form struct {
	Sources          []string `json:"sources,omitempty"`
	Targets          []string `json:"targets,omitempty"`
	Key              *string  `json:"key,omitempty"`
	KeyHex           *string  `json:"key_hex,omitempty"`
	Name             *string  `json:"name,omitempty"`
	DelayID          *string  `json:"delay_id,omitempty"`
	DueFrom          *string  `json:"due_from,omitempty"`
	DueBefore        *string  `json:"due_before,omitempty"`
	KeyPartitionOnly bool     `json:"key_partition_only,omitempty"`
	Fields           []string `json:"fields,omitempty"`
	Headers          []string `json:"headers,omitempty"`
	Payload          *string  `json:"payload,omitempty"`
}

// Parse validates the form and converts it to a filter. A time without a zone gets the zone of the argument
// now. maxPatterns limits the number of values in each list; 0 is no limit. Do not use the
// filter after an error: it may lack the invalid values, and so select too many records.
func (form *Form) Parse(now time.Time, maxPatterns int) (pending.Filter, notation.FieldErrors) {
	var errs notation.FieldErrors
	f := pending.Filter{
		Sources: patterns(&errs, "sources", form.Sources, maxPatterns), Targets: patterns(&errs, "targets", form.Targets, maxPatterns),
		KeyPartitionOnly: form.KeyPartitionOnly,
	}
	key, err := notation.KeyOf(form.Key, form.KeyHex)
	errs.Add("key_hex", err)
	if key != nil {
		f.Key = append([]byte{}, key.Bytes...)
		f.NullKey = key.Bytes == nil
		f.CutKey = key.Cut
	}
	if form.Name != nil {
		f.Name = append([]byte{}, notation.ParseKey(*form.Name).Bytes...)
		if len(f.Name) == 0 || len(f.Name) > delay.MaxName {
			errs.Add("name", fmt.Errorf("is %.40q: the name has %d bytes, must have 1 to %d", *form.Name, len(f.Name), delay.MaxName))
		}
	}
	if form.DelayID != nil {
		f.ID, err = pending.ParseID(*form.DelayID)
		errs.Add("delay_id", err)
	}
	if form.DueFrom != nil {
		// Allow due_from to be before the Unix epoch: in time zones ahead of UTC, the date 1970-01-01 begins before it.
		f.DueFrom, err = parseTime(*form.DueFrom, now, notation.Today, time.Time{}.Add(time.Millisecond))
		errs.Add("due_from", err)
	}
	if form.DueBefore != nil {
		f.DueBefore, err = parseTime(*form.DueBefore, now, notation.Today, time.UnixMilli(0))
		if err == nil && !f.DueFrom.Before(f.DueBefore) {
			err = fmt.Errorf("is %.60q, so the due range is empty: must be later than %s", *form.DueBefore, f.DueFrom.Format(time.RFC3339Nano))
		}
		errs.Add("due_before", err)
	}
	f.Content = form.content(&errs, maxPatterns)
	return f, errs
}

func (form *Form) content(errs *notation.FieldErrors, limit int) contentfilter.Filter {
	f := contentfilter.Filter{Fields: form.Fields, Headers: form.Headers}
	errs.Add("fields", cmp.Or(checkCount(f.Fields, limit), contentfilter.Filter{Fields: f.Fields}.Validate()))
	errs.Add("headers", cmp.Or(checkCount(f.Headers, limit), contentfilter.Filter{Headers: f.Headers}.Validate()))
	if form.Payload != nil {
		f.Payload = *form.Payload
		if f.Payload == "" {
			errs.Add("payload", errors.New("is empty: give the text to look for, or omit it"))
		}
	}
	return f
}

func checkCount(terms []string, limit int) error {
	switch {
	case terms != nil && len(terms) == 0:
		return errors.New("list has 0 values: give one, or omit it")
	case limit > 0 && len(terms) > limit:
		return fmt.Errorf("list has %d values, must have 1 to %d", len(terms), limit)
	}
	return nil
}

func patterns(errs *notation.FieldErrors, field string, values []string, limit int) []string {
	all := notation.List(errs, field, values, notation.TopicPattern)
	switch {
	case values != nil && len(values) == 0:
		errs.Add(field, errors.New("has 0 values: name a topic, or omit the field"))
	case limit > 0 && len(all) > limit:
		errs.Add(field, fmt.Errorf("has %d values, must have 1 to %d", len(all), limit))
	}
	return all
}

// Due parses the new due time of a reschedule. A time of day means its next occurrence.
func Due(s string, now time.Time) (time.Time, error) {
	return parseTime(s, now, notation.Next, time.UnixMilli(0))
}

// DueAfter parses a delay and returns the due time that it gives.
func DueAfter(s string, now time.Time) (time.Time, error) {
	d, err := notation.Delay(s)
	return roundUp(now.Add(d)), err
}

// parseTime parses a time or a delay from now. It refuses a time before earliest, including the
// zero time, which a filter would take for no limit.
func parseTime(s string, now time.Time, which notation.Occurrence, earliest time.Time) (time.Time, error) {
	t, err := notation.DelayOrTime(s, now, which)
	if err != nil {
		return time.Time{}, err
	}
	if t.Before(earliest) {
		return time.Time{}, fmt.Errorf("is %.60q, must not be before 1970", s)
	}
	return roundUp(t), nil
}

// roundUp rounds up to a whole millisecond, so that no record is sent early.
func roundUp(t time.Time) time.Time { return t.Add(time.Millisecond - 1).Truncate(time.Millisecond) }

// Position parses topic/partition/offset, the position of one record. Its error can be shown to the user without a prefix.
func Position(s string) (delay.Position, error) {
	at, err := delay.ParsePosition(s)
	if err == nil && at.Offset >= 0 {
		return at, nil
	}
	if _, err := pending.ParseID(s); err == nil {
		return at, fmt.Errorf("%s is a delay-id, not a position: pass it as delay_id in a filter, or to scheduler pending with --id", s)
	}
	return at, fmt.Errorf("%.300q is not a position: use topic/partition/offset, such as orders-delay/0/42", s)
}

// Positions parses values that are each a position or a comma-separated list of positions.
func Positions(values []string) ([]delay.Position, error) {
	var errs notation.FieldErrors
	all := notation.List(&errs, "", values, Position)
	if len(errs) > 0 {
		return nil, errs[0].Err // Return only the first error: a request may have 100,000 positions.
	}
	return all, nil
}
