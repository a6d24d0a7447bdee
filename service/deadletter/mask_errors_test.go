package deadletter

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/mask"
)

// requireHidden checks that no view of a dead letter matches secret, and that a scan agrees with the ingest. It returns the
// ingested incident.
func requireHidden(t *testing.T, patterns []string, rec *delay.Record, secret string) Incident {
	t.Helper()
	m := mask.New(patterns)
	log := Log{Topic: rec.Topic}
	unmasked := NewIncident(log, rec)
	ingested := unmasked
	maskRead(m, &ingested, rec)
	view := maskedDetail(unmasked, rec, patterns)
	require.NotRegexp(t, secret, fmt.Sprint(ingested.Class, ingested.Message, ingested.Detail), "ingested")
	require.NotRegexp(t, secret, fmt.Sprint(view.Incident.Class, view.Incident.Message, view.Incident.Detail, view.Headers), "shown")
	require.NotRegexp(t, secret, m.Letter(rec).Class+m.Letter(rec).Message, "in a history")

	scan := newMatcher(&Filter{Groups: []GroupID{ingested.Group}}, log, m)
	require.True(t, scan.prefilter(rec), "a scan finds the same group")
	require.Equal(t, ingested, *scan.read())
	require.Equal(t, ingested.Cause(), scan.cause().text)
	require.Equal(t, ingested.Class, scan.Class())
	require.False(t, newMatcher(&Filter{Text: secret}, log, m).prefilter(rec), "searched")
	require.Equal(t, unmasked, NewIncident(log, rec), "the record is unchanged")
	return ingested
}

// requireHiddenInOldRow checks the incident and the error group of a dead letter that was stored unmasked.
func requireHiddenInOldRow(t *testing.T, patterns []string, rec *delay.Record, secret string) {
	t.Helper()
	m := mask.New(patterns)
	i := NewIncident(Log{}, rec)
	g := Group{Sample: i.Message, Pattern: Fingerprint(i.Message)}
	maskStored(m, &i)
	maskGroup(m, &g)
	require.NotRegexp(t, secret, i.Message+g.Sample+g.Pattern)
}

const jwt = "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJqYW5lIn0.SECRETx7Kq2mP9vL4"

func TestF173CredentialInErrorIsHiddenWithoutMask(t *testing.T) {
	for _, message := range []string{
		"Max retries exceeded with url: /v1/geo?q=berlin&api_key=SECRET (Caused by NewConnectionError)",
		"Max retries exceeded with url: /hook?token=SECRET",
		"Max retries exceeded with url: /services/T0123ABCD/B0123ABCD/SECRET",
		`Get "https://maps.example.com/geo?key=SECRET&q=1": timeout`,
		"cannot connect to postgres://app:SECRET@db:5432/shop",
		"cannot connect with Server=db;User Id=app;Password=SECRET;Timeout=3",
		"401 for Authorization: Bearer SECRET",
		"{'Authorization': 'Bearer SECRET', 'Accept': '*/*'}",
		"JWT processing failed: " + jwt,
		"Invalid API Key provided: sk_live_SECRETSECRETSECRET",
		strings.Repeat("x", 990) + " postgres://app:SECRETSECRETSECRETSECRET@db",
	} {
		t.Run(message[:30], func(t *testing.T) {
			rec := failureOf("k", 1, "last-error-msg", message, "error-stack", "Error: "+message+"\n\tat Pay.run")
			requireHidden(t, nil, &rec, "SECRET")
			requireHiddenInOldRow(t, nil, &rec, "SECRET")
			require.NotContains(t, mask.New(nil).Refusal(&rec, &delay.Refusal{Detail: message}), "SECRET")
		})
	}
}

func TestF173CredentialInHeaderIsHiddenWithoutMask(t *testing.T) {
	for _, header := range [][2]string{
		{"Authorization", "Bearer SECRET"},
		{"X-Api-Key", "SECRET"},
		{"cookie", "id=SECRET"},
		{"accessToken", "SECRET"},
		{"db.password", "SECRET"},
		{"user", jwt},
		{"callback", "https://app:SECRET@example.com/done"},
		{"context", `{"user":"jane","password":"SECRET"}`},
		{"context", "<login><password>SECRET</password></login>"},
	} {
		rec := failureOf("password=key", 1, header[0], header[1], "last-error-msg", "no")
		rec.Value = []byte(`password=value`)
		requireHidden(t, nil, &rec, "SECRET")
		key, value, headers := recordview.Show(mask.New(nil), &rec)
		require.Equal(t, "password=key", key.Text)
		require.Equal(t, "password=value", value.Text)
		require.True(t, headers[3].Masked, header)
	}
	rec := failureOf("k", 1, "Authorization", "Bearer SECRET-of-jane", "last-error-msg", "login SECRET-of-jane has expired")
	require.Equal(t, "login ***hidden*** has expired", requireHidden(t, nil, &rec, "SECRET").Message)
	rec = failureOf("k", 1, "blob", "\xac\xed\x00\x05 password=SECRET")
	requireHidden(t, nil, &rec, fmt.Sprintf("%x", "SECRET"))
}

