package deadletter

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protowire"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testregistry"
	"delay-scheduler/service/deadletter/internal/edit"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/mask"
	"delay-scheduler/service/recordview/schemaregistry"
)

// bareAvroCard is a record with one string. Nothing in it says that the string is a card.
const bareAvroCard = "\x20" + cardNumber

func newViewer(t *testing.T, patterns []string) (recordview.Viewer, *testregistry.Registry) {
	r := testregistry.Start(t)
	schemas, err := schemaregistry.New(schemaregistry.Options{URLs: []string{r.URL}, Timeout: time.Minute})
	require.NoError(t, err)
	return recordview.Viewer{Mask: mask.New(patterns), Schemas: schemas}, r
}

func avroBytes(content string) string {
	return string(protowire.AppendVarint(nil, uint64(2*len(content)))) + content
}

func protoBytes(tag byte, content string) string {
	return string(protowire.AppendString([]byte{tag}, content))
}

func avroEnvelope(body string) sr.Schema {
	return sr.Schema{Schema: `{"type":"record","name":"E","fields":[{"name":"n","type":"int"},{"name":"body","type":` + body + `}]}`}
}

func protoEnvelope(body string) sr.Schema {
	return sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; import "google/protobuf/any.proto"; import "google/protobuf/wrappers.proto";
		import "confluent/type/decimal.proto"; message E { int32 n = 1; ` + body + ` body = 2; } message I { bytes data = 1; }`}
}

func TestMaskHidesBytesFieldsThatMayHoldMaskedFields(t *testing.T) {
	v, r := newViewer(t, cardMask)
	const avro, proto = "\x02", "\x00\x08\x01"
	for _, c := range []struct {
		schema     sr.Schema
		data, want string
	}{
		{avroEnvelope(`"bytes"`), avro + avroBytes(bareAvroCard), `"***"`},
		{avroEnvelope(`"bytes"`), avro + avroBytes("\x084242"), `"***"`},
		{avroEnvelope(`["null","bytes"]`), avro + "\x02" + avroBytes(avroCard), `"***"`},
		{avroEnvelope(`{"type":"map","values":"bytes"}`), avro + "\x02\x02k" + avroBytes(bareAvroCard) + "\x00", `"***"`},
		{avroEnvelope(`"bytes"`), avro + avroBytes(cardJSON), `"***"`},
		{protoEnvelope("bytes"), proto + protoBytes(0x12, protoBytes(0x0a, cardNumber)), `"***"`},
		{protoEnvelope("repeated google.protobuf.BytesValue"), proto + protoBytes(0x12, protoBytes(0x0a, bareAvroCard)), `"***"`},
		{
			protoEnvelope("google.protobuf.Any"), proto + protoBytes(0x12, protoBytes(0x0a, "t/I")+protoBytes(0x12, protoBytes(0x0a, bareAvroCard))),
			`{"@type":"t/I","data":"***"}`,
		},
		// These hold no masked field.
		{avroEnvelope(`"bytes"`), avro + avroBytes(`{"a":1}`), `"eyJhIjoxfQ=="`},
		{avroEnvelope(`"bytes"`), avro + avroBytes(""), `""`},
		{avroEnvelope(`{"type":"fixed","name":"F","size":1}`), avro + "a", `"YQ=="`},
		{protoEnvelope("confluent.type.Decimal"), proto + protoBytes(0x12, protoBytes(0x0a, "a")), `{"value":"YQ==","precision":0,"scale":0}`},
	} {
		value := testregistry.Frame(r.Add(t, "e", c.schema), []byte(c.data))
		_, shown, _ := v.Show(t.Context(), &delay.Record{Value: value})
		require.JSONEq(t, `{"n":1,"body":`+c.want+`}`, shown.Text, c.schema.Schema)

		e := edit.Editor{Mask: v.Mask, Schemas: v.Schemas}
		require.JSONEq(t, shown.Text, e.Draft(t.Context(), value, nil).Text)
		patch, differences, err := e.Prepare(t.Context(), value, nil, &edit.Change{Text: new(`{"n":2,"body":` + c.want + `}`)})
		require.NoError(t, err)
		require.Equal(t, []edit.Difference{{Field: "value.n", Change: edit.Changed, Before: "1", After: "2"}}, differences)
		before, after := e.Decoded(t.Context(), value, nil), e.Decoded(t.Context(), *patch.Value, nil)
		require.Equal(t, strings.Replace(string(before), `"n":1`, `"n":2`, 1), string(after))
	}
}

func TestMaskHidesBytesInKeysListsSearchesAndDifferences(t *testing.T) {
	v, r := newViewer(t, cardMask)
	id := r.Add(t, "e", avroEnvelope(`"bytes"`))
	envelope := func(body string) []byte { return testregistry.Frame(id, []byte("\x02"+avroBytes(body))) }
	encoded := base64.StdEncoding.EncodeToString([]byte(bareAvroCard))

	key, _ := v.Key(t.Context(), envelope(bareAvroCard), nil)
	require.JSONEq(t, `{"n":1,"body":"***"}`, key)
	key, _ = v.Key(t.Context(), envelope("id"), nil)
	require.JSONEq(t, `{"n":1,"body":"aWQ="}`, key)
	matches, _ := v.MatchesKey(t.Context(), &delay.Record{Key: envelope(bareAvroCard)}, []byte(`{"n":1,"body":"`+encoded+`"}`))
	require.False(t, matches)

	list := testregistry.Frame(r.Add(t, "l", sr.Schema{Schema: `{"type":"array","items":"bytes"}`}), []byte("\x02"+avroBytes(bareAvroCard)+"\x00"))
	_, shown, _ := v.Show(t.Context(), &delay.Record{Value: list})
	require.Equal(t, `"***"`, shown.Text)

	for payload, want := range map[string]int64{encoded[:8]: 0, `"body": "` + encoded[:8]: 0, `"n": 1`: 1} {
		n, _ := search(t, v, cardMask, Filter{Payload: payload}, delay.Record{Value: envelope(bareAvroCard)})
		require.Equal(t, want, n, payload)
	}

	change := edit.Change{Text: new(`{"n":1,"body":"` + encoded + `"}`), Unmasked: true}
	_, differences, err := edit.Editor{Mask: v.Mask, Schemas: v.Schemas}.Prepare(t.Context(), envelope(""), nil, &change)
	require.NoError(t, err)
	require.Equal(t, []edit.Difference{{Field: "value.body", Change: edit.Changed, Before: `""`, After: `"***"`}}, differences)
}

