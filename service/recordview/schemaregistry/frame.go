package schemaregistry

import (
	"errors"
	"strconv"

	"github.com/twmb/franz-go/pkg/sr"

	"delay-scheduler/delay"
)

// Part is a record's key or its value.
type Part string

// The parts of a record that can have a schema.
const (
	Key   Part = "key"
	Value Part = "value"
)

// Header returns the name of the header in which a serializer may put the part's schema id.
func (p Part) Header() string { return "__" + string(p) + "_schema_id" }

// schemaID names a schema by its number or by its GUID.
type schemaID struct {
	number int
	guid   string
}

func (id schemaID) String() string {
	if id.guid != "" {
		return "schema " + id.guid
	}
	return "schema " + strconv.Itoa(id.number)
}

// frame is a record key or value, split into its schema id and the remaining bytes.
type frame struct {
	id       schemaID
	body     []byte // the data without the id; for Protobuf it starts with the message indexes, unless inHeader is set
	inHeader bool
	indexes  []byte // if inHeader is set, the header's bytes after the id: Protobuf's message indexes
	foreign  string // if the framing is not Confluent's, the reason for not decoding it; id and body are then empty
}

// frameOf finds the schema id of a key or value, either in a record header or in the first bytes of data. As in Confluent's
// deserializers, the header takes precedence. ok is false if there is no id.
func frameOf(p Part, data []byte, headers []delay.Header) (f frame, ok bool) {
	if data == nil {
		return frame{}, false
	}
	var wire sr.ConfluentHeader
	if h := delay.Find(headers, p.Header()); h != nil {
		if number, guid, rest, err := wire.DecodeIDOrGUID(h); err == nil {
			return frame{id: schemaID{number, guid}, body: data, inHeader: true, indexes: rest}, true
		}
	}
	if f, ok := foreignFrame(p, data, headers); ok {
		return f, true
	}
	// Accept only a positive id. Otherwise a small big-endian long, which starts with five zero bytes, would look
	// like schema id 0.
	number, rest, err := wire.DecodeID(data)
	return frame{id: schemaID{number: number}, body: rest}, err == nil && int32(number) > 0
}

// message splits Protobuf data into its message indexes and its payload. The indexes say which message type of the
// .proto file the payload has.
func (f frame) message() (indexes []int, payload []byte, err error) {
	var wire sr.ConfluentHeader
	switch {
	case !f.inHeader:
		indexes, payload, err = wire.DecodeIndex(f.body, maxDepth)
	case len(f.indexes) == 0:
		indexes = []int{0}
		payload = f.body
	default:
		indexes, _, err = wire.DecodeIndex(f.indexes, maxDepth)
		payload = f.body
	}
	if err != nil {
		return nil, nil, errors.New("the message indexes are invalid")
	}
	return indexes, payload, nil
}

// IsForeign reports whether a key or value has a framing that is recognised but not decoded, such as Apicurio's.
func IsForeign(p Part, data []byte, headers []delay.Header) bool {
	f, _ := frameOf(p, data, headers)
	return f.foreign != ""
}

// IsIDHeader reports whether a header names the schema of a key or value.
func IsIDHeader(name string) bool {
	return name == Key.Header() || name == Value.Header() || isApicurioID(Key, []byte(name)) || isApicurioID(Value, []byte(name))
}

// HasID reports whether a key or value carries a schema id.
func HasID(p Part, data []byte, headers []delay.Header) bool {
	_, ok := frameOf(p, data, headers)
	return ok
}
