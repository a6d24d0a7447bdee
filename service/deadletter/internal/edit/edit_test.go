package edit

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testregistry"
	"delay-scheduler/service/recordview/mask"
	"delay-scheduler/service/recordview/schemaregistry"
)

var masked = Editor{Mask: mask.New([]string{"card", "authorization"})}

func headers(pairs ...string) (all []delay.Header) {
	for i := 0; i < len(pairs); i += 2 {
		all = append(all, delay.Header{Key: []byte(pairs[i]), Value: []byte(pairs[i+1])})
	}
	return all
}

// apply returns the edited record and its differences as text.
func apply(t *testing.T, e Editor, out delay.Outgoing, c Change) (delay.Outgoing, string, error) {
	t.Helper()
	p, all, err := e.Prepare(t.Context(), out.Value, out.Headers, &c)
	if err != nil {
		return out, "", err
	}
	var lines []string
	for _, d := range all {
		lines = append(lines, fmt.Sprintf("%s %s: %s > %s", d.Change, d.Field, d.Before, d.After))
	}
	p.Apply(&out, "r1")
	return out, strings.Join(lines, "; "), nil
}

func TestEditOfJSONValueKeepsMaskedAndUnchangedFields(t *testing.T) {
	const two = `[{"id":1,"n":0,"card":"4111"},{"id":2,"n":0,"card":"4222"}]`
	for _, c := range []struct{ name, old, edited, want, differences string }{
		{"keeps masked content", `{"total":-3,"card":{"n":"4111"}}`, `{"total": 3, "card": "***"}`, `{"total":3,"card":{"n":"4111"}}`, `changed value.total: -3 > 3`},
		{
			"keeps digits and escapes", `{"id":9007199254740993,"p":1.10,"s":"\u00e9\ud800","n":1}`, `{"id":9007199254740993,"p":1.10,"s":"é\ufffd","n":2}`,
			`{"id":9007199254740993,"p":1.10,"s":"\u00e9\ud800","n":2}`, `changed value.n: 1 > 2`,
		},
		{"ignores layout and order", `{ "a":1, "card":"4111" }`, "{\r\n\"card\":\"***\",\"a\":1}", `{ "a":1, "card":"4111" }`, ``},
		{"replaces masked content", `{"card":"4111"}`, `{"card":"4222"}`, `{"card":"4222"}`, `changed value.card: *** > ***`},
		{"confirms no guess", `{"card":"4111"}`, `{"card":"4111"}`, `{"card":"4111"}`, `changed value.card: *** > ***`},
		{"adds and removes", `{"card":"4111"}`, `{"b":{"card":"4222"}}`, `{"b":{"card":"4222"}}`, `removed value.card: "***" > ; added value.b:  > {"card":"***"}`},
		{"keeps masked JSON in a string", `{"s":"{\"card\":4111}","n":1}`, `{"s":"{\"card\":\"***\"}","n":2}`, `{"s":"{\"card\":4111}","n":2}`, `changed value.n: 1 > 2`},
		{"keeps stars that are data", `{"s":"a *** b"}`, `{"s":"c *** b"}`, `{"s":"c *** b"}`, `changed value.s: "a *** b" > "c *** b"`},
		{"edits an item", two, `[{"id":1,"n":0,"card":"***"},{"id":2,"n":5,"card":"***"}]`, `[{"id":1,"n":0,"card":"4111"},{"id":2,"n":5,"card":"4222"}]`, `changed value[1].n: 0 > 5`},
		{"removes an item", two, `[{"id":2,"n":0,"card":"***"}]`, `[{"id":2,"n":0,"card":"4222"}]`, `removed value[0]: {"id":1,"n":0,"card":"***"} > `},
	} {
		t.Run(c.name, func(t *testing.T) {
			out, differences, err := apply(t, masked, delay.Outgoing{Value: []byte(c.old)}, Change{Text: &c.edited})
			require.NoError(t, err)
			require.Equal(t, c.want, string(out.Value))
			require.Equal(t, c.differences, differences)
		})
	}
}