func TestMaskHidesEncodedRecordsInBase64OfPlainJSON(t *testing.T) {
	in64 := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	for _, c := range []struct{ field, content string }{
		{"body", avroCard},
		{"body", "card=" + cardNumber},
		{"body", "<payment><card>" + cardNumber + "</card></payment>"},
		{"body", "\x81\xa4card\xb0" + cardNumber}, // MessagePack
		{"body", `{"inner":"` + in64(cardJSON) + `"}`},
		{"data_base64", bareAvroCard}, // CloudEvents
	} {
		value, err := json.Marshal(map[string]string{c.field: in64(c.content), "token": in64("an opaque token")})
		require.NoError(t, err)
		_, shown, _ := recordview.Show(mask.New(cardMask), &delay.Record{Value: value})
		require.JSONEq(t, `{"`+c.field+`":"***","token":"`+in64("an opaque token")+`"}`, shown.Text, "%q", c.content)
	}
}

// search counts the matches among dead letters that have the keys, values and headers of records.
func search(t *testing.T, v recordview.Viewer, mask []string, f Filter, records ...delay.Record) (int64, ScanStatus) {
	log := &fixedLog{}
	for _, r := range records {
		rec := deadLetter("orders-dlq", 0, log.end, time.Now(), "k", "Timeout", "no answer")
		rec.Key, rec.Value, rec.Headers = r.Key, r.Value, append(rec.Headers, r.Headers...)
		log.records = append(log.records, rec)
		log.end++
	}
	var last ScanStatus
	s := scanner(t, &fixedTopics{logs: map[string][]*fixedLog{"orders-dlq": {log}}}, func(o *ScanOptions) {
		o.Mask, o.Schemas, o.Progress = mask, v.Schemas, func(p ScanStatus) { last = p }
	})
	n, err := s.Count(t.Context(), f)
	require.NoError(t, err)
	return n, last
}

