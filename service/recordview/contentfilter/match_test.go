package contentfilter_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"
	"pgregory.net/rapid"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testregistry"
	"delay-scheduler/service/recordview"
	. "delay-scheduler/service/recordview/contentfilter" // The viewer comes from recordview, which imports this package.
	"delay-scheduler/service/recordview/mask"
	"delay-scheduler/service/recordview/schemaregistry"
)

func record(value string, headers ...string) *delay.Record {
	rec := &delay.Record{Value: []byte(value)}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, "=")
		rec.Headers = append(rec.Headers, delay.Header{Key: []byte(name), Value: []byte(value)})
	}
	return rec
}

func fields(all ...string) Filter  { return Filter{Fields: all} }
func headers(all ...string) Filter { return Filter{Headers: all} }

func match(t require.TestingT, v recordview.Viewer, f Filter, rec *delay.Record) Result {
	m, err := v.Matcher(f.Fields, f.Headers, f.Payload)
	require.NoError(t, err)
	result, err := m.Match(context.Background(), rec)
	require.NoError(t, err)
	return result
}

type example struct {
	filter Filter
	rec    *delay.Record
	want   Result
}

func check(t *testing.T, v recordview.Viewer, examples []example) {
	t.Helper()
	for _, e := range examples {
		require.Equal(t, e.want, match(t, v, e.filter, e.rec), "%+v in %q %q", e.filter, e.rec.Value, e.rec.Headers)
	}
}

func TestFiltersMatchExactly(t *testing.T) {
	order := record(`{"customer": {"id": "c9"}, "n": 9007199254740993, "total": 1.50, "gift": null, "items": [{"sku": "a"}, {"sku": ["b"]}],
		"a.b": "Jos\u00e9", "twice": 1, "twice": 2}`, "tenant=acme", "tag=x", "tag=y=z", "kafka_dlt-original-partition=\x00\x00\x00\x03")
	check(t, recordview.Viewer{}, []example{
		{Filter{}, order, Match},
		{fields("customer.id=c9"), order, Match},
		{fields("customer.id=c"), order, NoMatch},
		{fields("customer.id=c90"), order, NoMatch},
		{fields("customer.id=C9"), order, NoMatch},
		{fields("id=c9"), order, NoMatch},
		{fields(`customer={"id": "c9"}`), order, NoMatch},
		{fields("n=9007199254740993"), order, Match},
		{fields("n=9007199254740992"), order, NoMatch},
		{fields("total=1.50"), order, Match},
		{fields("total=1.5"), order, NoMatch},
		{fields("gift=null"), order, Match},
		{fields("absent=null"), order, NoMatch},
		{fields("items.sku=b"), order, Match},
		{fields(`a\.b=José`), order, Match},
		{fields("a.b=José"), order, NoMatch},
		{fields("twice=1"), order, NoMatch},
		{fields("customer.id=c1", "gift=null", "customer.id=c9"), order, Match},
		{fields("customer.id=c9", "gift=true"), order, NoMatch},
		{headers("tenant=acme", "tenant=other", "tag=y=z"), order, Match},
		{headers("tenant=acm"), order, NoMatch},
		{headers("Tenant=acme"), order, NoMatch},
		{headers("tenant=acme", "tag=z"), order, NoMatch},
		{headers("kafka_dlt-original-partition=3"), order, Match},
		{Filter{Fields: []string{"gift=null"}, Headers: []string{"tag=x"}, Payload: "sku"}, order, Match},
		{Filter{Fields: []string{"gift=null"}, Headers: []string{"tag=x"}, Payload: "SKU"}, order, NoMatch},
	})
}

func TestUnreadableValuesDoNotMatchAndAreToldApart(t *testing.T) {
	check(t, recordview.Viewer{}, []example{
		{fields("a=1"), record(`{"a":1`), Undecoded},
		{fields("a=1"), record(`a=1`), Undecoded},
		{fields("a=1"), record(`"{\"a\":1}"`), Undecoded},
		{fields("a=1"), record("\x00\x00\x00\x00\x07\x02"), Undecoded},
		{fields("a=1"), &delay.Record{}, NoMatch},
		{Filter{Payload: "a"}, record("\x1f\x8b\x08\x00"), Undecoded},
		{Filter{Fields: []string{"a=1"}, Headers: []string{"tenant=acme"}}, record("\xff", "tenant=other"), NoMatch},
		{headers("tenant=acme"), record("\xff", "tenant=acme"), Match},
	})
}

