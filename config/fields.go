package config

import (
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"delay-scheduler/internal/base/typo"
)

// field describes one configuration key: a struct field and its tags.
type field struct {
	name     string // as in the file
	index    int
	typ      reflect.Type
	limits   string // the range tag: low..high
	oneOf    string // the oneof tag: the allowed values
	optional bool   // the value may be left empty
	rate     string // the rate tag, which lets an int be written like 30/m: rateOfLimit or ratePerMinute
}

// isBoolean reports whether a string key is a boolean with a third value: auto, or unset.
func (f field) isBoolean() bool { return strings.HasSuffix(f.oneOf, "true false") }

// fieldsOf returns the configuration keys of a struct, in order. It skips fields without a mapstructure tag.
func fieldsOf(t reflect.Type) []field {
	fields := make([]field, 0, t.NumField())
	for i := range t.NumField() {
		f := t.Field(i)
		if name := f.Tag.Get("mapstructure"); name != "" {
			fields = append(fields, field{
				name: name, index: i, typ: f.Type,
				limits: f.Tag.Get("range"), oneOf: f.Tag.Get("oneof"), optional: f.Tag.Get("optional") != "", rate: f.Tag.Get("rate"),
			})
		}
	}
	return fields
}

func fieldNamed(t reflect.Type, name string) (field, bool) {
	for _, f := range fieldsOf(t) {
		if f.name == name {
			return f, true
		}
	}
	return field{}, false
}

// structOf dereferences a pointer type and reports whether the result is a struct, that is, a section.
func structOf(t reflect.Type) (reflect.Type, bool) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t, t.Kind() == reflect.Struct
}

// objectsOf returns the element type of a slice of structs, and whether t is such a slice.
func objectsOf(t reflect.Type) (reflect.Type, bool) {
	if t.Kind() != reflect.Slice {
		return nil, false
	}
	return structOf(t.Elem())
}

func joinPath(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}

// keys lists the paths of all keys and sections. A key inside a list item has [] in its path, as in sources[].delay.
func keys(t reflect.Type, path string) []string {
	var all []string
	for _, f := range fieldsOf(t) {
		p := joinPath(path, f.name)
		all = append(all, p)
		if s, ok := structOf(f.typ); ok {
			all = append(all, keys(s, p)...)
		} else if s, ok := objectsOf(f.typ); ok {
			all = append(all, keys(s, p+"[]")...)
		}
	}
	return all
}

// settable returns the configuration keys that environment variables and flags can name. For a list of objects, such
// as sources, it returns only the list's own key.
func settable(t reflect.Type, path string) []string {
	var all []string
	for _, f := range fieldsOf(t) {
		p := joinPath(path, f.name)
		if s, ok := structOf(f.typ); ok {
			all = append(all, settable(s, p)...)
		} else {
			all = append(all, p)
		}
	}
	return all
}

var (
	configType   = reflect.TypeFor[Config]()
	durationType = reflect.TypeFor[time.Duration]()
	bytesType    = reflect.TypeFor[Bytes]()
	limitsType   = reflect.TypeFor[[]TargetLimit]()
	secretType   = reflect.TypeFor[Secret]()
)

// mayBeSecret reports whether a known key is a secret, or a section that contains one.
func mayBeSecret(path string) bool {
	t := configType
	for name := range strings.SplitSeq(withoutIndexes(path), ".") {
		s, _ := structOf(t)
		f, ok := fieldNamed(s, strings.TrimSuffix(name, "[]"))
		if !ok {
			return false
		}
		t = f.typ
		if t.Kind() == reflect.Slice {
			t = t.Elem()
		}
	}
	s, section := structOf(t)
	return t == secretType || section && holdsSecret(s)
}

// holdsSecret reports whether a section directly contains a secret key.
func holdsSecret(t reflect.Type) bool {
	return slices.ContainsFunc(fieldsOf(t), func(f field) bool { return f.typ == secretType })
}

// namesSecret reports whether text contains the name of a key that is a secret.
func namesSecret(text string) bool {
	return slices.ContainsFunc(settable(configType, ""), func(path string) bool {
		_, name := splitPath(path)
		return strings.Contains(text, name) && mayBeSecret(path)
	})
}

// IsSecret reports whether the value of a key, such as http.token, must not be printed.
func IsSecret(path string) bool {
	return slices.Contains(settable(configType, ""), path) && mayBeSecret(path)
}

// nearest returns the known key that is nearest to path, however far that is, to tell whether path may be a misspelled secret.
// Keys in the same section are preferred.
func nearest(path string) string {
	parent, name := splitPath(path)
	generic := withoutIndexes(parent)
	best := ""
	least := 1 << 30
	for _, known := range keys(configType, "") {
		p, n := splitPath(known)
		cost := 4 * typo.Distance(name, n)
		switch {
		case p != generic:
			cost += 3
		case len(name) > 2 && strings.HasPrefix(n, name):
			cost = min(cost, 5) // prefer a key that begins with the name, such as username for user
		}
		if cost < least {
			best = known
			least = cost
			if p == generic {
				best = joinPath(parent, n)
			}
		}
	}
	return best
}

func splitPath(path string) (parent, name string) {
	i := strings.LastIndexByte(path, '.')
	if i < 0 {
		return "", path
	}
	return path[:i], path[i+1:]
}

var listIndex = regexp.MustCompile(`\[[^\]]*`)

// withoutIndexes removes list indexes from a path: sources[3] becomes sources[].
func withoutIndexes(path string) string { return listIndex.ReplaceAllString(path, "[") }

func valueOf(c *Config) reflect.Value { return reflect.ValueOf(c).Elem() }
