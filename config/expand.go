package config

import (
	"fmt"
	"os"
	"regexp"
	"strings"
)

var (
	// reference matches ${NAME}, ${NAME:-default} and ${env:NAME}, the form that Kafka's config providers use.
	// It also matches an extra $ in front, which escapes the reference.
	reference = regexp.MustCompile(`(\$?)\$\{(?:env:)?([A-Za-z_][A-Za-z0-9_]*)(:-[^{}]*)?\}`)
	// braced matches any ${...}, including unsupported forms such as ${NAME:?message}.
	braced = regexp.MustCompile(`\$\{[^{}]*\}`)
)

// expand replaces references to environment variables in one parsed value, and returns false if it reported
// a problem. A variable's content is neither parsed as YAML nor expanded again.
func (d *decoder) expand(s, path string, secret bool) (string, bool) {
	if name, ok := strings.CutPrefix(s, "$"); ok && os.Getenv(name) != "" {
		d.warnings.add(path, "", "$NAME is taken literally: write ${NAME} to use the environment variable")
	}
	// A generated password may contain ${...} by chance, so expand a secret only if its whole value is one reference.
	if secret && reference.FindString(s) != s {
		if braced.MatchString(s) {
			d.warnings.add(path, "", "${...} is taken literally: in a secret, only a whole value of the form ${NAME} is expanded")
		}
		return s, true
	}
	if braced.MatchString(reference.ReplaceAllString(s, "")) {
		d.warnings.add(path, "", "${...} is taken literally: only ${NAME} and ${NAME:-default} are expanded")
	}
	before := len(d.problems)
	expanded := reference.ReplaceAllStringFunc(s, func(ref string) string {
		m := reference.FindStringSubmatch(ref)
		escaped := m[1] != ""
		name := m[2]
		fallback := m[3]
		if escaped {
			return ref[1:]
		}
		value, set := os.LookupEnv(name)
		switch {
		case value != "":
			return value
		case fallback != "":
			return fallback[len(":-"):]
		case set: // Reject an empty variable: in http.token, for example, it would turn authentication off.
			d.problems.add(path, "", fmt.Sprintf("environment variable %[1]s is empty: give it a value, or write ${%[1]s:-} to allow an empty one", name))
		default:
			d.problems.add(path, "", fmt.Sprintf("environment variable %[1]s is not set: set it, or write $${%[1]s} for the literal text", name))
		}
		return ""
	})
	if expanded != s && !secret {
		d.expansions = append(d.expansions, expansion{path: path, written: s, expanded: expanded})
	}
	return expanded, len(d.problems) == before
}

// expansion is a setting's value before and after its ${NAME} references to environment variables were replaced.
type expansion struct{ path, written, expanded string }

// conceal makes error messages show ${NAME} instead of the environment variable's value. The variable may
// hold a secret, as in the mistake password_file: ${PASSWORD}.
func (x expansion) conceal(found problems) {
	for _, e := range found {
		if e.Path != x.path && !strings.HasPrefix(e.Path, x.path+"[") || e.Value == "" {
			continue
		}
		e.Value = x.written
		if strings.HasSuffix(x.path, "_file") { // the error of a *_file setting quotes the expanded path, so hide it there too
			e.Want = strings.ReplaceAll(e.Want, x.expanded, x.written)
		}
	}
}

// escapeReferences escapes each ${NAME} in s, so that loading the result gives s again.
func escapeReferences(s string) string {
	return reference.ReplaceAllStringFunc(s, func(ref string) string { return "$" + ref })
}
