package config

import (
	"fmt"
	"reflect"
	"time"

	"delay-scheduler/internal/base/notation"
)

// The values of a field's rate tag, which makes an int accept a rate such as 30/m.
const (
	rateOfLimit   = "limit"  // the field is TargetLimit.Rate; the rate's period is stored in TargetLimit.Per
	ratePerMinute = "minute" // the rate is converted to a whole number per minute
)

// limitRange is the range of targets.limits[].rate, as errors and the manual give it.
const limitRange = "1/d to 1000000000/s"

// rate decodes a setting that is written as a rate, such as 30/m, into the field f of section.
func (d *decoder) rate(v any, section reflect.Value, f field, path string) {
	d.given[path] = true
	s, ok := d.expand(fmt.Sprint(v), path, false)
	if !ok {
		return
	}
	plain := time.Second
	if f.rate == ratePerMinute {
		plain = time.Minute
	}
	r, err := notation.ParseRate(s, plain)
	perMinute := int64(r.Count) * 60
	switch seconds := int64(r.Per / time.Second); {
	case err != nil:
		d.problems.add(path, s, "want "+err.Error())
	case f.rate == rateOfLimit:
		limit := section.Addr().Interface().(*TargetLimit)
		limit.Rate = r.Count
		if r.Per != time.Second {
			limit.Per = r.Per
		}
	case perMinute%seconds != 0:
		d.problems.add(path, s, "want a whole number for each minute, such as 100, 100/m or 2/s")
	default:
		section.Field(f.index).SetInt(perMinute / seconds)
	}
}

// inlineObjects parses sources or targets.limits from a flag or an environment variable, which holds the list as YAML.
func (d *decoder) inlineObjects(text string, f field, path string) ([]any, bool) {
	root, err := parseYAML([]byte(text))
	if err != nil || root == nil || len(root.Content) == 0 && root.Value != "" {
		example := "[{topics: [orders-delay]}]"
		if f.typ == limitsType {
			example = "[{topics: [sms], rate: 30/m}]"
		}
		d.problems.add(path, text, "want a list as in the file, such as "+example)
		return nil, false
	}
	doc := &document{lines: map[string]int{}, written: map[string]bool{}}
	v, _ := doc.value(root, f.typ, path)
	if doc.nodes > maxNodes {
		doc.problems.add(path, "", fmt.Sprintf("want YAML that expands to at most %d values", maxNodes))
	}
	for _, e := range doc.problems {
		e.Where = "" // The value has no file and line. The function build later names the flag or environment variable instead.
	}
	d.problems = append(d.problems, doc.problems...)
	items, ok := v.([]any)
	return items, ok && len(doc.problems) == 0
}
