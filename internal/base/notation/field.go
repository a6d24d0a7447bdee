package notation

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"unicode"
)

// FieldError is the reason why one field of a form is invalid.
type FieldError struct {
	Field string // the field's name in the HTTP API; empty if Err names its fields itself
	Err   error
}

// FieldErrors collects the errors of a form, so that the user sees them all at once.
type FieldErrors []FieldError

// Add appends the error of a field, unless err is nil.
func (e *FieldErrors) Add(field string, err error) {
	if err != nil {
		*e = append(*e, FieldError{field, err})
	}
}

// Join returns one error with a line for each field, or nil. A line begins with the field's label,
// such as "--since". The default label is the field's name and a colon.
func (e FieldErrors) Join(labels map[string]string) error {
	all := make([]error, len(e))
	for i, f := range e {
		all[i] = f.Err
		if f.Field != "" {
			all[i] = fmt.Errorf("%s %w", cmp.Or(labels[f.Field], f.Field+":"), f.Err)
		}
	}
	return errors.Join(all...)
}

// Split returns the items of a list that is separated by commas or white space. Use it only for
// values that can contain neither, such as topic names.
func Split(s string) []string {
	return strings.FieldsFunc(s, func(c rune) bool { return c == ',' || unicode.IsSpace(c) })
}

// List splits the values of a form field at commas and white space, and calls parse for each item. It adds any errors to errs. A
// value without items, such as ",", is passed to parse whole and must be refused there: dropping it would widen a filter.
func List[T any](errs *FieldErrors, field string, values []string, parse func(string) (T, error)) (all []T) {
	for _, value := range values {
		items := Split(value)
		if len(items) == 0 {
			items = []string{value}
		}
		for _, item := range items {
			v, err := parse(item)
			errs.Add(field, err)
			if err == nil {
				all = append(all, v)
			}
		}
	}
	return all
}

const (
	maxPattern   = 249 // Kafka's limit on the length of a topic name
	patternChars = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-*?"
)

// TopicPattern checks a topic name in which * and ? are wildcards, and returns it unchanged.
func TopicPattern(s string) (string, error) {
	const want = "must be a topic name, or a pattern with * and ?"
	switch {
	case s == "":
		return "", errors.New("is empty, " + want)
	case len(s) > maxPattern || strings.Trim(s, patternChars) != "":
		return "", fmt.Errorf("is %.60q, %s", s, want)
	}
	return s, nil
}
