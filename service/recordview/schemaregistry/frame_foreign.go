package schemaregistry

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"

	"delay-scheduler/delay"
)

// apicurioAdvice says why Apicurio's ids are not looked up. It numbers schemas in two ways, and a wrong schema would show one
// field under the name of another.
const apicurioAdvice = "Apicurio's ids need not be those of its Confluent API, so have the producer write Confluent's 4-byte id"

// foreignFrame recognises the framings that are named but not decoded.
func foreignFrame(p Part, data []byte, headers []delay.Header) (f frame, ok bool) {
	const uuidSize = 16
	switch h := apicurioHeader(p, headers); {
	case h != nil && isJSONDocument(data): // JSON needs no schema.
	case h != nil:
		f.inHeader = true
		f.foreign = fmt.Sprintf("it has Apicurio's framing, with the schema id in the header %s: %s", h.Key, apicurioAdvice)
	case p == Key && len(data) == uuidSize: // A binary UUID may start with any bytes.
	case hasLongID(data):
		f.foreign = "it seems to have Apicurio's framing with an 8-byte schema id: " + apicurioAdvice
	case len(data) >= 2+uuidSize && (bytes.HasPrefix(data, []byte{3, 0}) || bytes.HasPrefix(data, []byte{3, 5})):
		f.foreign = "it seems to have the framing of the AWS Glue Schema Registry, which is not supported"
	case len(data) >= 10 && bytes.HasPrefix(data, []byte{0xc3, 1}):
		f.foreign = "it seems to be in Avro's single-object encoding, whose fingerprint the registry cannot look up"
	case bytes.HasPrefix(data, []byte("Obj\x01")):
		f.foreign = "it is an Avro container file, which is not supported"
	}
	return f, f.foreign != ""
}

// hasLongID reports whether data starts with a zero byte and a plausible id of eight bytes.
func hasLongID(data []byte) bool {
	const maxID = 1 << 24
	if len(data) < 9 || data[0] != 0 {
		return false
	}
	id := binary.BigEndian.Uint64(data[1:])
	return 0 < id && id < maxID
}

// apicurioHeader returns a header in which Apicurio's serializers name the schema of the part, or nil.
func apicurioHeader(p Part, headers []delay.Header) *delay.Header {
	i := slices.IndexFunc(headers, func(h delay.Header) bool { return h.Value != nil && isApicurioID(p, h.Key) })
	if i < 0 {
		return nil
	}
	return &headers[i]
}

func isApicurioID(p Part, header []byte) bool {
	rest, ok := bytes.CutPrefix(header, []byte("apicurio."))
	if !ok {
		return false
	}
	part, kind, _ := bytes.Cut(rest, []byte("."))
	return string(part) == string(p) && slices.Contains([]string{"globalId", "contentId", "contentHash", "artifactId"}, string(kind))
}

func isJSONDocument(data []byte) bool {
	text := bytes.TrimSpace(data)
	return len(text) > 0 && (text[0] == '{' || text[0] == '[') && json.Valid(text)
}
