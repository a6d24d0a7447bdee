// Package testfields lets a test check that some code knows every field of a struct, including fields that are added later.
package testfields

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Text is the content of every string that Each sets. It is valid as a name, as hexadecimal digits and in a topic.
const Text = "abcd1234"

// Each runs a subtest for each exported field of T but the given ones, with a T in which only that field is set.
func Each[T any](t *testing.T, except []string, test func(t *testing.T, name string, v T)) {
	t.Helper()
	for _, name := range except {
		_, ok := reflect.TypeFor[T]().FieldByName(name)
		require.True(t, ok, "there is no field %s", name)
	}
	for field := range reflect.TypeFor[T]().Fields() {
		if !field.IsExported() || slices.Contains(except, field.Name) {
			continue
		}
		t.Run(field.Name, func(t *testing.T) {
			var v T
			fill(reflect.ValueOf(&v).Elem().FieldByIndex(field.Index))
			test(t, field.Name, v)
		})
	}
}

func fill(v reflect.Value) {
	switch kind := v.Kind(); {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)))
	case kind == reflect.String:
		v.SetString(Text)
	case kind == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(1)
	case kind == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field)
		}
	}
}
