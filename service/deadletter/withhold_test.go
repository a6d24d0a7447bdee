package deadletter

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/delay"
)

const (
	cardNumber = "4242424242424242"
	cardJSON   = `{"card":"` + cardNumber + `"}`
	// avroCard is in Confluent's wire format, which has no field names.
	avroCard = "\x00\x00\x00\x00\x07\x20" + cardNumber
)

var cardMask = []string{"card"}

func gzipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = w.Write([]byte(text))
	_ = w.Close()
	return b.String()
}

// inStrings nests a document in JSON strings.
func inStrings(document string, levels int) string {
	for range levels {
		quoted, _ := json.Marshal(document)
		document = `{"body":` + string(quoted) + `}`
	}
	return document
}

func exhibitJSON(t *testing.T, rec *delay.Record, mask []string) (DetailView, string) {
	e := maskedDetail(NewIncident(Log{}, rec), rec, mask)
	text, err := json.Marshal(e)
	require.NoError(t, err)
	return e, string(text)
}

func TestRecordValueIsHiddenIfItsFieldsCannotBeMasked(t *testing.T) {
	for _, tt := range []struct{ value, why string }{
		{"anna;" + cardNumber, "not JSON"},
		{"<pan>" + cardNumber + "</pan>", "not JSON"},
		{base64.StdEncoding.EncodeToString([]byte(cardJSON)), "not JSON"},
		{cardNumber, "no field names"},
		{`"` + cardNumber + `"`, "no field names"},
		{`{"pan":"` + cardNumber, "invalid or truncated JSON"},
		{`{"a":1}{"b":"` + cardNumber + `"}`, "invalid or truncated JSON"},
		{strings.Repeat("[", 20_000) + cardNumber + strings.Repeat("]", 20_000), "nested too deeply"},
		{"\x0a\x10" + cardNumber, "binary"},
		{"{\x00\"\x00c\x00a\x00r\x00d\x00\"\x00", "binary"},
		{avroCard, "Schema Registry"},
		{avroCard[:5] + cardJSON, "Schema Registry"},
		{gzipped(cardJSON), "compressed"},
	} {
		rec := &delay.Record{Key: []byte("order-1"), Value: []byte(tt.value)}
		e, text := exhibitJSON(t, rec, cardMask)
		require.Empty(t, e.Value.Text, "%.40q", tt.value)
		require.True(t, e.Value.Masked)
		require.Equal(t, len(tt.value), e.Value.Size)
		require.Regexp(t, `"withheld":"[^"]*`+tt.why, text)
		require.Equal(t, "order-1", e.Key.Text)

		e, text = exhibitJSON(t, rec, nil)
		require.NotEmpty(t, e.Value.Text)
		require.NotContains(t, text, "withheld")
	}
	for _, value := range [][]byte{nil, {}, []byte(`{"amount":5}`), []byte(`[1]`), []byte(`"{\"amount\":5}"`)} {
		_, text := exhibitJSON(t, &delay.Record{Value: value}, cardMask)
		require.NotContains(t, text, "withheld", "%q", value)
	}
}

func TestJSONFieldsAreMaskedEvenIfEscapedOrBase64Encoded(t *testing.T) {
	escaped := `{"c\u0061rd":"` + cardNumber + `"}`
	name, _ := json.Marshal(cardJSON)
	for _, value := range []string{
		inStrings(escaped, 1), inStrings(escaped, 3), inStrings(escaped, 12), inStrings(escaped[:len(escaped)-2], 3),
		inStrings(strings.ReplaceAll(inStrings(escaped, 1), `\\`, `\u005c`), 1),
		inStrings(base64.StdEncoding.EncodeToString([]byte(cardJSON)), 1),
		inStrings(base64.StdEncoding.EncodeToString([]byte(gzipped(cardJSON))), 1),
		`{` + string(name) + `:1}`,
		`{"pad":"` + strings.Repeat("x", 60<<10) + `","card":"` + strings.Repeat(cardNumber, 1<<10) + `"}`,
	} {
		e, _ := exhibitJSON(t, &delay.Record{Value: []byte(value)}, cardMask)
		require.True(t, e.Value.Masked, "%.80s", value)
		require.Contains(t, e.Value.Text, "***")
		require.NotContains(t, e.Value.Text, cardNumber)
	}
}

