package config

import (
	"errors"
	"fmt"
	"strings"
)

// fieldError is one problem in a configuration.
type fieldError struct {
	Path  string // the key, such as sources[1].retry.jitter
	Value string // the value as it was written
	Want  string // what is wrong, and how to fix it
	Where string // file and line, environment variable or flag; empty for a default
}

// Error implements error.
func (e *fieldError) Error() string {
	var b strings.Builder
	b.WriteString(e.Path)
	if e.Value != "" {
		fmt.Fprintf(&b, " is %q", shorten(e.Value))
	}
	if e.Where != "" {
		fmt.Fprintf(&b, " (%s)", e.Where)
	}
	b.WriteString(": ")
	b.WriteString(e.Want)
	return b.String()
}

// shorten truncates a long value, so that text pasted into the wrong place does not fill the screen.
func shorten(s string) string {
	const limit = 80
	if len(s) <= limit {
		return s
	}
	return s[:limit] + "..."
}

// problems collects all errors of a configuration, so that a user can fix them in one pass.
type problems []*fieldError

func (p *problems) add(path, value, want string) {
	*p = append(*p, &fieldError{Path: path, Value: value, Want: want})
}

func (p problems) err() error {
	errs := make([]error, len(p))
	for i, e := range p {
		errs[i] = e
	}
	return errors.Join(errs...)
}
