package schemaregistry

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"
)

// avroWriter writes decoded Avro values as JSON, with the fields in the schema's order.
type avroWriter struct {
	document
	field string // the name of the innermost record field that is being written
	// inDecimal is set within a record that is a decimal number, whose bytes hold no further fields.
	inDecimal bool
}

func (w *avroWriter) value(t *avroType, v any, depth int) error {
	if depth > maxDepth {
		return errTooDeep
	}
	if len(w.json) > maxJSON {
		return errTooLong
	}
	switch v := v.(type) {
	case nil:
		w.json = append(w.json, "null"...)
	case bool:
		w.json = strconv.AppendBool(w.json, v)
	case int32:
		w.integer(t, int64(v))
	case int64:
		w.integer(t, v)
	case float32:
		w.float(float64(v), v)
	case float64:
		w.float(v, v)
	case string:
		w.text(v)
	case []byte:
		w.bytes(t, v)
	case []any:
		w.json = append(w.json, '[')
		for i, item := range v {
			if i > 0 {
				w.json = append(w.json, ',')
			}
			if err := w.value(t.element, item, depth+1); err != nil {
				return err
			}
		}
		w.json = append(w.json, ']')
	case map[string]any:
		return w.object(t, v, depth)
	default:
		return errors.New("it has a value of an unsupported type")
	}
	return nil
}

// object writes a record, a map or a union.
func (w *avroWriter) object(t *avroType, members map[string]any, depth int) error {
	if b := t.optional(); b != nil {
		return w.value(b, members[b.name], depth)
	}
	fields := t.fields
	if t.kind != "record" {
		for _, name := range slices.Sorted(maps.Keys(members)) {
			f := avroField{name, t.element}
			if t.kind == "union" {
				f.avroType = t.branch(name)
			}
			if f.avroType == nil {
				return errors.New("it has a union with an unknown branch")
			}
			fields = append(fields, f)
		}
	}
	outer := w.field
	w.json = append(w.json, '{')
	for i, f := range fields {
		if t.kind == "record" {
			w.field = f.name
		}
		w.inDecimal = t.name == "io.debezium.data.VariableScaleDecimal"
		if i > 0 {
			w.json = append(w.json, ',')
		}
		w.text(f.name)
		w.json = append(w.json, ':')
		if err := w.value(f.avroType, members[f.name], depth+1); err != nil {
			return err
		}
	}
	w.json = append(w.json, '}')
	w.field = outer
	w.inDecimal = false
	return nil
}

func (w *avroWriter) text(s string) {
	if !utf8.ValidString(s) {
		w.lost = "a string that is not valid UTF-8"
	}
	w.json = appendString(w.json, s)
}

func (w *avroWriter) integer(t *avroType, n int64) {
	if text, ok := timeTypes[t.logical].format(n); ok {
		w.text(text)
		return
	}
	w.json = strconv.AppendInt(w.json, n, 10)
}

// float writes a floating-point number. v is the original float32 or float64, and f is the same number as a float64.
func (w *avroWriter) float(f float64, v any) {
	switch {
	case math.IsNaN(f):
		w.text("NaN")
	case math.IsInf(f, 1):
		w.text("Infinity")
	case math.IsInf(f, -1):
		w.text("-Infinity")
	default:
		text, _ := json.Marshal(v) // cannot fail for a finite number
		w.json = append(w.json, text...)
	}
}

func (w *avroWriter) bytes(t *avroType, b []byte) {
	if t.logical != "decimal" {
		if t.kind == "bytes" && !w.inDecimal {
			w.addBytes(w.field, b)
		}
		w.text(base64.StdEncoding.EncodeToString(b))
		return
	}
	text, err := t.formatDecimal(b)
	if err != nil {
		text = "(not decoded)"
		w.skip(w.field, err.Error())
	}
	w.text(text)
}
