package schemaregistry

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protowire"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testregistry"
)

const (
	avroCard    = `{"type":"record","name":"Card","namespace":"bank","fields":[{"name":"number","type":"string"}]}`
	avroPayment = `{"type":"record","name":"Payment","namespace":"shop","fields":[
		{"name":"id","type":"long"}, {"name":"count","type":"int","default":1},
		{"name":"amount","type":{"type":"bytes","logicalType":"decimal","precision":22,"scale":2}},
		{"name":"fee","type":{"type":"fixed","name":"Fee","size":4,"logicalType":"decimal","precision":6,"scale":2}},
		{"name":"rate","type":"float"}, {"name":"score","type":"double"}, {"name":"raw","type":"bytes"},
		{"name":"at","type":["null",{"type":"long","logicalType":"timestamp-millis"}]},
		{"name":"day","type":{"type":"int","logicalType":"date"}},
		{"name":"state","type":{"type":"enum","name":"State","symbols":["NEW","PAID"]}},
		{"name":"card","type":["null","bank.Card"]}, {"name":"ref","type":["null","int","long","string","Fee","bank.Card"]},
		{"name":"tags","type":{"type":"map","values":{"type":"array","items":"State"}}}, {"name":"ok","type":"boolean"}]}`
	avroJSON = `{"id":9007199254740993,"count":2,"amount":"12345678901234567890.10","fee":"-1.28","rate":0.1,"score":"NaN","raw":"AP8=",` +
		`"at":"1969-12-31T23:59:59.999Z","day":"2026-02-28","state":"PAID","card":{"number":"4242"},"ref":{"long":7},"tags":{"a":["NEW"],"b":[]},"ok":true}`

	protoCard    = `syntax = "proto3"; package bank; message Card { string number = 1; }`
	protoPayment = `syntax = "proto3"; package shop;
		import "bank/card.proto"; import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto";
		import "google/type/money.proto"; import "confluent/meta.proto";
		message Node { Node next = 1; repeated Node all = 2; }
		message Order { map<string, string> tags = 1;
			message Payment {
				uint64 id = 1; float rate = 2; bytes raw = 3 [(confluent.field_meta) = {doc: "x"}]; bank.Card paid_with = 4; google.type.Money total = 5;
				google.protobuf.Timestamp at = 6; google.protobuf.Any extra = 7; oneof how { int32 points = 8; string voucher = 9; }
				repeated LabelsEntry labels = 10;
				message LabelsEntry { option map_entry = true; string key = 1; string value = 2; }
			}
		}`
	protoJSON = `{"id":"18446744073709551615","rate":0.1,"raw":"AP8=","paid_with":{"number":"4242"},"total":{"currency_code":"EUR","units":"12","nanos":0},` +
		`"at":"2026-02-28T10:00:00Z","extra":{"@type":"type.googleapis.com/bank.Card","number":"1"},"points":0,"labels":{"a":"b"}}`

	jsonCard    = `{"type":"object","properties":{"number":{"type":"string","pattern":"^[0-9]+$"}}}`
	jsonPayment = `{"$id":"https://shop.invalid/payment.json","type":"object","required":["id"],"additionalProperties":false,
		"properties":{"id":{"type":"integer","maximum":9007199254740993},"card":{"$ref":"card.json"}}}`
	jsonJSON = `{"id":9007199254740993,"card":{"number":"4242"}}`
)

type fixture struct {
	*Client
	registry *testregistry.Registry
	// These are the smallest valid values of the three schemas.
	avro, proto, json []byte
}

