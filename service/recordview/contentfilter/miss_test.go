package contentfilter_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testregistry"
	"delay-scheduler/service/recordview"
	. "delay-scheduler/service/recordview/contentfilter"
	"delay-scheduler/service/recordview/mask"
)

func miss(t require.TestingT, v recordview.Viewer, f Filter, records ...*delay.Record) string {
	m, err := v.Matcher(f.Fields, f.Headers, f.Payload)
	require.NoError(t, err)
	for _, rec := range records {
		_, err := m.Match(context.Background(), rec)
		require.NoError(t, err)
	}
	return m.Miss(int64(len(records)), "record")
}

func TestMissNamesTheAbsentPathAndASimilarOne(t *testing.T) {
	order := record(`{"tenant":"acme","customer":{"email":"a@b","id":"c9"},"items":[{"sku":"a"}],"app.tier":"gold","to\u001bken":1}`, "tenant=acme")
	const searched = "Searched 1 record by content, without a match."
	for term, similar := range map[string]string{
		"tennant=acme": "tenant", "Tenant=acme": "tenant", "tenant>=acme": "tenant", "id=c9": "customer.id", "customer=c9": "customer.id",
		"$.customer.id=c9": "customer.id", "payload.customer.id=c9": "customer.id", "items[0].sku=a": "items.sku", "items.0.sku=a": "items.sku",
		"app.tier=gold": `app\.tier`, "colour=red": "", "tenant.id=1": "", "token=1": "",
	} {
		path, value, _ := strings.Cut(term, "=")
		want := searched + ` None has a value at the path "` + path + `".`
		if similar != "" {
			want += ` A similar one is "` + similar + `".`
			require.Equal(t, Match, match(t, recordview.Viewer{}, fields(similar+"="+value), order))
		}
		require.Equal(t, want, miss(t, recordview.Viewer{}, fields(term), order))
	}
	for want, f := range map[string]Filter{
		"":       fields("tenant=acme"),
		searched: fields("tenant=other"),
		searched + ` None has the header "Tenant". A similar one is "tenant".`:         headers("Tenant=acme"),
		searched + ` None that passes the other filters has a value at the path "zz".`: {Headers: []string{"tenant=acme"}, Fields: []string{"zz=1"}},
	} {
		require.Equal(t, want, miss(t, recordview.Viewer{}, f, order))
	}
	require.Equal(t, searched, miss(t, recordview.Viewer{}, Filter{Headers: []string{"tenant=other"}, Fields: []string{"tenant=acme"}}, order))
}

func TestMissSeesAPathThatOnlyOneOfManyRecordsHas(t *testing.T) {
	records := slices.Repeat([]*delay.Record{record(`{"a":1}`)}, 1000)
	records[777] = record(`{"tenant":"other"}`)
	require.Equal(t, "Searched 1,000 records by content, without a match.", miss(t, recordview.Viewer{}, fields("tenant=acme"), records...))
}

func TestMissNamesAUnionsTagAndProtobufsOwnName(t *testing.T) {
	registry := testregistry.Start(t)
	avroID := registry.Add(t, "a", sr.Schema{Schema: `{"type":"record","name":"R","namespace":"shop","fields":[
		{"name":"customer","type":["null","long",{"type":"record","name":"Customer","fields":[{"name":"id","type":["null","string","long"]}]}]}]}`})
	protoID := registry.Add(t, "p", sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message R { string customer_id = 1; }`})
	framed := func(id int, data string) *delay.Record { return record(string(testregistry.Frame(id, []byte(data)))) }
	v := recordview.Viewer{Schemas: client(t, registry.URL)}

	avro := framed(avroID, "\x04\x02\x04c9")
	const tagged = `customer.shop\.Customer.id.string`
	require.Contains(t, miss(t, v, fields("customer.id=c9"), framed(avroID, "\x00"), avro), `A similar one is "`+tagged+`"`)
	require.Contains(t, miss(t, v, fields(`customer.shop\.Customer.id=c9`), framed(avroID, "\x04\x00"), avro), `A similar one is "`+tagged+`"`)
	require.Equal(t, Match, match(t, v, fields(tagged+"=c9"), avro))
	require.Contains(t, miss(t, v, fields("customerId=c9"), framed(protoID, "\x00\x0a\x02c9")), `A similar one is "customer_id"`)
}

func TestExclusionsAreRefused(t *testing.T) {
	for _, term := range []string{"tenant!=secret", "tenant != secret", "tenant! =secret", "tenant!==secret", "a.tenant!="} {
		for _, f := range []Filter{fields(term), headers(term)} {
			require.ErrorContains(t, f.Validate(), "a filter cannot exclude: repeat it with each value", term)
			require.NotContains(t, f.Validate().Error(), "secret")
		}
	}
	rec := record(`{"a!":"b","c":"d!=e"}`, "a!=b")
	check(t, recordview.Viewer{}, []example{{fields(`a\!=b`, "c=d!=e"), rec, Match}, {headers(`a\!=b`), rec, Match}})
}

func TestEveryUUIDMatchesUnderAMask(t *testing.T) {
	v := recordview.Viewer{Mask: mask.New([]string{"card"})}
	for start := range 1 << 12 {
		id := fmt.Sprintf("%03X3F2C1-7D4E-4A9B-8C21-5E6F7A8B9C0D", start)
		for _, id := range []string{id, strings.ReplaceAll(id, "-", "")} {
			require.Equal(t, Match, match(t, v, fields("id="+id), record(`{"id":"`+id+`"}`)), id)
		}
	}
	for _, encoded := range []string{"AAAAAAcGc21z", "AAAAAAEAAAAAAAAAAAAAAAAAAAAAAAAC"} {
		_, err := v.Matcher([]string{"id=" + encoded}, nil, "")
		require.ErrorContains(t, err, "cannot be searched for this value")
	}
}