func TestMaskingHidesSerializedObjectsInRecordKeyAndHeaders(t *testing.T) {
	e, text := exhibitJSON(t, &delay.Record{Key: []byte(avroCard), Headers: []delay.Header{
		{Key: []byte("springDeserializerExceptionValue"), Value: []byte("\xac\xed\x00\x05" + avroCard)},
		{Key: []byte("body"), Value: []byte("<card>" + cardNumber + "</card>")},
	}}, cardMask)
	require.Equal(t, `"***"`, string(e.Incident.Key))
	require.Equal(t, 3, strings.Count(text, `"withheld"`))
	require.NotContains(t, text, cardNumber)
	require.NotContains(t, text, hex.EncodeToString([]byte(cardNumber)))

	for _, id := range []string{"\x00\x00\x00\x00\x00\x00\x00\x07", strings.Repeat("\x00\x00\xfe\x01", 4)} { // a long and a UUID
		e, text = exhibitJSON(t, &delay.Record{Key: []byte(id), Headers: []delay.Header{{Key: []byte("id"), Value: []byte(id)}}}, cardMask)
		require.Equal(t, id, string(e.Incident.Key))
		require.NotContains(t, text, "masked")
	}
}

func TestPayloadSearchCannotMatchTextOfMaskedFields(t *testing.T) {
	log := &fixedLog{}
	for _, value := range []string{`{"card" : "` + cardNumber + `", "shop": "k\u00f6ln"}`, inStrings(cardJSON, 2), avroCard, "köln " + cardNumber, `{"shop": "bonn"}`} {
		rec := deadLetter("orders-dlq", 0, log.end, time.Now(), "k", "Timeout", "no answer")
		rec.Value = []byte(value)
		log.records, log.end = append(log.records, rec), log.end+1
	}
	count := func(mask []string, payload string) (int64, ScanStatus) {
		var last ScanStatus
		s := scanner(t, &fixedTopics{logs: map[string][]*fixedLog{"orders-dlq": {log}}}, func(o *ScanOptions) {
			o.Mask, o.Progress = mask, func(p ScanStatus) { last = p }
		})
		n, err := s.Count(t.Context(), Filter{Payload: payload})
		require.NoError(t, err)
		return n, last
	}
	for payload, want := range map[string]int64{"4242": 0, `"card" : "4`: 0, "5555": 0, `"card" : `: 1, `, "shop": "k\u00f6ln"}`: 1, `"shop": "`: 2, "body": 1} {
		n, progress := count(cardMask, payload)
		require.Equal(t, want, n, payload)
		require.EqualValues(t, 2, progress.Unsearched, "the count must not depend on the guess")
	}
	n, progress := count(nil, "4242")
	require.EqualValues(t, 4, n)
	require.Zero(t, progress.Unsearched)
}

// unmaskedStore returns incidents that were stored before the mask was configured.
type unmaskedStore struct{ Store }

func (unmaskedStore) Get(context.Context, delay.Position) (Incident, error) {
	return Incident{Group: "stored", Key: []byte(cardJSON), Message: "bad card=" + cardNumber}, nil
}

func (s unmaskedStore) List(ctx context.Context, _ Filter, _ Order) (Listing, error) {
	i, err := s.Get(ctx, delay.Position{})
	return Listing{Incidents: []Incident{i}}, err
}

func (unmaskedStore) Groups(context.Context, Filter, []GroupState) ([]Group, error) {
	return []Group{{ID: "stored", Sample: "bad card=visa", Pattern: "bad card=visa"}}, nil
}

func TestStoredIncidentsAreMaskedWhenRead(t *testing.T) {
	d := NewOperations(Options{Mask: cardMask}, unmaskedStore{}, Cluster{}, zap.NewNop())
	want := Incident{Group: "stored", Key: []byte(`{"card":"***"}`), Message: "bad card=***"}
	i, err := d.Get(t.Context(), delay.Position{})
	require.NoError(t, err)
	require.Equal(t, want, i)
	l, err := d.List(t.Context(), Filter{}, Order{})
	require.NoError(t, err)
	require.Equal(t, []Incident{want}, l.Incidents)
	groups, err := d.Groups(t.Context(), Filter{}, nil)
	require.NoError(t, err)
	require.Equal(t, []Group{{ID: "stored", Sample: "bad card=***", Pattern: "bad card=***"}}, groups)
}
