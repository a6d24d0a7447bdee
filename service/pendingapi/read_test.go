package pendingapi

import (
	"encoding/hex"
	"net/url"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/targets"
)

func TestAPIFiltersPagesAndCountsPendingRecords(t *testing.T) {
	f := serve(t, admits)
	require.Empty(t, ok[pending.Listing](f, "GET /pending").Records)
	f.produce(order("a", "close-a"), order("b", ""), order("", "close-c"))
	for query, want := range map[string]int{
		"": 3, "key=a": 1, "key=": 1, "key_hex=62": 1, "name=close-a": 1, "name=close": 0, "key=a&key_partition_only=true": 1,
		"sources=orders-*": 3, "targets=x&targets=orders": 3, "targets=x": 0, "due_before=30m": 0, "due_from=now&due_before=1d": 3,
		"due_from=-1h": 3, "due_from=2999-01-01T00:00:00Z": 0,
	} {
		require.Len(t, ok[pending.Listing](f, "GET /pending?"+query).Records, want, query)
		require.EqualValues(t, want, ok[pending.Stats](f, "GET /pending/stats?"+query).Pending, query)
	}
	first := ok[pending.Listing](f, "GET /pending?most=2")
	second := ok[pending.Listing](f, "GET /pending?most=2&after="+first.Next)
	require.Len(t, first.Records, 2)
	require.Equal(t, "orders-delay/0/2", second.Records[0].Position.String())
	require.Empty(t, second.Next)
	bucket := ok[pending.Stats](f, "GET /pending/stats?step=10m").Histogram[1]
	require.Equal(t, 10*time.Minute, bucket.Before.Sub(bucket.From))
}

func TestPendingRecordValueIsMaskedInAPIResponse(t *testing.T) {
	f := serve(t, admits)
	f.produce(order("a", "close-a"), &kgo.Record{Topic: "orders-delay"})
	value := ok[pending.Detail](f, "GET /pending/orders-delay/0/0").Content.Value
	require.Contains(t, value.Text, "tea")
	require.NotContains(t, value.Text, "4111")
	require.Equal(t, "MALFORMED_HEADER", ok[pending.Detail](f, "GET /pending/orders-delay/0/1").Refused)
	f.produce(&kgo.Record{Topic: "orders-delay", Value: []byte("anna;4111")})
	value = ok[pending.Detail](f, "GET /pending/orders-delay/0/2").Content.Value
	require.Empty(t, value.Text)
	require.Equal(t, "it is not JSON", value.Withheld)
}

func TestResponsesEscapeControlCharacters(t *testing.T) {
	f := serve(t, admits)
	for _, text := range []string{"\x1b[2J\u202e\u009b", "\xff\x00", `"},<script>`, "a\nb", "%s%d"} {
		f.produce(order(text, text))
		w := f.send(t.Context(), "GET /pending?"+url.Values{"key": {text}, "name": {text}}.Encode())
		r := decode[pending.Listing](t, w, 200).Records[0]
		require.Contains(t, []string{text, hex.EncodeToString([]byte(text))}, *r.Key)
		all := w.Body.String() + f.send(t.Context(), "GET /pending/"+r.Position.String()).Body.String() +
			f.send(t.Context(), "GET /pending?"+url.Values{text: {text}, "sources": {text}}.Encode()).Body.String()
		require.False(t, strings.ContainsFunc(all, func(c rune) bool { return c != '\n' && !unicode.IsPrint(c) }), "%q", all)
		require.Equal(t, "application/json", w.Header().Get("Content-Type"))
		require.Equal(t, "nosniff", w.Header().Get("X-Content-Type-Options"))
	}
	paused := f.send(t.Context(), `POST /targets/orders/pause {"by": "anna", "reason": "\u001b[2J\u202e"}`)
	require.Contains(t, paused.Body.String(), `"\u001b[2J\u202e"`)
}