func idHeaders(kind string) []delay.Header {
	id := []byte("\x00\x00\x00\x00\x00\x00\x00\x01")
	return []delay.Header{{Key: []byte("apicurio.key." + kind), Value: id}, {Key: []byte("apicurio.value." + kind), Value: id}}
}

func TestF89OtherRegistriesFramingIsNamedAndCounted(t *testing.T) {
	v, r := newViewer(t, nil)
	for _, c := range []struct {
		data    string
		headers []delay.Header
		want    string
	}{
		{"\x00\x00\x00\x00\x00\x00\x00\x00\x01" + bareAvroCard, nil, "Apicurio's framing with an 8-byte schema id"},
		{bareAvroCard, idHeaders("globalId"), "Apicurio's framing, with the schema id in the header apicurio."},
		{"\x00" + bareAvroCard, idHeaders("contentId"), "Apicurio's framing"}, // The first field is null.
		{"\x03\x00sixteen-byte-id." + bareAvroCard, nil, "AWS Glue"},
		{"\xc3\x01checksum" + bareAvroCard, nil, "single-object"},
	} {
		rec := delay.Record{Key: []byte(c.data), Value: []byte(c.data), Headers: c.headers}
		for _, v := range []recordview.Viewer{v, {}} {
			key, value, _ := v.Show(t.Context(), &rec)
			require.Contains(t, key.Undecoded, c.want)
			require.Contains(t, value.Undecoded, c.want)
			require.Equal(t, "unknown schema", value.Schema())
			for _, f := range []Filter{{Payload: `"card"`}, {Key: new(cardJSON)}} {
				n, progress := search(t, v, nil, f, rec)
				require.Equal(t, []int64{0, 1}, []int64{n, progress.Undecoded}, c.want)
			}
			v.Mask = mask.New(cardMask)
			detail := detailView(t.Context(), v, NewIncident(Log{}, &rec), &rec)
			require.Equal(t, []string{"", "", `"***"`}, []string{detail.Key.Text, detail.Value.Text, string(detail.Incident.Key)}, c.want)
		}
	}
	require.Zero(t, r.Requests())

	_, value, _ := recordview.Viewer{Mask: mask.New(cardMask)}.Show(t.Context(), &delay.Record{Value: []byte(cardJSON), Headers: idHeaders("globalId")})
	require.JSONEq(t, `{"card":"***"}`, value.Text)
	require.Empty(t, value.Undecoded)
}

func TestSearchCountsRecordsThatItCannotRead(t *testing.T) {
	v, r := newViewer(t, nil)
	envelope := testregistry.Frame(r.Add(t, "e", protoEnvelope("google.protobuf.Any")), []byte("\x00\x08\x81\x00"))
	var records []delay.Record
	for _, data := range []string{
		`{"n":1}`, "text", string(envelope),
		string(envelope) + protoBytes(0x12, protoBytes(0x0a, "t/Other")), // one field is unreadable
		avroCard,             // an unknown schema
		"\x08\x01\x12\x01\a", // no framing
	} {
		records = append(records, delay.Record{Key: []byte(data), Value: []byte(data)})
	}
	for _, c := range []struct {
		viewer             recordview.Viewer
		filter             Filter
		matches, undecoded int64
	}{
		{v, Filter{Payload: "absent"}, 0, 3},
		{v, Filter{Payload: `"n":1`}, 3, 2},
		{v, Filter{Payload: cardNumber}, 1, 2},
		{v, Filter{Payload: "absent", Text: "another error"}, 0, 0},
		{recordview.Viewer{}, Filter{Payload: `"n":1`}, 1, 4},
		{v, Filter{Key: new(`{"n":1}`)}, 2, 2},
		{v, Filter{Key: new(`{"n":1}`), Text: "another error"}, 0, 0},
		{recordview.Viewer{}, Filter{Key: new(`{"n":1}`)}, 1, 3},
		{v, Filter{Key: new("text")}, 1, 0},
	} {
		n, progress := search(t, c.viewer, nil, c.filter, records...)
		require.Equal(t, []int64{c.matches, c.undecoded}, []int64{n, progress.Undecoded}, "%+v", c.filter)
	}
	_, value, _ := v.Show(t.Context(), &records[3])
	require.JSONEq(t, `{"n":1,"body":{"@type":"t/Other"}}`, value.Text)
	require.Contains(t, value.Undecoded, `field "body"`)
}
