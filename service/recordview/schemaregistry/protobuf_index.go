package schemaregistry

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// maxReadings limits how many message types are tried for one record.
const maxReadings = 16

var mapSyntax = regexp.MustCompile(`\bmap\s*<`)

// protoFile finds the message type of a record among those of a .proto file.
//
// A record's first message index selects a top-level message, and each further index a nested one. Protobuf generates a nested
// entry type for each map field, and serializers disagree on counting those. Confluent's Java serializer counts the messages
// that the registered text declares. The others count those of their generated code, including the entry types.
type protoFile struct {
	messages protoreflect.MessageDescriptors
	types    *dynamicpb.Types
	// implicitEntries is set if the text has map<K, V> fields. Otherwise it declares the entry types, and serializers
	// count them, except for Java's with normalize.schemas.
	implicitEntries bool
}

func (p protoFile) open(f frame) (codec, []byte, error) {
	if message, payload := p.named(f.body); message != nil && !f.inHeader {
		return protoCodec{message, p.types}, payload, nil
	}
	indexes, payload, err := f.message()
	if err != nil {
		return nil, nil, err
	}
	readings := p.readings(p.messages, indexes)
	if len(readings) == 0 {
		return nil, nil, errors.New("the message indexes name no message of the schema")
	}
	if c, ok := p.choose(readings, indexes, payload); ok {
		return c, payload, nil
	}
	return nil, nil, fmt.Errorf("it may be a %s or %s, because serializers count map fields differently: declare the message at the top level",
		readings[0].name(), readings[1].name())
}

// choose returns the reading that the payload has. ok is false if that is ambiguous.
func (p protoFile) choose(readings []protoCodec, indexes []int, payload []byte) (c protoCodec, ok bool) {
	first := readings[0]
	if len(readings) == 1 || len(readings) > maxReadings {
		return first, len(readings) == 1
	}
	fitting := slices.DeleteFunc(slices.Clone(readings), func(c protoCodec) bool { return !c.fits(payload) })
	if !p.implicitEntries && isAt(first.message, indexes) {
		// Confluent's deserializer reads it so. Doubt that only if the payload contradicts it and fits another type.
		return first, len(fitting) == 0 || fitting[0] == first
	}
	if len(fitting) != 1 {
		return protoCodec{}, false
	}
	return fitting[0], true
}

// isAt reports whether a message has the indexes if all entry types are counted.
func isAt(message protoreflect.Descriptor, indexes []int) bool {
	for _, index := range slices.Backward(indexes) {
		if message.Index() != index {
			return false
		}
		message = message.Parent()
	}
	return true
}

// readings returns the message types that some serializer may mean by the indexes, in the order of the file.
func (p protoFile) readings(messages protoreflect.MessageDescriptors, indexes []int) (all []protoCodec) {
	for _, m := range messagesAt(messages, indexes[0]) {
		if len(indexes) == 1 {
			all = append(all, protoCodec{m, p.types})
		} else {
			all = append(all, p.readings(m.Messages(), indexes[1:])...)
		}
	}
	return all
}

// messagesAt returns the messages that may have the index among their siblings.
func messagesAt(siblings protoreflect.MessageDescriptors, index int) (all []protoreflect.MessageDescriptor) {
	entries := 0
	for position := range siblings.Len() {
		// The writer may have counted any number of the entries before a message, because the registry moves all fields to the
		// front of their message.
		if m := siblings.Get(position); m.IsMapEntry() {
			entries++
		} else if position-entries <= index && index <= position {
			all = append(all, m)
		}
	}
	return all
}

// named reads the prefix that Apicurio's serializer writes in place of message indexes: a length-delimited message whose first
// field is the name of a top-level message. It returns nil if body has no such prefix.
func (p protoFile) named(body []byte) (message protoreflect.MessageDescriptor, payload []byte) {
	const nameTag = 1<<3 | byte(protowire.BytesType)
	prefix, size := protowire.ConsumeBytes(body)
	if len(prefix) == 0 || prefix[0] != nameTag {
		return nil, nil
	}
	name, _ := protowire.ConsumeString(prefix[1:])
	return p.messages.ByName(protoreflect.Name(name)), body[size:]
}