func TestEditWithInvalidJSONOrMovedRedactedFieldIsRefused(t *testing.T) {
	const two = `[{"id":1,"card":"4111"},{"id":2,"card":"4222"}]`
	for _, c := range []struct{ old, edited, why string }{
		{`{"card":"4111"}`, `{"shown":"***"}`, "value.shown: *** stands for"},
		{`{"card":"4111"}`, `{"card":"***1"}`, "value.card: *** stands for"},
		{`{"a":{"card":"4111"}}`, `{"b":{"card":"***"}}`, "value.b: *** stands for"},
		{`{"unmasked":"4111"}`, `{"unmasked":"***"}`, "*** stands for"},
		{`{"s":"{\"card\":4111,\"n\":1}"}`, `{"s":"{\"card\":\"***\",\"n\":2}"}`, "value.s: *** stands for"},
		{two, `[{"id":2,"card":"***"},{"id":1,"card":"***"}]`, "whose masked content"}, // The items were swapped, or only their ids.
		{two, `[{"id":2,"card":"***"},{"id":2,"card":"***"}]`, "whose masked content"},
		{two, `[{"id":3,"card":"***"}]`, "whose masked content"},
		{two, `[{"id":2,"n":1,"card":"***"},{"id":1,"n":1,"card":"***"}]`, "whose masked content"},
		{`[{"card":"4111"},{"card":"4222"}]`, `[{"card":"***"}]`, "whose masked content"},
		{`{"a":1}`, `{"a":1,"a":2}`, "twice"},
		{`{"a":1}`, "{\n\"a\":}", "line 2, column 5"},
		{`{"a":1}`, "", "not valid JSON"},
		{`{"a":1}`, "\"\xff\"", "UTF-8"},
		{`{"a":1}`, strings.Repeat("[", 200) + strings.Repeat("]", 200), "nested"},
		{`card 4111`, `x`, "withholds it"},
		{"\xff\x01", `x`, "binary"},
		{"\x00\x00\x00\x00\x07\x02", `{}`, "schema_registry.url"},
	} {
		_, _, err := apply(t, masked, delay.Outgoing{Value: []byte(c.old)}, Change{Text: &c.edited})
		require.ErrorAs(t, err, new(Refusal), c.edited)
		require.ErrorContains(t, err, c.why)
		require.NotContains(t, err.Error(), "4111")
	}
}

func TestEditOfPlainTextPayloadListsChangedLines(t *testing.T) {
	out, differences, err := apply(t, Editor{}, delay.Outgoing{Value: []byte("a\r\nb\r\nc")}, Change{Text: new("a\r\nB\r\nnew\r\nc")})
	require.NoError(t, err)
	require.Equal(t, "a\r\nB\r\nnew\r\nc", string(out.Value))
	require.Equal(t, "changed value line 2: b > B; added value line 3:  > new", differences)

	out, _, err = apply(t, Editor{}, out, Change{Text: new("")})
	require.NoError(t, err)
	require.Equal(t, []byte{}, out.Value, "an empty value is no tombstone")

	_, differences, err = apply(t, masked, delay.Outgoing{Value: []byte("4111")}, Change{Text: new("4222"), Unmasked: true})
	require.NoError(t, err)
	require.Equal(t, "changed value: *** > ***", differences)
}

func TestEditSetsAndRemovesHeadersButRefusesReservedOnes(t *testing.T) {
	old := delay.Outgoing{Headers: headers("type", "a", "authorization", "secret", "old", "card=4111", "type", "b", "replay-edited", "r0")}
	out, differences, err := apply(t, masked, old, Change{Set: map[string]string{"type": "c", "authorization": Stars, "card": "4222"}, Remove: []string{"old", "absent"}})
	require.NoError(t, err)
	require.Equal(t, headers("type", "c", "authorization", "secret", "replay-edited", "r1", "card", "4222"), out.Headers)
	require.Equal(t, "removed header old: *** > ; added header card:  > ***; changed header type: (2 values) > c", differences)
	require.Nil(t, out.Value)

	for _, c := range []Change{
		{Set: map[string]string{"replay-count": "0"}},
		{Set: map[string]string{"target-topic": "x"}},
		{Set: map[string]string{"__value_schema_id": "x"}},
		{Set: map[string]string{"": "x"}},
		{Set: map[string]string{"old": "card=*** more"}},
		{Set: map[string]string{"copy": Stars}},
		{Set: map[string]string{"type": "x"}, Remove: []string{"type"}},
		{Remove: []string{"replay-edited"}},
	} {
		_, _, err := apply(t, masked, old, c)
		require.ErrorAs(t, err, new(Refusal), "%v", c)
	}
}

func TestEditedRecordValueIsEncodedWithItsRegistrySchema(t *testing.T) {
	r := testregistry.Start(t)
	avro := r.Add(t, "a", sr.Schema{Schema: `{"type":"record","name":"P","fields":[{"name":"total","type":"int"},{"name":"card","type":"string"}]}`})
	strict := r.Add(t, "j", sr.Schema{Type: sr.TypeJSON, Schema: `{"properties":{"total":{"minimum":0},"card":{"additionalProperties":{"type":"string"}}}}`})
	e := masked
	var err error
	e.Schemas, err = schemaregistry.New(schemaregistry.Options{URLs: []string{r.URL}})
	require.NoError(t, err)

	old := delay.Outgoing{Value: testregistry.Frame(avro, []byte("\x05\x084111"))}
	draft := e.Draft(t.Context(), old.Value, nil)
	require.Equal(t, Draft{Format: "avro", Text: "{\n  \"total\": -3,\n  \"card\": \"***\"\n}"}, draft)
	out, differences, err := apply(t, e, old, Change{Text: new(strings.Replace(draft.Text, "-3", "3", 1))})
	require.NoError(t, err)
	require.Equal(t, testregistry.Frame(avro, []byte("\x06\x084111")), out.Value)
	require.Equal(t, "changed value.total: -3 > 3", differences)

	_, _, err = apply(t, e, old, Change{Text: new(`{"total":"three","card":"***"}`)})
	require.ErrorAs(t, err, new(Refusal))
	require.ErrorContains(t, err, "total")

	old.Value = testregistry.Frame(strict, []byte(`{"total":-3,"card":{"4111":1}}`))
	_, _, err = apply(t, e, old, Change{Text: new(`{"total":3,"card":"***"}`)})
	require.ErrorAs(t, err, new(Refusal))
	require.NotContains(t, err.Error(), "4111")
}