func newFixture(t testing.TB) fixture {
	r := testregistry.Start(t)
	c, err := New(Options{URLs: []string{r.URL}, Timeout: patient})
	require.NoError(t, err)
	add := func(kind sr.SchemaType, name, card, payment string, payload []byte) []byte {
		r.Add(t, name, sr.Schema{Type: kind, Schema: card})
		refs := []sr.SchemaReference{{Name: name, Subject: name, Version: 1}}
		return testregistry.Frame(r.Add(t, kind.String(), sr.Schema{Type: kind, Schema: payment, References: refs}), payload)
	}
	return fixture{
		Client: c, registry: r,
		avro:  add(sr.TypeAvro, "bank.Card", avroCard, avroPayment, make([]byte, 27)),
		proto: add(sr.TypeProtobuf, "bank/card.proto", protoCard, protoPayment, []byte{4, 2, 2}),
		json:  add(sr.TypeJSON, "card.json", jsonCard, jsonPayment, []byte(`{"id":1}`)),
	}
}

func (f fixture) value(t testing.TB, kind sr.SchemaType, text string, payload []byte) []byte {
	return testregistry.Frame(f.registry.Add(t, fmt.Sprint("s", len(text)), sr.Schema{Type: kind, Schema: text}), payload)
}

func TestEncodeDecodeRoundTrip(t *testing.T) {
	f := newFixture(t)
	for _, c := range []struct {
		format, name, text string
		original           []byte
	}{{"avro", "shop.Payment", avroJSON, f.avro}, {"protobuf", "shop.Order.Payment", protoJSON, f.proto}, {"json", "", jsonJSON, f.json}} {
		encoded, err := f.Encode(t.Context(), Value, c.original, nil, []byte(c.text))
		require.NoError(t, err)
		d := f.Decode(t.Context(), Value, encoded, nil)
		require.NoError(t, d.Err)
		require.Equal(t, c.text, string(d.JSON))
		require.Equal(t, []any{int(binary.BigEndian.Uint32(c.original[1:])), c.format, c.name}, []any{d.ID, d.Format, d.Name})

		var indented bytes.Buffer
		require.NoError(t, json.Indent(&indented, d.JSON, "", " "))
		again, err := f.Encode(t.Context(), Value, encoded, nil, indented.Bytes())
		require.NoError(t, err)
		require.Equal(t, encoded, again)
	}
}

func TestEncodeKeepsUnionBranch(t *testing.T) {
	f := newFixture(t)
	for _, ref := range []string{`null`, `{"int":7}`, `{"string":"7"}`, `{"shop.Fee":"1.28"}`, `{"bank.Card":{"number":"7"}}`} {
		text := strings.Replace(avroJSON, `{"long":7}`, ref, 1)
		encoded, err := f.Encode(t.Context(), Value, f.avro, nil, []byte(text))
		require.NoError(t, err)
		require.Equal(t, text, string(f.Decode(t.Context(), Value, encoded, nil).JSON))
	}
}

