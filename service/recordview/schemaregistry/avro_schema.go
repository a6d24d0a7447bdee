package schemaregistry

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/avro"
)

const (
	// decimalProperty is where relax keeps a decimal's precision and scale, out of reach of the library's validation.
	decimalProperty = "delay-scheduler.decimal"
	connectDecimal  = "org.apache.kafka.connect.data.Decimal"
)

var anyName = avro.WithLaxNames(func(string) error { return nil })

// parseAvro parses a schema as leniently as Confluent's deserializers do. Registries hold schemas that the specification
// forbids, such as Debezium's namespaces with hyphens, defaults of the wrong type, and Connect's decimals for Oracle.
func parseAvro(cache *avro.SchemaCache, text string) (*avro.Schema, error) {
	var tree any
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&tree); err != nil {
		return nil, fmt.Errorf("it is not valid JSON: %w", err)
	}
	relax(tree)
	relaxed, err := json.Marshal(tree)
	if err != nil {
		return nil, err
	}
	return cache.Parse(string(relaxed), anyName)
}

// relax removes from a schema the attributes that do not affect the writer's encoding.
func relax(schema any) {
	switch schema := schema.(type) {
	case []any:
		for _, item := range schema {
			relax(item)
		}
	case map[string]any:
		for _, name := range []string{"default", "aliases", "order", "doc", decimalProperty} {
			delete(schema, name)
		}
		moveDecimal(schema)
		for _, name := range []string{"type", "fields", "items", "values"} {
			relax(schema[name])
		}
	}
}

// moveDecimal replaces the attributes of a decimal type with decimalProperty. A decimal whose scale is no number becomes plain bytes.
func moveDecimal(t map[string]any) {
	precision, _ := integerIn(t["precision"])
	scale, valid := integerIn(t["scale"])
	switch {
	case t["logicalType"] == "decimal":
		valid = valid || t["scale"] == nil
	case t["connect.name"] == connectDecimal: // Old versions of Connect write no logical type.
		parameters, _ := t["connect.parameters"].(map[string]any)
		scale, valid = integerIn(parameters["scale"])
	default:
		return
	}
	for _, name := range []string{"logicalType", "precision", "scale"} {
		delete(t, name)
	}
	if precision < 0 || scale < 0 || scale > precision { // Connect's values for such a schema do not keep to its precision.
		precision = 0
	}
	if valid {
		t[decimalProperty] = fmt.Sprint(precision, scale)
	}
}

func integerIn(attribute any) (int, bool) {
	n, err := strconv.ParseInt(fmt.Sprint(attribute), 10, 32)
	return int(n), err == nil
}

// readDecimal makes t a decimal if property is a value of decimalProperty.
func (t *avroType) readDecimal(property any) {
	text, _ := property.(string)
	if _, err := fmt.Sscan(text, &t.precision, &t.scale); err == nil {
		t.logical = "decimal"
	}
}