func TestSavedEditDecryptsOnlyWithTheRecordItWasMadeFor(t *testing.T) {
	rec := &delay.Record{Offset: 4, Value: []byte(`{"card":"4111"}`)}
	p := &Patch{Value: new([]byte{}), Set: headers("a", ""), Remove: []string{"b"}}
	sealed, err := p.Seal(rec)
	require.NoError(t, err)
	opened, err := Open(sealed, rec)
	require.NoError(t, err)
	require.Equal(t, p, opened)
	_, err = Open(sealed, &delay.Record{Offset: 4, Value: []byte(`{"card":"4222"}`)})
	require.ErrorIs(t, err, errOtherRecord)
	_, err = Open(nil, rec)
	require.Error(t, err)
}

func TestDiffOfEditHidesContentOfSensitiveFields(t *testing.T) {
	for field, before := range map[string]string{
		"value.card.n": `"4111"`, "value.a": `{"card":"4111"}`, "value.b": `{"card":"4111...`, "value line 1": "4111", "header x": "card=4111",
	} {
		require.NotContains(t, Difference{Field: field, Before: before}.Masked(masked.Mask).Before, "4111", field)
	}
	plain := Difference{Field: "value.total", Change: Changed, Before: "-3", After: "3"}
	require.Equal(t, plain, plain.Masked(masked.Mask))
}

func FuzzEdit(f *testing.F) {
	f.Add(`{"card":"***","a":[{"id":2,"card":"***"}],"s":"***"}`)
	f.Add(`{"a":[{"card":"***"},1],"a":null}`)
	f.Fuzz(func(t *testing.T, text string) {
		old := delay.Outgoing{Value: []byte(`{"card":"s3cr3t","a":[{"id":1,"card":["s3cr3t"]},{"id":2,"card":"s3cr3t"}],"s":"card=s3cr3t"}`)}
		out, differences, err := apply(t, masked, old, Change{Text: &text})
		if !strings.Contains(text, "s3cr3t") {
			require.NotContains(t, fmt.Sprint(differences, err), "s3cr3t")
		}
		require.True(t, json.Valid(out.Value))
		require.NotContains(t, string(out.Value), Stars)
	})
}

func TestEditOfProtobufValueKeepsMaskedField(t *testing.T) {
	r := testregistry.Start(t)
	id := r.Add(t, "p", sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message P { int32 total = 1; string card = 2; }`})
	e := masked
	var err error
	e.Schemas, err = schemaregistry.New(schemaregistry.Options{URLs: []string{r.URL}})
	require.NoError(t, err)
	old := delay.Outgoing{Value: testregistry.Frame(id, []byte("\x00\x08\x01\x12\x044111"))}
	require.JSONEq(t, `{"total":1,"card":"4111"}`, string(e.Decoded(t.Context(), old.Value, nil)))
	for _, c := range []Change{{Text: new(`{"total":2,"card":"***"}`)}, {Text: new(`{"total":2,"card":"4111"}`), Unmasked: true}} {
		out, differences, err := apply(t, e, old, c)
		require.NoError(t, err)
		require.Equal(t, testregistry.Frame(id, []byte("\x00\x08\x02\x12\x044111")), out.Value)
		require.Equal(t, "changed value.total: 1 > 2", differences)
	}
}

func TestErrorFromEditingProtobufAnyFieldHidesMaskedValue(t *testing.T) {
	r := testregistry.Start(t)
	id := r.Add(t, "p", sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; import "google/protobuf/any.proto";
		message P { google.protobuf.Any a = 1; } message S { string card = 1; } message N { bool card = 1; }`})
	e := masked
	var err error
	e.Schemas, err = schemaregistry.New(schemaregistry.Options{URLs: []string{r.URL}})
	require.NoError(t, err)
	old := delay.Outgoing{Value: testregistry.Frame(id, []byte("\x00\x0a\x0d\x0a\x03t/S\x12\x06\x0a\x044111"))}
	require.JSONEq(t, `{"a":{"@type":"t/S","card":"***"}}`, e.Draft(t.Context(), old.Value, nil).Text)
	_, _, err = apply(t, e, old, Change{Text: new(`{"a":{"@type":"t/N","card":"***"}}`)})
	require.ErrorAs(t, err, new(Refusal))
	require.NotContains(t, err.Error(), "4111")
}
