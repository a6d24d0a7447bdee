package schemaregistry

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

var (
	errMismatch = errors.New("the data does not match the schema, or is nested too deeply")
	errNoJSON   = errors.New("a string, time or other well-known type has a value that JSON cannot represent")
)

// protoInspector walks a Protobuf message before it is converted to JSON. It enforces the limits on size and depth, notes bytes
// and unknown fields, and removes the values that JSON cannot represent.
type protoInspector struct {
	document
	types   *dynamicpb.Types
	values  int
	text    int  // a running size in bytes, checked against maxJSON: the field names plus the unmarshalled payloads
	unknown bool // the payload has fields that the schema does not define
}

// unmarshal parses and inspects a message. Here and below, field is the name under which the JSON has the value.
func (in *protoInspector) unmarshal(d protoreflect.MessageDescriptor, payload []byte, field string, depth int) (proto.Message, error) {
	m := dynamicpb.NewMessage(d)
	in.text += len(payload)
	if (proto.UnmarshalOptions{Resolver: in.types, RecursionLimit: maxDepth}).Unmarshal(payload, m) != nil {
		return nil, fmt.Errorf("%s: %w", d.FullName(), errMismatch)
	}
	return m, in.message(m, field, depth)
}

func (in *protoInspector) message(m protoreflect.Message, field string, depth int) (err error) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() { // Count unset fields too, because the JSON includes them.
		in.text += len(fields.Get(i).Name())
	}
	in.values += fields.Len()
	switch {
	case depth > maxDepth:
		return errTooDeep
	case in.values > maxValues:
		return errTooMany
	case in.text > maxJSON:
		return errTooLong
	case len(m.GetUnknown()) > 0:
		in.unknown = true
		in.lost = "fields that its schema does not define"
	}
	name := m.Descriptor().FullName()
	switch name {
	case "google.protobuf.Any":
		return in.packed(m, field, depth)
	case "confluent.type.Decimal": // Its bytes are a number, and hold no further fields.
		return nil
	}
	m.Range(func(f protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
		inner := f.TextName()
		if inlined[name] {
			inner = field
		}
		err = in.field(m, f, inner, depth+1)
		return err == nil
	})
	if err == nil && !hasJSON(m) {
		return errNoJSON
	}
	return err
}

// inlined has the well-known types whose own field names do not appear in JSON, and that can hold bytes or unreadable values.
var inlined = map[protoreflect.FullName]bool{
	"google.protobuf.BytesValue": true, "google.protobuf.Struct": true, "google.protobuf.Value": true, "google.protobuf.ListValue": true,
}

// hasJSON reports whether a message is within the range that the JSON mapping allows for its type.
func hasJSON(m protoreflect.Message) bool {
	switch m.Descriptor().FullName() {
	case "google.protobuf.Value":
		nested := false
		m.Range(func(f protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
			nested = f.Message() != nil
			return false
		})
		if nested { // Its content has been inspected.
			return true
		}
	case "google.protobuf.Timestamp", "google.protobuf.Duration", "google.protobuf.FieldMask":
	default:
		return true
	}
	_, err := protojson.Marshal(m.Interface())
	return err == nil
}

// packed inspects the message in an Any.
func (in *protoInspector) packed(m protoreflect.Message, field string, depth int) error {
	url := m.Descriptor().Fields().ByNumber(1)
	value := m.Descriptor().Fields().ByNumber(2)
	if url == nil || value == nil || !m.Has(url) && !m.Has(value) {
		return nil
	}
	payload, ok := m.Get(value).Interface().([]byte)
	if !ok || !m.Has(url) {
		return errNoJSON
	}
	t, err := in.types.FindMessageByURL(m.Get(url).String())
	if err != nil {
		in.skip(field, "it is an Any of a type that the schema does not import")
		m.Clear(value)
		return nil //nolint:nilerr // The other fields are still read.
	}
	inner, err := in.unmarshal(t.Descriptor(), payload, field, depth+1)
	if err != nil || in.unread == "" {
		return err
	}
	if payload, err = proto.Marshal(inner); err != nil { // Values may have been removed from it.
		return errNoJSON
	}
	m.Set(value, protoreflect.ValueOfBytes(payload))
	return nil
}

// field inspects the values of a field, and removes those that cannot be read.
func (in *protoInspector) field(m protoreflect.Message, f protoreflect.FieldDescriptor, name string, depth int) (err error) {
	keep := func(v protoreflect.Value) bool {
		err = in.value(v, name, depth)
		if errors.Is(err, errNoJSON) || errors.Is(err, errMismatch) {
			in.skip(name, err.Error())
			err = nil
			return false
		}
		return true
	}
	switch v := m.Get(f); {
	case f.IsList():
		list := v.List()
		kept := 0
		in.values += list.Len()
		for i := 0; i < list.Len() && err == nil; i++ {
			if keep(list.Get(i)) {
				list.Set(kept, list.Get(i))
				kept++
			}
		}
		list.Truncate(kept)
	case f.IsMap():
		in.values += v.Map().Len()
		v.Map().Range(func(key protoreflect.MapKey, item protoreflect.Value) bool {
			if !keep(key.Value()) || !keep(item) {
				v.Map().Clear(key)
			}
			return err == nil
		})
	case !keep(v):
		m.Clear(f)
	}
	if err == nil && in.values > maxValues {
		return errTooMany
	}
	return err
}

func (in *protoInspector) value(v protoreflect.Value, field string, depth int) error {
	switch v := v.Interface().(type) {
	case protoreflect.Message:
		return in.message(v, field, depth)
	case []byte:
		in.addBytes(field, v)
	case string:
		if !utf8.ValidString(v) { // Only proto2 allows this.
			return errNoJSON
		}
	}
	return nil
}