var (
	reads   = []string{"GET /pending", "GET /pending/stats", "GET /pending/orders-delay/0/0", "GET /targets"}
	changes = []string{
		`POST /pending/cancel {"all": true, "by": "anna"}`, `POST /pending/release {"all": true, "by": "anna", "dry_run": true}`,
		`POST /pending/reschedule {"all": true, "by": "anna", "delay": "2h"}`,
		`POST /targets/orders/pause {"by": "anna"}`, `POST /targets/orders/resume {"by": "anna"}`,
	}
	addresses = []string{"127.0.0.1", "::1", "192.0.2.1"}
)

func TestEveryRouteReturns401WithoutTheConfiguredToken(t *testing.T) {
	f := serve(t, admits)
	f.produce(order("secret-key", "secret-name"))
	for _, f.local = range addresses {
		for _, f.token = range []string{"", "wrong"} {
			for _, request := range append(reads, changes...) {
				require.Equal(t, "Bearer", f.refused(request, 401, "token", "Authorization").Get("WWW-Authenticate"))
			}
		}
		f.token = token
		require.Equal(t, "secret-name", ok[pending.Listing](f, "GET /pending?key=secret-key").Records[0].Name)
	}
	require.Equal(t, 1, f.written())
}

func TestAPIIsReadOnlyWithoutConfiguredToken(t *testing.T) {
	f := serve(t, nil)
	f.produce(order("a", "a"))
	for _, f.local = range addresses {
		for _, request := range changes {
			f.refused(request, 403, "no_token", "set http.token_file")
		}
	}
	require.Equal(t, 1, f.written())
	require.False(t, ok[targets.List](f, "GET /targets").Targets[0].Paused)
}

func TestAPIWithoutTokenHidesRecordKeysFromRemoteClients(t *testing.T) {
	f := serve(t, nil)
	f.produce(order("secret-key", "secret-name"))
	require.Contains(t, ok[pending.Detail](f, "GET /pending/orders-delay/0/0").Content.Value.Text, "tea")
	require.Len(t, ok[pending.Listing](f, "GET /pending?name=secret-name").Records, 1)
	f.proxied = true
	f.refused("GET /pending?name=secret-name", 403, "no_token", "key or name")
	f.host, f.proxied = "rebound.example", false
	f.refused("GET /pending", 403, "host", "localhost")

	f.local = "192.0.2.1"
	for _, request := range reads {
		w := f.send(t.Context(), request)
		require.Equal(t, 200, w.Code)
		require.NotRegexp(t, `secret|"tea|delay-ms`, w.Body.String())
	}
	r := ok[pending.Listing](f, "GET /pending").Records[0]
	require.Equal(t, "orders-delay/0/0", r.Position.String())
	require.Equal(t, pendingservice.Withheld, r.KeyEncoding)
	for _, query := range []string{"key=secret-key", "key=other", "key=", "key_hex=00", "name=secret-name", "name="} {
		f.refused("GET /pending?"+query, 403, "no_token", "key or name")
		f.refused("GET /pending/stats?"+query, 403, "no_token", "key or name")
	}
}

func FuzzQueryFilterIsNeverIgnored(f *testing.F) {
	for _, seed := range []string{"key=", "key_hex=0", "name=", "due_from=-7d", "due_before=0001-01-01T00:00:00Z", "sources=a*&sources=", "targets=a,b", "targets=,", "key=a&key=b", "%"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		q := httpapi.ParseQuery(raw)
		got := filterOf(q, time.Unix(1e9, 0))
		if q.End() != nil {
			return
		}
		given, _ := url.ParseQuery(raw)
		items := func(values []string) (all []string) {
			for _, v := range values {
				require.NotEmpty(t, notation.Split(v))
				all = append(all, notation.Split(v)...)
			}
			return all
		}
		require.Equal(t, given.Has("key") || given.Has("key_hex"), got.Key != nil)
		require.Equal(t, given.Has("name"), got.Name != nil)
		require.Equal(t, given.Has("due_from"), !got.DueFrom.IsZero())
		require.Equal(t, given.Has("due_before"), !got.DueBefore.IsZero())
		require.Equal(t, items(given["sources"]), got.Sources)
		require.Equal(t, items(given["targets"]), got.Targets)
	})
}