func TestMaskedValuesNeverMatch(t *testing.T) {
	v := recordview.Viewer{Mask: mask.New([]string{"*card*", "authorization", "delay-name"})}
	long := strings.Repeat("x", 100_000)
	rec := record(`{"pad":"`+long+`","card":"4242","note":"card=4242","inner":"{\"card\":1}","id":7}`,
		"authorization=opensesame", "trace=card=4242", "last-error-msg=refused opensesame", `json={"card":1}`, "long="+long, "tenant=acme")
	check(t, v, []example{
		{fields("id=7"), rec, Match},
		{fields("note=***"), rec, NoMatch},
		{fields(`inner={"card":"***"}`), rec, NoMatch},
		{headers("tenant=acme", "long="+long), rec, Match},
		{headers("trace=card=***"), rec, NoMatch},
		{headers("last-error-msg=refused opensesame", "last-error-msg=refused ***"), rec, NoMatch},
		{Filter{Payload: `"id":7`}, rec, Match},
		{Filter{Payload: "4242"}, rec, NoMatch},
		{Filter{Payload: "***"}, rec, NoMatch},
		{Filter{Payload: "4242"}, record("4242 in text"), Withheld},
		{Filter{Payload: "4243"}, record("4242 in text"), Withheld},
	})
	for _, f := range []Filter{fields("card=1"), fields("a.myCard.last4=1"), fields("data_base64=a"), headers("Authorization=a"), headers("dlq-name=a")} {
		_, err := v.Matcher(f.Fields, f.Headers, "")
		require.ErrorContains(t, err, "dead_letters.mask hides it", "%+v", f)
	}
	for _, f := range []Filter{
		fields("note=card=4242"), fields("note=***", "note=card=4242"), fields(`inner={"card":1}`),
		headers("trace=card=4242"), headers(`json={"card":1}`),
	} {
		_, err := v.Matcher(f.Fields, f.Headers, "")
		require.ErrorContains(t, err, "cannot be searched for this value", "%+v", f)
		require.NotContains(t, err.Error(), "4242")
	}
}

func client(t *testing.T, url string) *schemaregistry.Client {
	c, err := schemaregistry.New(schemaregistry.Options{URLs: []string{url}})
	require.NoError(t, err)
	return c
}