func TestEncodeRejectsJSONThatDoesNotFitSchema(t *testing.T) {
	f := newFixture(t)
	refuses := func(original []byte, text string, cases [][3]string) {
		for _, c := range cases {
			require.Contains(t, text, c[0])
			out, err := f.Encode(t.Context(), Value, original, nil, []byte(strings.Replace(text, c[0], c[1], 1)))
			require.ErrorContains(t, err, c[2], c[1])
			require.NotContains(t, err.Error(), "4242")
			require.Nil(t, out)
		}
	}
	refuses(f.avro, avroJSON, [][3]string{
		{`"ok":true`, `"ok":true,"colour":1`, `field "colour": shop.Payment has no such field`},
		{`"ok":true`, `"ok":true,"ok":false`, `field "ok": the field is given twice`},
		{`"count":2,`, ``, `field "count": the field is missing`},
		{`"count":2`, `"count":2147483648`, "out of range for type int"},
		{`"count":2`, `"count":2.5`, "expected a whole number"},
		{`"count":2`, `"count":1e999999`, "more than 1000 digits"},
		{`9007199254740993`, `9223372036854775808`, "out of range for type long"},
		{`"-1.28"`, `1.285`, "6 digits, 2 of them after the point"},
		{`"-1.28"`, `"10000"`, "6 digits, 2 of them after the point"},
		{`:0.1`, `:16777217`, "would be rounded to 16777216"},
		{`:0.1`, `:1e39`, "out of range for type float"},
		{`"NaN"`, `9007199254740993`, "would be rounded"},
		{`"AP8="`, `"text!"`, "Base64"},
		{`59.999Z`, `59.9991Z`, "expected a timestamp-millis"},
		{`59.999Z`, `59.9990000001Z`, "expected a timestamp-millis"},
		{`"PAID"`, `"LOST"`, "expected one of NEW, PAID"},
		{`{"long":7}`, `7`, `expected {"TYPE": value}`},
		{`"4242"`, `4242`, `field "card.number": expected a value of type string`},
		{`"4242"`, `"\ud800"`, "surrogate"},
		{`true}`, `true}{}`, "not valid JSON"},
	})
	refuses(f.proto, protoJSON, [][3]string{
		{`"points":0`, `"points":0,"colour":1`, `unknown field "colour"`},
		{`"points":0`, `"points":0,"voucher":"x"`, "oneof"},
		{`"points":0`, `"points":0.5`, "invalid value"},
		{`551615`, `551616`, "invalid value"},
		{`:0.1`, `:0.123456789012`, "would be rounded"},
		{`:0.1`, `:"16777217"`, "would be rounded"},
		{`paid_with`, `paidWith`, "spell it as the schema does"},
	})
	refuses(f.json, jsonJSON, [][3]string{
		{`993`, `994`, `field "id": the value violates the schema at #/properties/id/maximum`},
		{`"id":9007199254740993,`, ``, `field "id": the field is missing`},
		{`"card"`, `"cart"`, `field "cart": the schema has no such field`},
		{`"4242"`, `"4242x"`, `field "card.number": the value violates`},
	})
}

func TestEncodeRefusesEditThatWouldLoseData(t *testing.T) {
	f := newFixture(t)
	unknown := append(bytes.Clone(f.proto), 0x22, 2, 0x78, 1) // field 15 of paid_with
	d := f.Decode(t.Context(), Value, unknown, nil)
	require.NoError(t, d.Err)
	same, err := f.Encode(t.Context(), Value, unknown, nil, d.JSON)
	require.NoError(t, err)
	require.Equal(t, unknown, same)
	_, err = f.Encode(t.Context(), Value, unknown, nil, []byte(protoJSON))
	require.ErrorContains(t, err, "fields that its schema does not define")

	_, err = f.Encode(t.Context(), Value, f.value(t, sr.TypeAvro, `"string"`, []byte{2, 0xff}), nil, []byte(`"x"`))
	require.ErrorContains(t, err, "not valid UTF-8")
}

func TestSchemaIDIsReadFromHeader(t *testing.T) {
	f := newFixture(t)
	headers := []delay.Header{{Key: []byte("__key_schema_id"), Value: f.proto}}
	require.Nil(t, f.Decode(t.Context(), Value, []byte{8, 1}, headers))
	require.Nil(t, f.Decode(t.Context(), Key, nil, headers))
	encoded, err := f.Encode(t.Context(), Key, []byte{8, 1}, headers, []byte(`{"id":2}`))
	require.NoError(t, err)
	require.Equal(t, []byte{8, 2}, encoded)
	encoded, err = f.Encode(t.Context(), Key, []byte{8, 1}, headers, []byte(`{}`))
	require.NoError(t, err)
	require.Equal(t, []byte{}, encoded, "not a tombstone")
}

func TestDecodeAcceptsProtobufMessageIndexThatSkipsMapEntries(t *testing.T) {
	f := newFixture(t)
	require.Equal(t, "shop.Order.Payment", f.Decode(t.Context(), Value, append(f.proto[:5:5], 4, 2, 0), nil).Name)
}

