package config

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"delay-scheduler/internal/base/notation"
)

// decoder parses raw values from the file, environment and flags into a Config that holds the defaults.
type decoder struct {
	choice             choice
	problems, warnings problems
	expansions         []expansion
	given              map[string]bool   // paths of the values and lists that were set
	lists              []string          // paths of the lists of plain values that were set
	origins            map[string]string // for each key set by kafka.properties_file, the line and property that set it
	ignoreBare         bool              // treat a "retry:" key without a value as absent
}

// section decodes a map into a struct. It ignores unknown keys, which were reported before decoding.
func (d *decoder) section(values map[string]any, to reflect.Value, path string) {
	for _, f := range fieldsOf(to.Type()) {
		if v, ok := values[f.name]; ok && f.rate != "" {
			d.rate(v, to, f, joinPath(path, f.name))
		} else if ok {
			d.value(v, to.Field(f.index), f, joinPath(path, f.name))
		}
	}
}

func (d *decoder) value(v any, to reflect.Value, f field, path string) {
	if _, bare := v.(bareSection); bare {
		if d.ignoreBare {
			d.warnings.add(path, "", "the key has no value and is ignored, because the default retry policy conflicts with other settings: remove it, or write retry: {} to see the conflict")
			return
		}
		d.warnings.add(path, "", "the key has no value and makes this a retry source with the default policy: write retry: {} to confirm, or remove it")
	}
	if to.Kind() == reflect.Pointer {
		r := defaultRetry() // sources[].retry is the only section that is a pointer
		to.Set(reflect.ValueOf(&r))
		to = to.Elem()
	}
	switch {
	case to.Kind() == reflect.Struct:
		if m, ok := v.(map[string]any); ok {
			d.section(m, to, path)
		}
	case to.Kind() == reflect.Slice:
		d.given[path] = true
		d.list(v, to, f, path)
	default:
		d.given[path] = true
		if s, ok := d.expand(fmt.Sprint(v), path, to.Type() == secretType); ok {
			d.scalar(s, to, f, path)
		}
	}
}

// list decodes a YAML list, or a comma-separated one from the environment or a flag.
func (d *decoder) list(v any, to reflect.Value, f field, path string) {
	items, ok := v.([]any)
	if _, objects := objectsOf(f.typ); objects {
		if !ok {
			items, ok = d.inlineObjects(fmt.Sprint(v), f, path)
		}
		if ok {
			d.objects(items, to, path)
		}
		return
	}
	d.lists = append(d.lists, path)
	if !ok {
		d.commaList(fmt.Sprint(v), to, f, path)
		return
	}
	to.SetZero() // an empty list is nil, like one that is not set
	for i, item := range items {
		to.Set(reflect.Append(to, reflect.Zero(to.Type().Elem())))
		if item != nil { // parseDocument has reported empty items
			d.value(item, to.Index(i), f, indexed(path, i))
		}
	}
}

// commaList decodes a comma-separated list. It expands ${NAME} first, so that one environment variable can hold the list.
func (d *decoder) commaList(s string, to reflect.Value, f field, path string) {
	s, ok := d.expand(s, path, to.Type().Elem() == secretType)
	if !ok {
		return
	}
	items := splitCommas(s)
	if inner, ok := bracketed(strings.TrimSpace(s)); ok { // a list in YAML style, such as [a, b]
		items = splitCommas(strings.NewReplacer(`"`, "", "'", "").Replace(inner))
	}
	to.SetZero()
	for i, item := range items {
		to.Set(reflect.Append(to, reflect.Zero(to.Type().Elem())))
		d.scalar(item, to.Index(i), f, indexed(path, i))
	}
}

func bracketed(s string) (inner string, ok bool) {
	s, opens := strings.CutPrefix(s, "[")
	s, closes := strings.CutSuffix(s, "]")
	return s, opens && closes
}

func splitCommas(s string) (items []string) {
	for item := range strings.SplitSeq(s, ",") {
		item = strings.TrimSpace(item)
		if item != "" {
			items = append(items, item)
		}
	}
	return items
}

// isSeparator reports whether people put c between the items of a list.
func isSeparator(c rune) bool { return unicode.IsSpace(c) || strings.ContainsRune(",;|，、", c) }

// suggestCommas adds the fix to each problem of a list's item that looks like several items.
func (d *decoder) suggestCommas(found problems) {
	for _, e := range found {
		inList := slices.ContainsFunc(d.lists, func(list string) bool { return e.Path == list || strings.HasPrefix(e.Path, list+"[") })
		if inList && len(strings.FieldsFunc(e.Value, isSeparator)) > 1 {
			e.Want += "; for several, write a list with commas, as in [a, b]"
		}
	}
}

func (d *decoder) objects(items []any, to reflect.Value, path string) {
	to.SetZero()
	for i, item := range items {
		object := defaultObject(to.Type().Elem())
		if m, ok := item.(map[string]any); ok {
			d.section(m, object, indexed(path, i))
		}
		to.Set(reflect.Append(to, object))
	}
}

// scalar parses one value. On an error it adds a problem and keeps the default.
func (d *decoder) scalar(s string, to reflect.Value, f field, path string) {
	var v any
	var err error
	switch to.Type() {
	case durationType:
		v, err = optionalDuration(s, f)
	case bytesType:
		v, err = notation.Size(s)
	case secretType:
		v = Secret(s)
	default:
		v, err = parseBasic(s, to.Kind(), f)
	}
	if err != nil {
		// The value is safe to print: a secret setting accepts any text, so a parse error never concerns a secret.
		d.problems.add(path, s, "want "+err.Error())
		return
	}
	to.Set(reflect.ValueOf(v).Convert(to.Type()))
}

// optionalDuration parses a duration. For an optional key, empty text gives 0 ("not set") and an explicit zero is an error.
func optionalDuration(s string, f field) (time.Duration, error) {
	if f.optional && s == "" {
		return 0, nil
	}
	d, err := notation.SingleDuration(s)
	if err == nil && f.optional && d == 0 {
		return 0, fmt.Errorf("%s, or an empty value", wantRange(f))
	}
	return d, err
}

func parseBasic(s string, kind reflect.Kind, f field) (any, error) {
	switch kind {
	case reflect.Bool:
		switch strings.ToLower(strings.TrimSpace(s)) {
		case "true", "t", "1", "yes", "y", "on":
			return true, nil
		case "false", "f", "0", "no", "n", "off":
			return false, nil
		}
		return nil, errors.New("true or false")
	case reflect.Int:
		return notation.Whole(s)
	case reflect.Float64:
		v, err := strconv.ParseFloat(strings.TrimSpace(s), 64)
		if err != nil {
			return nil, errors.New("a number")
		}
		return v, nil
	}
	if f.isBoolean() {
		if b, err := parseBasic(s, reflect.Bool, f); err == nil {
			return fmt.Sprint(b), nil
		}
	}
	return notation.Choice(s, strings.Fields(f.oneOf)...), nil
}
