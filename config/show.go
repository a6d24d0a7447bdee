package config

import (
	_ "embed"
	"reflect"
	"strings"

	"delay-scheduler/internal/base/yamltext"
)

//go:embed default.yaml
var defaultYAML string

// DefaultYAML returns a configuration file with every key, its description and its default.
func DefaultYAML() string { return defaultYAML }

// Show returns the configuration as YAML, with secrets redacted.
func (c *Config) Show() string {
	w := writer{comment: func(reflect.Type, field) string { return "" }}
	w.section(reflect.ValueOf(c).Elem(), "")
	return w.String()
}

type writer struct {
	strings.Builder
	comment func(section reflect.Type, f field) string // lines to go above a key
}

func (w *writer) section(v reflect.Value, indent string) {
	for _, f := range fieldsOf(v.Type()) {
		value := v.Field(f.index)
		if f.rate == rateOfLimit {
			if limit := v.Interface().(TargetLimit); limit.Per != 0 {
				value = reflect.ValueOf(limit.rate())
			}
		}
		w.key(v.Type(), f, value, indent)
	}
}

func (w *writer) key(section reflect.Type, f field, v reflect.Value, indent string) {
	if v.Kind() == reflect.Pointer {
		if v.IsNil() {
			return // omit the key, because even an empty "retry:" would make this a retry source
		}
		v = v.Elem()
	}
	if text := w.comment(section, f); text != "" {
		for line := range strings.Lines(text) {
			w.WriteString(indent + strings.TrimRight("# "+line, " \n") + "\n")
		}
	}
	w.WriteString(indent + f.name + ":")
	switch {
	case v.Kind() == reflect.Struct && f.rate == "":
		w.WriteString("\n")
		w.section(v, indent+"  ")
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		w.objects(v, indent)
	case v.Kind() == reflect.Slice:
		w.WriteString(" " + scalars(v) + "\n")
	default:
		w.WriteString(" " + scalar(v, f) + "\n")
	}
}

func (w *writer) objects(list reflect.Value, indent string) {
	if list.Len() == 0 {
		w.WriteString(" []\n")
		return
	}
	w.WriteString("\n")
	for i := range list.Len() {
		item := writer{comment: w.comment}
		item.section(list.Index(i), "")
		first := true
		for line := range strings.Lines(item.String()) {
			lead := indent + "    "
			if first && !strings.HasPrefix(line, "#") {
				lead = indent + "  - "
				first = false
			}
			w.WriteString(lead + line)
		}
	}
}

func scalars(list reflect.Value) string {
	items := make([]string, list.Len())
	for i := range items {
		items[i] = scalar(list.Index(i), field{})
	}
	return "[" + strings.Join(items, ", ") + "]"
}

func scalar(v reflect.Value, f field) string {
	if f.optional && v.IsZero() {
		return `""`
	}
	s := format(v)
	if v.Kind() == reflect.String && !f.isBoolean() {
		return yamltext.Quote(escapeReferences(s))
	}
	return s
}