func TestPayloadWithoutSchemaIDIsNotDecoded(t *testing.T) {
	var c *Client
	for _, v := range []string{"", "{}", "\x00\x00\x00\x01", "\x00\x00\x00\x00\x00\x00\x00\x07", "\x00\xff\x00\x00\x00x"} {
		require.Nil(t, c.Decode(t.Context(), Value, []byte(v), nil), "%q", v)
	}
	require.Equal(t, &Decoded{ID: 7, Err: ErrNotConfigured}, c.Decode(t.Context(), Value, testregistry.Frame(7, nil), nil))
}

func TestDecodeRejectsOversizeOrTooDeeplyNestedPayloads(t *testing.T) {
	f := newFixture(t)
	var doubling strings.Builder // 2^40 values in no bytes
	doubling.WriteString(`{"type":"record","name":"Top","fields":[{"name":"f0","type":{"type":"record","name":"R0","fields":[]}}`)
	for i := 1; i <= 40; i++ {
		fmt.Fprintf(&doubling, `,{"name":"f%d","type":{"type":"record","name":"R%d","fields":[{"name":"a","type":"R%d"},{"name":"b","type":"R%[3]d"}]}}`, i, i, i-1)
	}
	const list = `{"type":"record","name":"N","fields":[{"name":"next","type":["null","N"]}]}`
	nulls := append(binary.AppendVarint(nil, 1000), bytes.Repeat(append(binary.AppendVarint(nil, 4000), 0), 1000)...)
	var nested []byte
	for range 200 {
		nested = protowire.AppendBytes([]byte{0x0a}, nested)
	}
	var anys []byte
	for range 200 {
		anys = protowire.AppendBytes(append(protowire.AppendString([]byte{0x0a}, "x/google.protobuf.Any"), 0x12), anys)
	}
	node := append(f.proto[:5:5], 0)
	for i, c := range []struct {
		value []byte
		want  string
	}{
		{f.avro[:9], "ends too early"},
		{append(bytes.Clone(f.avro), 0, 0), "2 bytes are left over"},
		{append(bytes.Clone(f.avro), make([]byte, maxSize)...), "larger than 1 MiB"},
		{f.value(t, sr.TypeAvro, `"string"`, binary.AppendVarint(nil, 1<<40)), "cannot decode"},
		{f.value(t, sr.TypeAvro, `{"type":"array","items":"long"}`, binary.AppendVarint(nil, 1<<40)), "cannot decode"},
		{f.value(t, sr.TypeAvro, `{"type":"array","items":{"type":"array","items":"null"}}`, nulls), "more than 250000 values"},
		{f.value(t, sr.TypeAvro, doubling.String()+"]}", nil), "more than 250000 values"},
		{f.value(t, sr.TypeAvro, list, append(bytes.Repeat([]byte{2}, 200), 0)), "levels deep"},
		{f.value(t, sr.TypeAvro, list, bytes.Repeat([]byte{2}, 100_000)), "nested too deeply"},
		{append(f.proto[:5:5], 2, 40), "name no message"},
		{binary.AppendVarint(f.proto[:5:5], 1<<40), "indexes are invalid"},
		{append(bytes.Clone(node), nested...), "nested too deeply"},
		{append(bytes.Clone(node), bytes.Repeat([]byte{0x12, 0}, 100_000)...), "more than 250000 values"},
		{protowire.AppendBytes(append(bytes.Clone(f.proto), 0x3a), anys), "levels deep"},
		{append(f.json[:5:5], '{'), "not valid JSON"},
		{testregistry.Frame(999, nil), "does not have schema 999"},
	} {
		d := f.Decode(t.Context(), Value, c.value, nil)
		require.ErrorContains(t, d.Err, c.want, i)
		require.Nil(t, d.JSON)
	}
}