func TestAvroAndProtobufMatchAsTheirJSON(t *testing.T) {
	registry := testregistry.Start(t)
	avroID := registry.Add(t, "a", sr.Schema{Schema: `{"type":"record","name":"R","fields":[
		{"name":"channel","type":"string"},{"name":"card","type":"string"},{"name":"blob","type":"bytes"}]}`})
	protoID := registry.Add(t, "p", sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message R { string channel = 1; int64 n = 2; }`})
	avro := record(string(testregistry.Frame(avroID, []byte("\x06sms\x084242\x06abc"))))
	proto := record(string(testregistry.Frame(protoID, []byte("\x00\x0a\x03sms\x10\x07"))))
	v := recordview.Viewer{Schemas: client(t, registry.URL)}
	check(t, v, []example{
		{fields("channel=sms", "blob=YWJj"), avro, Match},
		{fields("channel=sm"), avro, NoMatch},
		{fields("channel=sms", "n=7"), proto, Match},
		{Filter{Payload: `"channel": "sms"`}, avro, Match},
		{fields("channel=sms"), record(string(testregistry.Frame(99, []byte("\x06sms")))), Undecoded},
		{fields("channel=sms"), record(string(testregistry.Frame(avroID, []byte("\x06sms")))), Undecoded},
	})
	v.Mask = mask.New([]string{"card"})
	check(t, v, []example{
		{fields("channel=sms"), avro, Match},
		{fields("blob=YWJj", "blob=***"), avro, NoMatch},
		{Filter{Payload: `"channel": "sms"`}, avro, Match},
		{Filter{Payload: `"card": "4242"`}, avro, NoMatch},
		{Filter{Payload: `"card": "***"`}, avro, NoMatch},
	})
}

func TestFailingRegistryIsAnError(t *testing.T) {
	down := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	defer down.Close()
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for ctx, want := range map[context.Context]error{t.Context(): schemaregistry.ErrUnavailable, cancelled: context.Canceled} {
		for _, f := range []Filter{fields("a=1"), {Payload: "a"}} {
			m, err := recordview.Viewer{Schemas: client(t, down.URL)}.Matcher(f.Fields, nil, f.Payload)
			require.NoError(t, err)
			result, err := m.Match(ctx, record("\x00\x00\x00\x00\x07\x02"))
			require.ErrorIs(t, err, want)
			require.Equal(t, NoMatch, result)
		}
	}
}

// reference reports whether a decoded JSON value has a wanted value at a path.
func reference(v any, path []string, want string) bool {
	switch v := v.(type) {
	case []any:
		return slices.ContainsFunc(v, func(element any) bool { return reference(element, path, want) })
	case map[string]any:
		if len(path) == 0 {
			return false
		}
		field, ok := v[path[0]]
		return ok && reference(field, path[1:], want)
	case nil:
		return len(path) == 0 && want == "null"
	}
	return len(path) == 0 && fmt.Sprint(v) == want
}

func decode(t require.TestingT, doc string) (v any) {
	d := json.NewDecoder(strings.NewReader(doc))
	d.UseNumber()
	require.NoError(t, d.Decode(&v))
	return v
}

func drawJSON(t *rapid.T, depth int) string {
	pick := func(all ...string) string { return rapid.SampledFrom(all).Draw(t, "token") }
	kind := pick("object", "object", "array", "scalar", "scalar")
	if depth == 0 {
		kind = pick("object", "object", "object", "array")
	}
	if kind == "scalar" || depth == 3 {
		return pick(`"c9"`, `"c90"`, `"\u00639"`, `1`, `"1"`, `1.0`, `true`, `null`, `"]}\"\\"`, `"pin=1"`, `"***"`, `""`)
	}
	var members []string
	for range rapid.IntRange(0, 4).Draw(t, "members") {
		member := drawJSON(t, depth+1) + pick("", " ", "\n")
		if kind == "object" {
			member = pick(`"a"`, `"\u0061"`, `"b"`, `"a.b"`, `"pin"`) + pick(":", " : ") + member
		}
		members = append(members, member)
	}
	if kind == "object" {
		return "{" + strings.Join(members, ",") + "}"
	}
	return "[" + strings.Join(members, ",") + "]"
}

// The reference decodes the whole value, and what show displays of it. A value must be in both.
func TestMatcherAgreesWithPlainReference(t *testing.T) {
	paths := map[string][]string{"a": {"a"}, "b": {"b"}, "a.b": {"a", "b"}, `a\.b`: {"a.b"}, "a.a": {"a", "a"}}
	names := slices.Sorted(maps.Keys(paths))
	values := []string{"c9", "c90", "c", "1", "1.0", "true", "null", `]}"\`, "pin=1", "***"}
	viewers := []recordview.Viewer{{}, {Mask: mask.New([]string{"pin"})}}
	results := map[Result]int{}
	rapid.Check(t, func(t *rapid.T) {
		for range 100 {
			v := viewers[rapid.IntRange(0, 1).Draw(t, "viewer")]
			rec := record(drawJSON(t, 0))
			_, shown, _ := v.Show(context.Background(), rec)
			var f Filter
			want := Match
			for _, name := range rapid.SliceOfNDistinct(rapid.SampledFrom(names), 1, 2, rapid.ID).Draw(t, "paths") {
				found := false
				for _, value := range rapid.SliceOfN(rapid.SampledFrom(values), 1, 8).Draw(t, "values") {
					f.Fields = append(f.Fields, name+"="+value)
					found = found || reference(decode(t, string(rec.Value)), paths[name], value) && reference(decode(t, shown.Text), paths[name], value)
				}
				if !found {
					want = NoMatch
				}
			}
			if v.Mask != nil && strings.Contains(strings.Join(f.Fields, " "), "pin=1") {
				_, err := v.Matcher(f.Fields, nil, "")
				require.ErrorContains(t, err, "cannot be searched for this value")
				continue
			}
			require.Equal(t, want, match(t, v, f, rec), "%q in %s", f.Fields, rec.Value)
			results[want]++
		}
	})
	require.Greater(t, min(results[Match], results[NoMatch]), 20)
}

func FuzzMatch(f *testing.F) {
	for _, seed := range []string{`{"a":{"b":"c9"}}`, `[{"a":[{"b":1e3 }]},2]`, `{"a":{"b":"\ud800"},"a":{}}`, `{"a":`, `"a"`, ``} {
		f.Add(seed, "c9")
	}
	f.Fuzz(func(t *testing.T, doc, value string) {
		filter := fields("a.b=" + value)
		if filter.Validate() != nil {
			return
		}
		has := func(value string) bool { return value != "" && reference(decode(t, doc), []string{"a", "b"}, value) }
		want := json.Valid([]byte(doc)) && slices.ContainsFunc(slices.Collect(maps.Keys(Spellings(value))), has)
		require.Equal(t, want, match(t, recordview.Viewer{}, filter, record(doc)) == Match)
		v := recordview.Viewer{Mask: mask.New([]string{"pin"})}
		if _, err := v.Matcher(filter.Fields, nil, ""); err != nil {
			require.ErrorContains(t, err, "cannot be searched for this value")
			return
		}
		masked := match(t, v, filter, record(doc))
		require.True(t, want || masked != Match, "a mask never adds a match")
	})
}
