package web

import (
	"maps"
	"strings"
	"unicode/utf8"

	"delay-scheduler/internal/base/notation"
)

// TrimKeys removes the white space that was pasted with the keys or names in the given parameters. The page says so, and links to
// the exact search. No listed key is affected, because lists print one with such spaces in hexadecimal.
//
// Only searches call it. A change must select exactly what its preview did.
func (r *Request) TrimKeys(parameters ...string) {
	exact := maps.Clone(r.Form)
	for _, name := range parameters {
		hexadecimal := name == "key" && r.Form.Get("hex") != ""
		if len(r.Form[name]) != 1 || hexadecimal {
			continue
		}
		typed := r.Form.Get(name)
		if !utf8.ValidString(typed) { // In a binary key, such bytes are data.
			continue
		}
		trimmed := strings.TrimSpace(typed)
		if trimmed == typed || trimmed == "" { // An empty filter would match every record.
			continue
		}
		r.Form.Set(name, trimmed)
		exact.Set(name, notation.FormatKey([]byte(typed)))
		r.untrimmed = LinkQuery(r.URL.Path, exact)
	}
}