func TestJSONSchemaValidationHasStepLimit(t *testing.T) {
	f := newFixture(t)
	v := f.value(t, sr.TypeJSON, `{"allOf":[{"items":{"$ref":"#"}},{"items":{"$ref":"#"}}]}`, []byte("[]"))
	_, err := f.Encode(t.Context(), Value, v, nil, []byte(strings.Repeat("[", 60)+strings.Repeat("]", 60)))
	require.ErrorContains(t, err, "validation takes more than")
}

func TestJSONSchemaRefCannotReadURLOrFile(t *testing.T) {
	f := newFixture(t)
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "any.json")
	require.NoError(t, os.WriteFile(file, []byte("{}"), 0o600))
	for _, url := range []string{server.URL + "/any.json", "file://" + file} {
		for _, keyword := range []string{"$ref", "$schema"} {
			_, err := f.Encode(t.Context(), Value, f.value(t, sr.TypeJSON, fmt.Sprintf(`{%q:%q}`, keyword, url), []byte("1")), nil, []byte("2"))
			require.ErrorContains(t, err, "not among the schema's references")
		}
	}
	require.Zero(t, requests.Load())
}

func FuzzFrame(f *testing.F) {
	f.Add([]byte{0, 0, 0, 0, 1, 4, 2, 2, 8, 1}, []byte(nil))
	f.Add([]byte{8, 1}, append(bytes.Repeat([]byte{1}, 17), 2, 2))
	f.Fuzz(func(t *testing.T, data, header []byte) {
		frame, ok := frameOf(Value, data, []delay.Header{{Key: []byte(Value.Header()), Value: header}})
		if !ok {
			return
		}
		require.True(t, bytes.HasSuffix(data, frame.body))
		if indexes, payload, err := frame.message(); err == nil {
			require.NotEmpty(t, indexes)
			require.True(t, bytes.HasSuffix(data, payload))
		}
	})
}

func FuzzAvroSchema(f *testing.F) {
	f.Add(avroCard, []byte{0})
	f.Add(avroRecord("a-b", `"type":{"type":"bytes","logicalType":"decimal","precision":1,"scale":-2},"default":1`), []byte{2, 7, 0})
	f.Fuzz(func(t *testing.T, schema string, payload []byte) {
		open, err := compileAvro(schema, nil)
		if err != nil {
			return
		}
		c, _, err := open(frame{})
		require.NoError(t, err)
		if doc, err := c.decode(payload); err == nil {
			require.True(t, json.Valid(doc.json))
		}
	})
}

// FuzzCodecs checks that whatever is decoded can be encoded, and then decodes to the same JSON.
func FuzzCodecs(f *testing.F) {
	x := newFixture(f)
	originals := [][]byte{x.avro, x.proto, x.json}
	for i, text := range []string{avroJSON, protoJSON, jsonJSON} {
		encoded, err := x.Encode(f.Context(), Value, originals[i], nil, []byte(text))
		require.NoError(f, err)
		f.Add(uint8(i), encoded[5:])
		f.Add(uint8(i), []byte(text))
	}
	f.Fuzz(func(t *testing.T, which uint8, data []byte) {
		original := originals[which%3]
		if encoded, err := x.Encode(t.Context(), Value, original, nil, data); err == nil {
			require.NoError(t, x.Decode(t.Context(), Value, encoded, nil).Err)
		}
		value := append(original[:5:5], data...)
		d := x.Decode(t.Context(), Value, value, nil)
		if d.Err != nil {
			return
		}
		require.True(t, json.Valid(d.JSON))
		if d.Unread != "" || d.Name != "shop.Payment" && d.Name != "shop.Order.Payment" {
			return
		}
		encoded, err := x.Encode(t.Context(), Value, original, nil, d.JSON)
		if err != nil { // The data may exceed a decimal's precision, and keys that are not UTF-8 may collide.
			require.Regexp(t, "the decimal may have|given twice", err.Error())
		} else if !bytes.Contains(d.JSON, []byte(`\ufffd`)) {
			require.Equal(t, string(d.JSON), string(x.Decode(t.Context(), Value, encoded, nil).JSON))
		}
	})
}
