package schemaregistry

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"
)

// avroRecord returns the schema of a record with a field "f" that has the given attributes, and an int "n".
func avroRecord(namespace, attributes string) string {
	return fmt.Sprintf(`{"type":"record","name":"Value","namespace":%q,"fields":[{"name":"f",%s},{"name":"n","type":"int"}]}`, namespace, attributes)
}

func avroBytes(b []byte) string { return string(append(binary.AppendVarint(nil, int64(len(b))), b...)) }

func TestF88AvroSchemasThatOnlyLenientParsersAcceptAreDecoded(t *testing.T) {
	const connect = `"connect.name":"org.apache.kafka.connect.data.Decimal"`
	scaled := new(big.Int).Exp(big.NewInt(10), big.NewInt(127), nil)
	for _, c := range []struct{ name, namespace, attributes, data, want string }{
		{"a hyphen in the namespace", "my-db.public", `"type":["int",{"type":"fixed","name":"1st","size":1}]`, "\x02a", `{"my-db.public.1st":"YQ=="}`},
		{"an empty part of the namespace", "db..orders", `"type":"int"`, "\x02", `1`},
		{"a space in a field's name", "a", `"type":{"type":"record","name":"R","fields":[{"name":"größe cm","type":"int"}]}`, "\x02", `{"größe cm":1}`},
		{"a hyphen in a symbol", "a", `"type":{"type":"enum","name":"E","symbols":["x-l"],"default":"m"}`, "\x00", `"x-l"`},
		{"null as a string's default", "a", `"type":"string","default":null`, "\x02a", `"a"`},
		{"a quoted null as default", "a", `"type":["null","int"],"default":"null"`, "\x00", `null`},
		{"an alias that is another field", "a", `"type":"int","aliases":["n"],"order":"ASCENDING"`, "\x02", `1`},
		{
			"a scale above the precision", "a", `"type":["null",{"type":"bytes","logicalType":"decimal","precision":64,"scale":127,` + connect + `}]`,
			"\x02" + avroBytes(scaled.Bytes()), `"1.` + strings.Repeat("0", 127) + `"`,
		},
		{"a negative scale", "a", `"type":{"type":"bytes","logicalType":"decimal","precision":5,"scale":-2}`, "\x02\x07", `"700"`},
		{"no precision", "a", `"type":{"type":"bytes","logicalType":"decimal","scale":2}`, "\x02\x07", `"0.07"`},
		{"a precision beyond a fixed", "a", `"type":{"type":"fixed","name":"D","size":1,"logicalType":"decimal","precision":9,"scale":2}`, "\x07", `"0.07"`},
		{"only Connect's attributes", "a", `"type":{"type":"bytes",` + connect + `,"connect.parameters":{"scale":"2"}}`, "\x02\x07", `"0.07"`},
		{"a scale that is no number", "a", `"type":{"type":"bytes","logicalType":"decimal","precision":4,"scale":"two"}`, "\x02\x07", `"Bw=="`},
		{"a decimal on the field", "a", `"type":"bytes","logicalType":"decimal","scale":2`, "\x02\x07", `"Bw=="`},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			value := f.value(t, sr.TypeAvro, avroRecord(c.namespace, c.attributes), []byte(c.data+"\x02"))
			d := f.Decode(t.Context(), Value, value, nil)
			require.NoError(t, d.Err)
			require.Equal(t, `{"f":`+c.want+`,"n":1}`, string(d.JSON))
			edited, err := f.Encode(t.Context(), Value, value, nil, []byte(`{"f":`+c.want+`,"n":2}`))
			require.NoError(t, err)
			require.Equal(t, c.data+"\x04", string(edited[5:]))
		})
	}
}

func TestProtobufMessageIndexIsReadAsEachSerializerCounts(t *testing.T) {
	const (
		note     = `message Note { string text = 1; int32 lines = 2; }`
		card     = `message Card { string card = 1; string holder = 2; }`
		tags     = `map<string, string> tags = 1;`
		labels   = `map<string, string> labels = 2;`
		entry    = `repeated TagsEntry tags = 1; message TagsEntry { option map_entry = true; string key = 1; string value = 2; }`
		aNote    = "\x0a\x01a\x10\x01"
		aCard    = "\x0a\x01a\x12\x01b"
		either   = "\x0a\x01a"
		withheld = ""
	)
	for _, c := range []struct {
		name, body string
		index      byte
		data, want string
	}{
		{"Java skips the entry", tags + note + card, 1, aCard, "Card"},
		{"Java's first message", tags + note + card, 0, either, "Note"},
		{"Python counts the entry", tags + note + card, 1, aNote, "Note"},
		{"Python's last message", tags + note + card, 2, either, "Card"},
		{"both readings fit", tags + note + card, 1, either, withheld},
		{"no reading fits", tags + note + card, 1, either + "\x18\x01", withheld},
		{"the registry moved a map to the front", tags + labels + note + card, 1, aNote, "Note"},
		{"the map is last", note + card + tags, 1, either, "Card"},
		{"the schema has the entry", entry + note + card, 1, either, "Note"},
		{"the schema has the entry, and the writer skips it", entry + note + card, 1, aCard, withheld},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			value := f.value(t, sr.TypeProtobuf, `syntax = "proto3"; message Order { `+c.body+` }`, append([]byte{4, 0, 2 * c.index}, c.data...))
			d := f.Decode(t.Context(), Value, value, nil)
			edited, err := f.Encode(t.Context(), Value, value, nil, bytes.Replace(d.JSON, []byte(`"a"`), []byte(`"z"`), 1))
			if c.want == withheld {
				require.ErrorContains(t, d.Err, "Order.Note or Order.Card")
				require.ErrorContains(t, err, "Order.Note or Order.Card")
				require.Nil(t, d.JSON)
				return
			}
			require.NoError(t, d.Err)
			require.Equal(t, "Order."+c.want, d.Name)
			require.NoError(t, err)
			require.Equal(t, bytes.Replace(value, []byte("a"), []byte("z"), 1), edited)
		})
	}
}

