package config

import (
	"fmt"
	"reflect"
	"strings"
)

// A key that was released as a bool keeps that type in Go when it gains the value auto. A second field, which its auto tag names,
// holds that value.

// boolOrAuto decodes such a key into the fields of section.
func (d *decoder) boolOrAuto(v any, section reflect.Value, f field, path string) {
	d.given[path] = true
	s, ok := d.expand(fmt.Sprint(v), path, false)
	if !ok {
		return
	}
	isAuto := strings.EqualFold(strings.TrimSpace(s), "auto")
	value, err := parseBasic(s, reflect.Bool, f)
	if err != nil && !isAuto {
		d.problems.add(path, s, "want "+wantOneOf(f))
		return
	}
	section.Field(f.index).SetBool(value == any(true))
	section.FieldByName(f.auto).SetBool(isAuto)
}

// valueIn returns the value of a key as a file has it.
func (f field) valueIn(section reflect.Value) reflect.Value {
	v := section.Field(f.index)
	if f.auto != "" && !v.Bool() && section.FieldByName(f.auto).Bool() {
		return reflect.ValueOf("auto")
	}
	return v
}
