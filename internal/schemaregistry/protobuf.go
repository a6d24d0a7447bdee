package schemaregistry

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// protoCodec converts one message type, using Protobuf's JSON mapping with the field names of the .proto file.
type protoCodec struct {
	message protoreflect.MessageDescriptor
	types   *dynamicpb.Types
}

// findMessage returns the message type that a record's message indexes name. The first index selects a top-level message of the
// .proto file, and each further index selects a nested message.
func findMessage(file protoreflect.FileDescriptor, indexes []int) (protoreflect.MessageDescriptor, error) {
	var found protoreflect.MessageDescriptor
	messages := file.Messages()
	for _, index := range indexes {
		if index < 0 || index >= messages.Len() {
			return nil, errors.New("the message indexes name no message of the schema")
		}
		found = messages.Get(index)
		// Protobuf generates a nested entry type for each map field, and some serializers do not count those in the index. A
		// record is never of such a type, so if the index points to one, count again without them.
		for i := 0; found.IsMapEntry() && i < messages.Len(); i++ {
			if m := messages.Get(i); !m.IsMapEntry() {
				if index--; index < 0 {
					found = m
				}
			}
		}
		messages = found.Messages()
	}
	return found, nil
}

func (c protoCodec) name() string { return string(c.message.FullName()) }

func (c protoCodec) decode(payload []byte) ([]byte, string, error) {
	in := protoInspector{types: c.types}
	m, err := in.unmarshal(c.message, payload, 0)
	if err != nil {
		return nil, "", err
	}
	text, err := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true, Resolver: c.types}.Marshal(m)
	if err != nil { // Do not pass on the library's error, which may quote record data.
		return nil, "", errors.New("a string, time or other well-known type has a value that JSON cannot represent")
	}
	text, err = compact(text)
	return text, in.lost, err
}

func (c protoCodec) encode(text []byte, _ any) ([]byte, error) {
	m := dynamicpb.NewMessage(c.message)
	if err := (protojson.UnmarshalOptions{Resolver: c.types, RecursionLimit: maxDepth}).Unmarshal(text, m); err != nil {
		return nil, err
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(m)
}

// protoInspector walks a Protobuf message before it is converted to JSON. It enforces the limits on size and depth, and notes
// fields that the schema does not define.
type protoInspector struct {
	types  *dynamicpb.Types
	values int
	text   int // a running size in bytes, checked against maxJSON: the field names plus the unmarshalled payloads
	lost   string
}

func (in *protoInspector) unmarshal(d protoreflect.MessageDescriptor, payload []byte, depth int) (proto.Message, error) {
	m := dynamicpb.NewMessage(d)
	in.text += len(payload)
	if (proto.UnmarshalOptions{Resolver: in.types, RecursionLimit: maxDepth}).Unmarshal(payload, m) != nil {
		return nil, fmt.Errorf("the data is not a valid %s, or is nested too deeply", d.FullName())
	}
	return m, in.message(m, depth)
}

func (in *protoInspector) message(m protoreflect.Message, depth int) (err error) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() { // Count unset fields too, because the JSON includes them.
		in.text += len(fields.Get(i).Name())
	}
	switch in.values += fields.Len(); {
	case depth > maxDepth:
		return errTooDeep
	case in.values > maxValues:
		return errTooMany
	case in.text > maxJSON:
		return errTooLong
	case len(m.GetUnknown()) > 0:
		in.lost = "fields that its schema does not define"
	}
	if url, value := fields.ByNumber(1), fields.ByNumber(2); m.Descriptor().FullName() == "google.protobuf.Any" && url != nil && value != nil && m.Has(url) {
		t, err := in.types.FindMessageByURL(m.Get(url).String())
		payload, ok := m.Get(value).Interface().([]byte)
		if err != nil || !ok {
			return errors.New("an Any holds a type that the schema does not import")
		}
		_, err = in.unmarshal(t.Descriptor(), payload, depth+1)
		return err
	}
	m.Range(func(_ protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		err = in.value(v, depth+1)
		return err == nil
	})
	return err
}

func (in *protoInspector) value(v protoreflect.Value, depth int) (err error) {
	switch v := v.Interface().(type) {
	case protoreflect.Message:
		return in.message(v, depth)
	case protoreflect.List:
		in.values += v.Len()
		for i := 0; i < v.Len() && err == nil; i++ {
			err = in.value(v.Get(i), depth)
		}
	case protoreflect.Map:
		in.values += v.Len()
		v.Range(func(_ protoreflect.MapKey, v protoreflect.Value) bool {
			err = in.value(v, depth)
			return err == nil
		})
	}
	if err == nil && in.values > maxValues {
		return errTooMany
	}
	return err
}
