package schemaregistry

import (
	"errors"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"
)

// protoCodec converts one message type, using Protobuf's JSON mapping with the field names of the .proto file.
type protoCodec struct {
	message protoreflect.MessageDescriptor
	types   *dynamicpb.Types
}

func (c protoCodec) name() string { return string(c.message.FullName()) }

func (c protoCodec) decode(payload []byte) (document, error) {
	in := protoInspector{types: c.types}
	m, err := in.unmarshal(c.message, payload, "", 0)
	if err != nil {
		return document{}, err
	}
	text, err := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true, Resolver: anyResolver{c.types}}.Marshal(m)
	if err != nil { // Do not pass on the library's error, which may quote record data.
		return document{}, errNoJSON
	}
	in.json, err = compact(text)
	return in.document, err
}

// fits reports whether payload may be of the codec's message type: it can be parsed, and the type has all its fields.
func (c protoCodec) fits(payload []byte) bool {
	in := protoInspector{types: c.types}
	_, err := in.unmarshal(c.message, payload, "", 0)
	return !in.unknown && !errors.Is(err, errMismatch)
}

func (c protoCodec) encode(text []byte, _ any) ([]byte, error) {
	m := dynamicpb.NewMessage(c.message)
	if err := (protojson.UnmarshalOptions{Resolver: c.types, RecursionLimit: maxDepth}).Unmarshal(text, m); err != nil {
		return nil, err
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(m)
}

// anyResolver finds the type of an Any. It takes a type that the schema does not import as empty, so that the JSON still has its name.
type anyResolver struct{ *dynamicpb.Types }

func (r anyResolver) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	if t, err := r.Types.FindMessageByURL(url); err == nil {
		return t, nil
	}
	return (*emptypb.Empty)(nil).ProtoReflect().Type(), nil
}
