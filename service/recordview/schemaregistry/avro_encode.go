package schemaregistry

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// fromJSON converts a parsed JSON value, in the form that avroWriter writes, to the Go value that the Avro library encodes as
// type t. path names the field in errors.
func (t *avroType) fromJSON(path string, v any) (any, error) {
	switch t.kind {
	case "int", "long":
		return t.integer(path, v)
	case "float", "double":
		return t.float(path, v)
	case "bytes", "fixed":
		return t.bytes(path, v)
	case "union":
		return t.union(path, v)
	}
	switch v := v.(type) {
	case nil:
		if t.kind == "null" {
			return nil, nil
		}
	case bool:
		if t.kind == "boolean" {
			return v, nil
		}
	case string:
		if t.kind == "string" || slices.Contains(t.symbols, v) {
			return v, nil
		}
	case []any:
		if t.kind == "array" {
			return t.array(path, v)
		}
	case map[string]any:
		if t.kind == "record" || t.kind == "map" {
			return t.object(path, v)
		}
	}
	if t.kind == "enum" {
		return nil, errorAt(path, "expected one of %s", strings.Join(t.symbols, ", "))
	}
	return nil, errorAt(path, "expected a value of type %s", t.kind)
}

func (t *avroType) array(path string, items []any) (_ any, err error) {
	out := make([]any, len(items))
	for i := 0; i < len(items) && err == nil; i++ {
		out[i], err = t.element.fromJSON(element(path, i), items[i])
	}
	return out, err
}

func (t *avroType) object(path string, members map[string]any) (_ any, err error) {
	out := make(map[string]any, len(members))
	for _, name := range slices.Sorted(maps.Keys(members)) {
		member := t.element
		if i := slices.IndexFunc(t.fields, func(f avroField) bool { return f.name == name }); i >= 0 {
			member = t.fields[i].avroType
		}
		if member == nil {
			return nil, errorAt(child(path, name), "%s has no such field", t.name)
		}
		if out[name], err = member.fromJSON(child(path, name), members[name]); err != nil {
			return nil, err
		}
	}
	// Require every field, even one with a default in the schema. Applying the default would silently replace a
	// value that the user deleted by mistake.
	for _, f := range t.fields {
		if _, ok := out[f.name]; !ok {
			return nil, errorAt(child(path, f.name), "the field is missing")
		}
	}
	return out, nil
}

func (t *avroType) union(path string, v any) (any, error) {
	if v == nil && t.branch("null") != nil {
		return nil, nil
	}
	b := t.optional()
	if tagged, _ := v.(map[string]any); b == nil && len(tagged) == 1 {
		for name, inner := range tagged {
			b = t.branch(name)
			v = inner
		}
	}
	if b == nil || b.kind == "null" {
		var names []string
		for _, b := range t.branches {
			names = append(names, b.name)
		}
		return nil, errorAt(path, `expected {"TYPE": value} with one of the types %s`, strings.Join(names, ", "))
	}
	inner, err := b.fromJSON(path, v)
	return map[string]any{b.name: inner}, err
}

func (t *avroType) integer(path string, v any) (any, error) {
	r, ok := exact(v)
	if as, isTime := timeTypes[t.logical]; isTime && !ok {
		text, _ := v.(string)
		if r, ok = as.parse(text); !ok || !r.IsInt() {
			example, _ := as.format(1)
			return nil, errorAt(path, "expected a %s, in the form and precision of %q", t.logical, example)
		}
	}
	if !ok || !r.IsInt() {
		return nil, errorAt(path, "expected a whole number")
	}
	n := r.Num().Int64()
	switch {
	case !r.Num().IsInt64(), t.kind == "int" && int64(int32(n)) != n:
		return nil, errorAt(path, "the number is out of range for type %s", t.kind)
	case t.kind == "int":
		return int32(n), nil
	}
	return n, nil
}

func (t *avroType) float(path string, v any) (any, error) {
	number, ok := v.(json.Number)
	if text, _ := v.(string); text == "NaN" || text == "Infinity" || text == "-Infinity" {
		number = json.Number(text)
		ok = true
	}
	if !ok {
		return nil, errorAt(path, "expected a number")
	}
	bits := 64
	if t.kind == "float" {
		bits = 32
	}
	f, err := strconv.ParseFloat(string(number), bits)
	switch {
	case err != nil:
		return nil, errorAt(path, "the number is out of range for type %s", t.kind)
	case bits == 32:
		return float32(f), nil
	}
	return f, nil
}

func (t *avroType) bytes(path string, v any) (any, error) {
	if t.logical == "decimal" {
		return t.parseDecimal(path, v)
	}
	text, ok := v.(string)
	b, err := base64.StdEncoding.Strict().DecodeString(text)
	switch {
	case !ok || err != nil:
		return nil, errorAt(path, "expected bytes in Base64")
	case t.kind == "fixed" && len(b) != t.size:
		return nil, errorAt(path, "expected %d bytes, not %d", t.size, len(b))
	}
	return b, nil
}
