package api

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"delay-scheduler/deadletter"
	"delay-scheduler/delay"
)

// field is a field of a filter in the query of a URL, under the name that it has in JSON.
type field struct {
	name string
	read func(f *deadletter.Filter, values []string, now time.Time) error
	// write gives nothing for what is not set.
	write func(f *deadletter.Filter) []string
}

// fields are those of deadletter.Filter.
var fields = []field{
	list("topics", func(f *deadletter.Filter) *[]string { return &f.Topics }),
	moment("since", func(f *deadletter.Filter) *time.Time { return &f.Since }),
	moment("until", func(f *deadletter.Filter) *time.Time { return &f.Until }),
	list("reasons", func(f *deadletter.Filter) *[]string { return &f.Reasons }),
	list("classes", func(f *deadletter.Filter) *[]string { return &f.Classes }),
	list("groups", func(f *deadletter.Filter) *[]deadletter.GroupID { return &f.Groups }),
	text("target_group", func(f *deadletter.Filter) *string { return &f.TargetGroup }),
	{"key", readKey, writeKey},
	text("text", func(f *deadletter.Filter) *string { return &f.Text }),
	text("payload", func(f *deadletter.Filter) *string { return &f.Payload }),
	list("states", func(f *deadletter.Filter) *[]deadletter.State { return &f.States }),
	{"positions", readPositions, writePositions},
	text("replay", func(f *deadletter.Filter) *string { return &f.Replay }),
	text("died_again", func(f *deadletter.Filter) *string { return &f.DiedAgain }),
}

// list is a field whose parameter may be there several times.
func list[T ~string](name string, of func(*deadletter.Filter) *[]T) field {
	return field{
		name: name,
		read: func(f *deadletter.Filter, values []string, _ time.Time) error {
			for _, v := range values {
				*of(f) = append(*of(f), T(v))
			}
			return nil
		},
		write: func(f *deadletter.Filter) (values []string) {
			for _, v := range *of(f) {
				values = append(values, string(v))
			}
			return values
		},
	}
}

func text(name string, of func(*deadletter.Filter) *string) field {
	return field{
		name: name,
		read: func(f *deadletter.Filter, values []string, _ time.Time) (err error) {
			*of(f), err = one(values)
			return err
		},
		write: func(f *deadletter.Filter) []string {
			if *of(f) == "" {
				return nil
			}
			return []string{*of(f)}
		},
	}
}

func moment(name string, of func(*deadletter.Filter) *time.Time) field {
	return field{
		name: name,
		read: func(f *deadletter.Filter, values []string, now time.Time) error {
			s, err := one(values)
			if err != nil {
				return err
			}
			*of(f), err = deadletter.ParseWhen(s, now)
			return err
		},
		write: func(f *deadletter.Filter) []string {
			if of(f).IsZero() {
				return nil
			}
			return []string{of(f).Format(time.RFC3339Nano)}
		},
	}
}

// readKey tells an empty key from none.
func readKey(f *deadletter.Filter, values []string, _ time.Time) error {
	key, err := one(values)
	f.Key = &key
	return err
}

func writeKey(f *deadletter.Filter) []string {
	if f.Key == nil {
		return nil
	}
	return []string{*f.Key}
}

func readPositions(f *deadletter.Filter, values []string, _ time.Time) error {
	var wrong []error
	for _, v := range values {
		p, err := delay.ParsePosition(v)
		if err != nil {
			wrong = append(wrong, err)
			continue
		}
		f.Positions = append(f.Positions, p)
	}
	return errors.Join(wrong...)
}

func writePositions(f *deadletter.Filter) (values []string) {
	for _, p := range f.Positions {
		values = append(values, p.String())
	}
	return values
}

var errTwice = errors.New("must not be given more than once")

func one(values []string) (string, error) {
	if len(values) != 1 {
		return "", errTwice
	}
	return values[0], nil
}

// question is the query of a URL. It collects all that is wrong with it.
type question struct {
	values url.Values
	wrong  []error
}

func ask(raw string) *question {
	values, err := url.ParseQuery(raw)
	q := &question{values: values}
	if err != nil {
		q.wrong = append(q.wrong, fmt.Errorf("parse the query string: %w", err))
	}
	return q
}

// take gives a parameter and strikes it off.
func (q *question) take(name string) (values []string, there bool) {
	values, there = q.values[name]
	delete(q.values, name)
	return values, there
}

// complain notes an error, each of its lines with the parameter that it is about.
func (q *question) complain(name string, err error) {
	if err == nil {
		return
	}
	for line := range strings.SplitSeq(err.Error(), "\n") {
		q.wrong = append(q.wrong, fmt.Errorf("%s: %s", name, line))
	}
}

func (q *question) filter(now time.Time) (f deadletter.Filter) {
	for _, field := range fields {
		if values, there := q.take(field.name); there {
			q.complain(field.name, field.read(&f, values, now))
		}
	}
	if err := check(&f); err != nil {
		q.wrong = append(q.wrong, err)
	}
	return f
}

var errText = errors.New("must be valid UTF-8 without NUL characters")

// plain says whether a text is one for every database.
func plain(s string) bool { return utf8.ValidString(s) && !strings.ContainsRune(s, 0) }

// check says all that is wrong with a filter. Only a key may be any bytes.
func check(f *deadletter.Filter) error {
	var wrong []error
	for _, field := range fields {
		if field.name != "key" && !plain(strings.Join(field.write(f), "")) {
			wrong = append(wrong, fmt.Errorf("%s: %w", field.name, errText))
		}
	}
	return errors.Join(append(wrong, f.Validate())...)
}

func (q *question) text(name string) string {
	values, there := q.take(name)
	if !there {
		return ""
	}
	s, err := one(values)
	if !plain(s) {
		err = errText
	}
	q.complain(name, err)
	return s
}

// number gives 0 for what is not there.
func (q *question) number(name string, most int) int {
	values, there := q.take(name)
	if !there {
		return 0
	}
	s, err := one(values)
	n, nerr := strconv.Atoi(s)
	switch {
	case err != nil:
		q.complain(name, err)
	case nerr != nil || n < 1 || n > most:
		q.complain(name, fmt.Errorf("is %q, must be a number from 1 to %d", s, most))
	}
	return n
}

// end says what was wrong, with the parameters that nobody has asked for.
func (q *question) end() error {
	var unknown []string
	for name := range q.values {
		unknown = append(unknown, name)
	}
	slices.Sort(unknown)
	for _, name := range unknown {
		q.wrong = append(q.wrong, fmt.Errorf("%q: unknown parameter", name))
	}
	if len(q.wrong) == 0 {
		return nil
	}
	return mistake{errors.Join(q.wrong...)}
}

// queryOf is how a client writes a filter.
func queryOf(f *deadletter.Filter) url.Values {
	values := url.Values{}
	for _, field := range fields {
		if v := field.write(f); len(v) > 0 {
			values[field.name] = v
		}
	}
	return values
}