func TestProtobufSchemaWithOnlyPublicImportHasImportedMessages(t *testing.T) {
	f := newFixture(t)
	refs := []sr.SchemaReference{{Name: "bank/card.proto", Subject: "bank/card.proto", Version: 1}}
	id := f.registry.Add(t, "public", sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; import public "bank/card.proto";`, References: refs})
	require.JSONEq(t, `{"number":"a"}`, string(f.Decode(t.Context(), Value, append([]byte{0, 0, 0, 0, byte(id)}, "\x00\x0a\x01a"...), nil).JSON))
}

func TestF88ConfluentsBuiltInProtobufImportsAreKnown(t *testing.T) {
	text := `syntax = "proto3"; import "confluent/meta.proto"; import "confluent/types/decimal.proto"; import "confluent/type/variant.proto";`
	for name := range strings.FieldsSeq(`calendar_period color date datetime dayofweek decimal expr fraction interval latlng money month
		phone_number postal_address quaternion timeofday`) {
		text += `import "google/type/` + name + `.proto";`
	}
	text += `message M { google.type.Month month = 1; google.type.PhoneNumber phone = 2; }`
	f := newFixture(t)
	d := f.Decode(t.Context(), Value, f.value(t, sr.TypeProtobuf, text, []byte("\x00\x08\x0c\x12\x04\x0a\x02+1")), nil)
	require.NoError(t, d.Err)
	require.JSONEq(t, `{"month":"DECEMBER","phone":{"e164_number":"+1","extension":""}}`, string(d.JSON))
}

func TestF89ApicuriosProtobufTypeNameSelectsMessage(t *testing.T) {
	f := newFixture(t)
	const name = "\x06\x0a\x04Card"
	value := f.value(t, sr.TypeProtobuf, `syntax = "proto3"; message Note { string text = 1; } message Card { string card = 1; }`, []byte(name+"\x0a\x01a"))
	require.JSONEq(t, `{"card":"a"}`, string(f.Decode(t.Context(), Value, value, nil).JSON))
	edited, err := f.Encode(t.Context(), Value, value, nil, []byte(`{"card":"b"}`))
	require.NoError(t, err)
	require.Equal(t, name+"\x0a\x01b", string(edited[5:]))
}

func TestUnreadableFieldHidesNoOtherField(t *testing.T) {
	const schema = `syntax = "proto2"; import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto"; import "google/protobuf/struct.proto";
		message M { optional int32 n = 1; optional google.protobuf.Any any = 2; optional google.protobuf.Timestamp at = 3; optional string s = 4;
			map<string, google.protobuf.Value> values = 5; repeated google.protobuf.Any all = 6; }`
	const badTime = "\x1a\x08\x08\xff\xff\xff\xff\xff\xff\x7f"
	f := newFixture(t)
	proto := f.value(t, sr.TypeProtobuf, schema, []byte("\x00\x08\x01"))
	with := func(field string) []byte { return slices.Concat(proto, []byte(field)) }
	decimal := avroRecord("a", `"type":{"type":"bytes","logicalType":"decimal","precision":4}`)
	for _, c := range []struct {
		value       []byte
		field, want string
	}{
		{with("\x12\x0d\x0a\x03t/X\x12\x06\x0a\x044242"), "any", `{"n":1,"any":{"@type":"t/X"},"values":{},"all":[]}`},
		{with("\x12\x08\x0a\x03t/M\x12\x01\xff"), "any", `{"n":1,"values":{},"all":[]}`},
		{with("\x12\x11\x0a\x03t/M\x12\x0a" + badTime), "at", `{"n":1,"any":{"@type":"t/M","values":{},"all":[]},"values":{},"all":[]}`},
		{with(badTime), "at", `{"n":1,"values":{},"all":[]}`},
		{with("\x22\x054242\xff"), "s", `{"n":1,"values":{},"all":[]}`},
		{with("\x2a\x05\x0a\x01a\x12\x00" + "\x2a\x07\x0a\x01b\x12\x02\x20\x01"), "values", `{"n":1,"values":{"b":true},"all":[]}`},
		{with("\x32\x08\x0a\x03t/M\x12\x01\xff" + "\x32\x05\x0a\x03t/M"), "all", `{"n":1,"values":{},"all":[{"@type":"t/M","values":{},"all":[]}]}`},
		{f.value(t, sr.TypeAvro, decimal, []byte(avroBytes(bytes.Repeat([]byte{1}, 400))+"\x02")), "f", `{"f":"(not decoded)","n":1}`},
	} {
		d := f.Decode(t.Context(), Value, c.value, nil)
		require.NoError(t, d.Err)
		require.Equal(t, c.want, string(d.JSON))
		require.Contains(t, d.Unread, `field "`+c.field+`"`)
		require.NotContains(t, d.Unread, "4242")
		_, err := f.Encode(t.Context(), Value, c.value, nil, bytes.Replace(d.JSON, []byte(`"n":1`), []byte(`"n":2`), 1))
		require.ErrorContains(t, err, "which an edit would lose")
	}
}