// A process that does not hide them then files these under the same error group, so an upgrade alerts nobody.
func TestHidingKeepsErrorGroupWhosePatternHadNoSecret(t *testing.T) {
	for _, message := range []string{
		"cannot connect to postgres://app:SECRET@db:5432/shop", `Get "https://example.com/geo?key=SECRET": timeout`,
		"403 for url: https://example.com/geo?api_key=SECRET&q=1 (denied)", `bad request {"password":"SECRET","id":1}`,
		"401 for Authorization: Bearer a1SECRET2b3", "login failed: password=a1SECRET2, user=jane", "expired: " + jwt,
		"Invalid API Key provided: sk_live_4eSECRET39HqLyjWD7", "POST https://hooks.slack.com/services/T0123ABCD/B0123ABCD/a1SECRET2b: 404",
		"card 4242424242424242 was declined", "<card>4242424242424242</card> is invalid", "Failing row contains (1, SECRET).",
	} {
		rec := failureOf("k", 1, "last-error-msg", message)
		rec.Value = []byte(`{"card":"4242424242424242"}`)
		require.Equal(t, NewIncident(Log{Topic: rec.Topic}, &rec).Group, requireHidden(t, []string{"card"}, &rec, "SECRET|4242").Group, message)
	}
}

// The texts of Jackson 2.19 and pydantic 2.13 are as those print them.
func TestMaskedFieldIsHiddenAsLibrariesQuoteIt(t *testing.T) {
	const chain = "\n at [Source: REDACTED (`StreamReadFeature.INCLUDE_SOURCE_IN_LOCATION` disabled); line: 1, column: 15] " +
		`(through reference chain: Pay["cardNumber"])`
	const more = "\n    For further information visit https://errors.pydantic.dev/2.13/v/int_parsing\n"
	patterns := []string{"card_number", "*_pin", "holderName"}
	for name, c := range map[string]struct{ message, kept string }{
		"XML":             {"bad <pay><card_number>SECRET</card_number><total>12</total></pay>", "<total>12</total>"},
		"nested XML":      {`<p:cardNumber kind="SECRET"><a>SECRET</a></p:cardNumber> is bad`, "is bad"},
		"empty element":   {`<card_number value="SECRET"/> is bad`, "is bad"},
		"truncated XML":   {"bad <card_number>SECRET SECR...", "bad"},
		"camel case":      {"Pay(cardNumber=SECRET, total=12)", "total=12"},
		"after a star":    {"Pay(bankPin=SECRET, spin=12)", "spin=12"},
		"from camel case": {"Pay(holder_name=SECRET, total=12)", "total=12"},
		"failing row":     {"violates check constraint \"positive\"\n  Detail: Failing row contains (1, SECRET, -3).", "positive"},
		"row in JSON":     {`{"details":"Failing row contains (1, SECRET).","code":"23514"}`, "23514"},
		"Jackson string":  {"Cannot deserialize value of type `int` from String \"SECRET x\": not a valid `int` value" + chain, "not a valid"},
		"Jackson number":  {"Numeric value (4242424242424242) out of range of int (-2147483648 - 2147483647)" + chain, "out of range"},
		"Jackson creator": {"no String-argument constructor/factory method to deserialize from String value ('SECRET')" + chain, "factory"},
		"Jackson enum":    {"Cannot deserialize value of type `B` from number 4242: index value outside legal index range [0..0]" + chain, "legal"},
		"Jackson token":   {"Unrecognized token 'SECRET': was expecting (JSON String, Number, Array, Object or token 'null', 'true' or 'false')", "expecting"},
		"pydantic": {
			"2 validation errors for Pay\ncard_number\n  Input should be a valid integer [type=int_parsing, input_value='SECRET x', input_type=str]" + more +
				"total\n  Input should be a valid integer [type=int_parsing, input_value='many', input_type=str]" + more, "'many'",
		},
		"pydantic, shortened": {
			"total\n  Field required [type=missing, input_value={'customer': 'jane doe of...er': '4242424242424242'}, input_type=dict]", "Field required",
		},
		"JWT": {"Unable to process JOSE object: " + jwt, "JOSE"},
	} {
		t.Run(name, func(t *testing.T) {
			rec := failureOf("k", 1, "last-error-msg", c.message)
			require.Contains(t, requireHidden(t, patterns, &rec, "SECRET|4242").Message, c.kept)
			requireHiddenInOldRow(t, patterns, &rec, "SECRET|4242")
		})
	}
}

