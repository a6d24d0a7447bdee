// Package schemaregistry converts Avro, Protobuf and JSON Schema keys and values to JSON and back, with the schemas of a
// Schema Registry. It serves display, search and editing: forwarding, ingest and plain replays never call it.
//
// A Client owns the cache of schemas and starts no goroutine of its own. A nil Client stands for no registry.
package schemaregistry

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"delay-scheduler/delay"
)

// These limits bound the time and memory that one key or value can cost.
const (
	maxSize   = 1 << 20 // the encoded size; equals Kafka's default limit for a record
	maxJSON   = 8 << 20
	maxValues = 250_000 // decoded values; maxSize does not bound them, as an Avro null or empty record takes no bytes
	maxDepth  = 100     // the nesting depth; equals Protobuf's default limit
)

var (
	errTooMany = fmt.Errorf("it has more than %d values", maxValues)
	errTooDeep = fmt.Errorf("it is nested more than %d levels deep", maxDepth)
	errTooLong = fmt.Errorf("it is larger than %d MiB as JSON", maxJSON>>20)
)

// Decoded is the result of decoding a record key or value that has a schema id.
type Decoded struct {
	ID   int    // zero if the schema is named by GUID, or the framing is not Confluent's
	GUID string // set only for an id in a header
	// InHeader is set if the schema id came from a record header, and not from the first bytes of the key or value.
	InHeader bool
	Format   string // avro, protobuf or json; empty if the schema is unknown
	Name     string // the full name of the Avro type or Protobuf message, if it has one
	JSON     []byte // compact and not masked; nil if Err is set
	Err      error  // why decoding failed; the text never quotes record data
	// Unread says which field JSON lacks because it could not be read, and why. It never quotes record data.
	Unread string
	// Bytes has the content of the fields of type bytes, by field name. JSON has it in Base64. Bytes outside any field are under "".
	Bytes map[string][][]byte
}

// document is a payload as JSON.
type document struct {
	json   []byte
	lost   string // what the JSON cannot represent, such as unknown Protobuf fields
	unread string // see Decoded.Unread
	bytes  map[string][][]byte
}

// skip notes that a field could not be read. why must not quote record data.
func (d *document) skip(field, why string) {
	if d.unread == "" {
		d.unread = fmt.Sprintf("field %q: %s", field, why)
		d.lost = fmt.Sprintf("the unreadable field %q", field)
	}
}

func (d *document) addBytes(field string, content []byte) {
	if d.bytes == nil {
		d.bytes = map[string][][]byte{}
	}
	d.bytes[field] = append(d.bytes[field], content)
}

// codec converts between the payloads of one type and JSON. It is safe for concurrent use.
type codec interface {
	name() string
	decode(payload []byte) (document, error)
	// encode converts JSON to a payload. text is the JSON, and tree is the same JSON as parsed by parseJSON.
	encode(text []byte, tree any) ([]byte, error)
}

// schema is a compiled schema.
type schema struct {
	format string
	size   int // the bytes of the schema's text, including the schemas that it references
	// open returns the codec for a key or value of this schema, and the bytes that the codec should decode.
	open func(frame) (codec, []byte, error)
}

func only(c codec) func(frame) (codec, []byte, error) {
	return func(f frame) (codec, []byte, error) { return c, f.body, nil }
}

// Decode returns a key or value as JSON, or nil if it has no schema id.
func (c *Client) Decode(ctx context.Context, p Part, data []byte, headers []delay.Header) *Decoded {
	f, ok := frameOf(p, data, headers)
	if !ok {
		return nil
	}
	d := &Decoded{ID: f.id.number, GUID: f.id.guid, InHeader: f.inHeader}
	d.Err = c.withSchema(ctx, f, func(s *schema) error {
		d.Format = s.format
		codec, payload, err := s.open(f)
		var doc document
		if err == nil {
			d.Name = codec.name()
			doc, err = codec.decode(payload)
		}
		if err != nil {
			return fmt.Errorf("cannot decode with %v: %w", f.id, err)
		}
		d.JSON = doc.json
		d.Unread = doc.unread
		d.Bytes = doc.bytes
		return nil
	})
	return d
}

// Encode converts edited JSON, in the form that Decode returns, back to a key or value with the schema and id prefix of original.
// It returns an error rather than drop or round anything. If the JSON is unchanged, the result equals original.
func (c *Client) Encode(ctx context.Context, p Part, original []byte, headers []delay.Header, edited []byte) ([]byte, error) {
	f, ok := frameOf(p, original, headers)
	if !ok {
		return nil, fmt.Errorf("the %s has no schema id", p)
	}
	var out []byte
	err := c.withSchema(ctx, f, func(s *schema) error {
		codec, payload, err := s.open(f)
		if err != nil {
			return fmt.Errorf("cannot decode with %v: %w", f.id, err)
		}
		encoded, err := reencode(codec, payload, edited)
		if err != nil {
			return fmt.Errorf("cannot encode the %s with %v: %w", p, f.id, err)
		}
		// Never return nil, even for an empty result, because Kafka treats a null value as a tombstone.
		out = append([]byte{}, slices.Concat(original[:len(original)-len(payload)], encoded)...)
		return nil
	})
	return out, err
}

// withSchema looks up the schema that f names, and calls use with it. It waits while maxConversions calls of use are running.
func (c *Client) withSchema(ctx context.Context, f frame, use func(*schema) error) error {
	if f.foreign != "" {
		return errors.New(f.foreign)
	}
	if c == nil {
		return ErrNotConfigured
	}
	if len(f.body) > maxSize {
		return fmt.Errorf("it is larger than %d MiB, the limit for decoding", maxSize>>20)
	}
	s, err := c.schema(ctx, f.id)
	if err != nil {
		return err
	}
	select {
	case c.converting <- struct{}{}:
		defer func() { <-c.converting }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return use(s)
}

func reencode(c codec, original, edited []byte) ([]byte, error) {
	tree, err := parseJSON(edited)
	if err != nil {
		return nil, err
	}
	before, err := c.decode(original)
	if err != nil {
		return nil, fmt.Errorf("the original cannot be decoded: %w", err)
	}
	if Equal(before.json, edited) {
		return original, nil
	}
	if before.lost != "" {
		return nil, errors.New("the original has " + before.lost + ", which an edit would lose")
	}
	encoded, err := c.encode(edited, tree)
	if err != nil {
		return nil, err
	}
	if len(encoded) > maxSize {
		return nil, fmt.Errorf("the result is larger than %d MiB", maxSize>>20)
	}
	// The libraries round floating-point numbers silently, so the result is read back and compared.
	after, err := c.decode(encoded)
	if err != nil {
		return nil, err
	}
	stored, err := parseJSON(after.json)
	if err != nil {
		return nil, err
	}
	return encoded, checkKept("", tree, stored)
}
