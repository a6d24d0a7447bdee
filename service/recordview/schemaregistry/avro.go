package schemaregistry

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/twmb/avro"
)

// avroCodec converts between Avro and JSON. It uses the Avro library only for the binary encoding. The library's own JSON shows
// decimals as bytes, and either omits the type of a union's value or wraps every optional field in an object.
type avroCodec struct {
	root  *avroType
	wire  *avro.Schema // the schema without its logical types, so that the library does not convert dates or decimals
	count sync.Mutex   // guards values; held for the whole of each decode
	// values counts the values that the current decode has produced, to enforce maxValues.
	values int
}

// avroType is one type of an Avro schema, with references to named types replaced by pointers.
type avroType struct {
	kind, logical    string
	name             string // identifies the type in a union's JSON: the full name of a named type, or else the kind
	precision, scale int    // of a decimal; the precision is zero if it sets no limit
	size             int
	symbols          []string
	fields           []avroField
	element          *avroType // the type of an array's items or a map's values
	branches         []*avroType
}

type avroField struct {
	name string
	*avroType
}

func compileAvro(text string, references []source) (func(frame) (codec, []byte, error), error) {
	var cache avro.SchemaCache
	for _, r := range references {
		if _, err := parseAvro(&cache, r.text); err != nil {
			return nil, fmt.Errorf("reference %q: %w", r.name, err)
		}
	}
	parsed, err := parseAvro(&cache, text)
	if err != nil {
		return nil, err
	}
	c := &avroCodec{}
	node := parsed.Root()
	if c.root, err = resolveAvro(node, "", map[string]*avroType{}); err != nil {
		return nil, err
	}
	c.wire, err = node.Schema(anyName, avro.CustomType{Decode: func(v any, _ *avro.SchemaNode) (any, error) {
		c.values++
		if c.values > maxValues {
			return nil, errTooMany
		}
		return v, nil
	}})
	return only(c), err
}

// resolveAvro converts the schema node n to an avroType. It also removes the logical types from n itself.
func resolveAvro(n *avro.SchemaNode, namespace string, named map[string]*avroType) (t *avroType, err error) {
	t = &avroType{kind: n.Type, name: n.Type, logical: n.LogicalType, size: n.Size, symbols: n.Symbols}
	t.readDecimal(n.Props[decimalProperty])
	n.LogicalType = ""
	n.Precision = 0
	n.Scale = 0
	n.Props = nil
	switch n.Type {
	case "null", "boolean", "int", "long", "float", "double", "string", "bytes":
	case "array":
		t.element, err = resolveAvro(n.Items, namespace, named)
	case "map":
		t.element, err = resolveAvro(n.Values, namespace, named)
	case "union":
		t.branches = make([]*avroType, len(n.Branches))
		for i := 0; i < len(n.Branches) && err == nil; i++ {
			t.branches[i], err = resolveAvro(&n.Branches[i], namespace, named)
		}
	case "record", "error", "enum", "fixed":
		t.kind = strings.Replace(n.Type, "error", "record", 1)
		t.name = fullName(n.Namespace, n.Name)
		named[t.name] = t
		t.fields = make([]avroField, len(n.Fields))
		for i := 0; i < len(n.Fields) && err == nil; i++ {
			f := &n.Fields[i]
			f.Props = nil
			t.fields[i].name = f.Name
			t.fields[i].avroType, err = resolveAvro(&f.Type, t.name[:max(0, strings.LastIndex(t.name, "."))], named)
		}
	default:
		for _, name := range []string{fullName(namespace, n.Type), n.Type} {
			if known := named[name]; known != nil {
				return known, nil
			}
		}
		err = fmt.Errorf("unknown type %q", n.Type)
	}
	return t, err
}

func fullName(namespace, name string) string {
	if namespace == "" || strings.Contains(name, ".") {
		return strings.TrimPrefix(name, ".")
	}
	return namespace + "." + name
}

// optional returns T if t is the union of null and one other type T, and otherwise nil. In JSON, the value of such a union is
// written plainly. Values of other unions are written as {"TYPE": value}.
func (t *avroType) optional() *avroType {
	for i, b := range t.branches {
		if len(t.branches) == 2 && b.kind == "null" {
			return t.branches[1-i]
		}
	}
	return nil
}

func (t *avroType) branch(name string) *avroType {
	for _, b := range t.branches {
		if b.name == name {
			return b
		}
	}
	return nil
}

func (c *avroCodec) name() string {
	if c.root.name == c.root.kind {
		return ""
	}
	return c.root.name
}

func (c *avroCodec) decode(payload []byte) (document, error) {
	v, err := c.read(payload)
	if err != nil {
		return document{}, err
	}
	var w avroWriter
	err = w.value(c.root, v, 0)
	return w.document, err
}

func (c *avroCodec) read(payload []byte) (v any, err error) {
	if c.root.kind == "bytes" {
		return payload, nil // For the schema "bytes", Confluent's serializers write the raw bytes without a length.
	}
	c.count.Lock()
	defer c.count.Unlock()
	c.values = 0
	rest, err := c.wire.Decode(payload, &v, avro.TaggedUnions())
	if _, short := errors.AsType[*avro.ShortBufferError](err); short {
		return nil, errors.New("the data ends too early")
	}
	switch {
	case c.values > maxValues:
		return nil, errTooMany
	case err != nil: // Do not pass on the library's error, which may quote record data.
		return nil, errors.New("the data does not match the schema, or is nested too deeply")
	case len(rest) > 0:
		return nil, fmt.Errorf("%d bytes are left over", len(rest))
	}
	return v, nil
}

func (c *avroCodec) encode(_ []byte, tree any) ([]byte, error) {
	v, err := c.root.fromJSON("", tree)
	if err != nil {
		return nil, err
	}
	if raw, ok := v.([]byte); ok && c.root.kind == "bytes" {
		return raw, nil
	}
	return c.wire.Encode(v, avro.TaggedUnions())
}