func TestRecordsOwnMaskedValueIsHiddenInErrorWithoutItsName(t *testing.T) {
	for name, c := range map[string]struct{ value, message, want string }{
		"string":       {`{"id":"order-17","card":"SECRET-1"}`, "order-17: SECRET-1 is stolen", "order-17: ***hidden*** is stolen"},
		"number":       {`{"card": 4242424242424242}`, "no such 4242424242424242", "no such ***hidden***"},
		"object":       {`[{"card":{"holder":["J\u00fcrgen SECRET"],"ok":true}}]`, "true for Jürgen SECRET", "true for ***hidden***"},
		"in a string":  {inStrings(`{"card":"SECRET-1"}`, 2), "bad SECRET-1", "bad ***hidden***"},
		"short":        {`{"card":"123"}`, "'123' in line 123", "'***hidden***' in line 123"},
		"escaped":      {`{"card":"a\"SECRET"}`, `bad "a\"SECRET"`, `bad "***hidden***"`},
		"shortened":    {`{"card":"SECRET-of-jane-doe"}`, "bad 'SECRET-of...'", "bad '***hidden***...'"},
		"invalid JSON": {`{"card":"SECRET-1",`, "bad SECRET-1", "bad ***hidden***"},
		"JSON Schema":  {"\x00\x00\x00\x00\"" + `{"card":"SECRET-1"}`, "bad SECRET-1", "bad ***hidden***"},
		"a long list":  {`{"card":[` + strings.Repeat(`"SECRET-1",`, 5000) + `1]}`, "bad SECRET-1", "bad ***hidden***"},
	} {
		t.Run(name, func(t *testing.T) {
			rec := failureOf("k", 1, "last-error-msg", c.message, "error-stack", "Error: "+c.message+"\n\tat Pay.run")
			rec.Value = []byte(c.value)
			require.Equal(t, c.want, requireHidden(t, []string{"card"}, &rec, "SECRET|4242").Message)
		})
	}
}

func TestFilterOfReplayHidesMaskedValues(t *testing.T) {
	stored := Filter{
		Fields:  []string{"pay.card.number=SECRET", "tenant=acme", "note=card=SECRET"},
		Headers: []string{"card=SECRET", "authorization=SECRET", "type=order"},
		Key:     new(`{"id":7,"card":"SECRET"}`), Text: "SECRET", Payload: "SECRET",
	}
	shown := func(patterns ...string) Filter {
		return (&storeOperations{mask: mask.New(patterns)}).maskReplay(Replay{Request: Request{Filter: stored}}).Request.Filter
	}
	require.Equal(t, Filter{
		Fields:  []string{"pay.card.number=***", "tenant=acme", "note=***"},
		Headers: []string{"card=***", "authorization=***", "type=order"},
		Key:     new(`{"id":7,"card":"***"}`), Text: "***", Payload: "***",
	}, shown("card"))

	want := stored
	want.Headers = []string{"card=SECRET", "authorization=***", "type=order"}
	require.Equal(t, want, shown(), "without a mask")
	require.Equal(t, "pay.card.number=SECRET", stored.Fields[0], "the stored filter is unchanged")
}

// BenchmarkIngest measures what the ingest computes for one dead letter.
func BenchmarkIngest(b *testing.B) {
	const ordinary = `POST https://pay.example.com/v1/charges: 503 Service Unavailable: no answer to payment-17 after 5000 ms`
	stack := strings.Repeat("\n\tat com.example.shop.PaymentService.charge(PaymentService.java:42)", 60)
	for _, c := range []struct {
		name, message, header string
		mask                  []string
	}{
		{"ordinary", ordinary, "tenant", nil},
		{"credentials", ordinary + " with password=hunter2", "authorization", nil},
		{"mask", ordinary, "tenant", []string{"card_number", "cvc"}},
	} {
		f := delay.Failure{Class: "Timeout", Message: c.message, Stack: "Timeout: " + c.message + stack, At: 1, Group: "billing", Topic: "orders"}
		out := f.DeadLetter(&delay.Record{
			Topic: "orders", Key: []byte("customer-7"), Headers: []delay.Header{{Key: []byte(c.header), Value: []byte("Bearer abcdefgh")}},
			Value: []byte(`{"id":"order-17","customer":{"name":"Jane Doe","city":"Berlin"},"card_number":"4242424242424242","total":12.5}`),
		}, "orders-dlq", delay.ReasonNonRetryable)
		rec := &delay.Record{Key: out.Key, Value: out.Value, Headers: out.Headers}
		m := mask.New(c.mask)
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				i := NewIncident(Log{Topic: "orders-dlq"}, rec)
				maskRead(m, &i, rec)
			}
		})
	}
}
