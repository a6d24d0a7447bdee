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
	out  []byte
	lost string
}

func (w *avroWriter) value(t *avroType, v any, depth int) error {
	if depth > maxDepth {
		return errTooDeep
	}
	if len(w.out) > maxJSON {
		return errTooLong
	}
	switch v := v.(type) {
	case nil:
		w.out = append(w.out, "null"...)
	case bool:
		w.out = strconv.AppendBool(w.out, v)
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
		return w.bytes(t, v)
	case []any:
		w.out = append(w.out, '[')
		for i, item := range v {
			if i > 0 {
				w.out = append(w.out, ',')
			}
			if err := w.value(t.element, item, depth+1); err != nil {
				return err
			}
		}
		w.out = append(w.out, ']')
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
	w.out = append(w.out, '{')
	for i, f := range fields {
		if i > 0 {
			w.out = append(w.out, ',')
		}
		w.text(f.name)
		w.out = append(w.out, ':')
		if err := w.value(f.avroType, members[f.name], depth+1); err != nil {
			return err
		}
	}
	w.out = append(w.out, '}')
	return nil
}

func (w *avroWriter) text(s string) {
	if !utf8.ValidString(s) {
		w.lost = "a string that is not valid UTF-8"
	}
	w.out = appendString(w.out, s)
}

func (w *avroWriter) integer(t *avroType, n int64) {
	if text, ok := timeTypes[t.logical].format(n); ok {
		w.text(text)
		return
	}
	w.out = strconv.AppendInt(w.out, n, 10)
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
		w.out = append(w.out, text...)
	}
}

func (w *avroWriter) bytes(t *avroType, b []byte) error {
	if t.logical != "decimal" {
		w.text(base64.StdEncoding.EncodeToString(b))
		return nil
	}
	text, err := t.formatDecimal(b)
	w.text(text)
	return err
}
