package alert

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"delay-scheduler/service/deadletter"
)

func groupField(id deadletter.GroupID) zapcore.Field { return zap.String("group", string(id)) }

// tell triggers one alert and waits until all its retries are over.
func tell(t *testing.T, answer func(int, *http.Request) (*http.Response, error)) *fixture {
	b := start(t, &receiver{answer: answer})
	b.Notify([]deadletter.News{fresh("a")})
	pass(3 * time.Hour)
	return b
}

func TestWebhookRetriesAreSignedAndKeepTheirID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tell(t, func(n int, _ *http.Request) (*http.Response, error) {
			switch n {
			case 0:
				return nil, errors.New("connection reset")
			case 1:
				return status(http.StatusBadGateway), nil
			}
			return status(http.StatusAccepted), nil
		})
		got := b.got()
		require.Len(t, got, 3)
		for _, p := range got {
			require.Equal(t, got[0].message.ID, p.header.Get(HeaderID))
			require.Equal(t, got[0].body, p.body)
			require.Equal(t, fmt.Sprint(p.at.Unix()), p.header.Get(HeaderTimestamp))
			mac := hmac.New(sha256.New, []byte(hookSecret))
			mac.Write([]byte(p.header.Get(HeaderTimestamp) + "." + string(p.body)))
			require.Equal(t, "sha256="+hex.EncodeToString(mac.Sum(nil)), p.header.Get(HeaderSignature))
		}
		require.NotContains(t, string(got[0].body), "jane@example.org", "a sample is no matter for a chat")
		require.Equal(t, 1.0, b.count(outcomeSent))
	})
}

func TestOnlyTransientErrorsAreRetried(t *testing.T) {
	for name, c := range map[string]struct {
		answer  func(int, *http.Request) (*http.Response, error)
		again   bool
		outcome string
	}{
		"400":   {func(int, *http.Request) (*http.Response, error) { return status(400), nil }, false, outcomeRefused},
		"401":   {func(int, *http.Request) (*http.Response, error) { return status(401), nil }, false, outcomeRefused},
		"503":   {func(int, *http.Request) (*http.Response, error) { return status(503), nil }, true, outcomeFailed},
		"408":   {func(int, *http.Request) (*http.Response, error) { return status(408), nil }, true, outcomeFailed},
		"429":   {func(int, *http.Request) (*http.Response, error) { return status(429), nil }, true, outcomeFailed},
		"hangs": {hang, true, outcomeFailed},
		"moved": {func(int, *http.Request) (*http.Response, error) {
			return status(307, "Location", "https://elsewhere.example/"), nil
		}, false, outcomeRefused},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := tell(t, c.answer)
				got := b.got()
				require.Equal(t, 1.0, b.count(c.outcome))
				if !c.again {
					require.Len(t, got, 1)
					return
				}
				took := got[len(got)-1].at.Sub(got[0].at)
				require.Greater(t, took, 55*time.Minute)
				require.LessOrEqual(t, took, time.Hour)
				require.Less(t, len(got), 150, "with pauses")
			})
		})
	}
}

func TestRetryAfterIsHonoured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var date time.Time
		b := tell(t, func(n int, _ *http.Request) (*http.Response, error) {
			switch n {
			case 0:
				return status(429, "Retry-After", "120"), nil
			case 1:
				date = time.Now().Add(10 * time.Minute).Truncate(time.Second)
				return status(503, "Retry-After", date.UTC().Format(http.TimeFormat)), nil
			}
			return status(200), nil
		})
		got := b.got()
		require.Len(t, got, 3)
		require.Equal(t, 2*time.Minute, got[1].at.Sub(got[0].at))
		require.WithinDuration(t, date, got[2].at, time.Second)
	})
}

// A chat webhook's URL is a secret: anybody who has it can post there.
func TestLogsOmitWebhookURLAndSecret(t *testing.T) {
	dead := httptest.NewServer(http.NotFoundHandler())
	dead.Close()
	for name, o := range map[string]Options{
		"refused":    {URL: func() string { return hookURL }, Transport: &receiver{answer: func(int, *http.Request) (*http.Response, error) { return status(404), nil }}},
		"away":       {URL: func() string { return dead.URL + "/very-secret" }},
		"not a host": {URL: func() string { return "http://very-secret.invalid/very-secret" }},
		"not a URL":  {URL: func() string { return "http://very-secret:port:/\x7f" }},
	} {
		t.Run(name, func(t *testing.T) {
			o.Gather, o.GiveUp, o.Secret = time.Millisecond, time.Millisecond, func() string { return hookSecret }
			b := start(t, &receiver{}, func(old *Options) { *old = o })
			b.Notify([]deadletter.News{fresh("a")})
			require.Eventually(t, func() bool { return b.count(outcomeRefused)+b.count(outcomeFailed) == 1 }, 30*time.Second, 10*time.Millisecond)
			require.GreaterOrEqual(t, b.logs.Len(), 2)
			for _, line := range b.logs.All() {
				text := line.Message + fmt.Sprint(line.ContextMap())
				require.NotContains(t, text, "very-secret")
				require.NotContains(t, text, hookSecret)
			}
		})
	}
}

func TestRefusalIsLoggedWithItsReasonIfThatIsOneShortWord(t *testing.T) {
	for body, want := range map[string]string{
		"channel_not_found":      "404 Not Found: channel_not_found",
		"no_service\n":           "404 Not Found: no_service",
		"<html>Not Found</html>": "404 Not Found",
		"jane is unknown":        "404 Not Found",
		"very-secret":            "404 Not Found",
		"4111111111111111":       "404 Not Found",
		strings.Repeat("a", 100): "404 Not Found",
	} {
		synctest.Test(t, func(t *testing.T) {
			b := tell(t, func(int, *http.Request) (*http.Response, error) {
				return &http.Response{StatusCode: http.StatusNotFound, Body: io.NopCloser(strings.NewReader(body))}, nil
			})
			logged := b.logs.FilterFieldKey("error").All()
			require.Len(t, logged, 1)
			require.Equal(t, "the webhook returned "+want, logged[0].ContextMap()["error"])
		})
	}
}

func TestRedirectIsNotFollowed(t *testing.T) {
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the alert went elsewhere") }))
	defer elsewhere.Close()
	moved := httptest.NewServer(http.RedirectHandler(elsewhere.URL, http.StatusPermanentRedirect))
	defer moved.Close()
	b := start(t, nil, func(o *Options) {
		o.Transport, o.Gather, o.URL = nil, time.Millisecond, func() string { return moved.URL }
	})
	b.Notify([]deadletter.News{fresh("a")})
	b.Close(context.Background())
	require.Equal(t, 1.0, b.count(outcomeRefused))
}

func TestWebhookUnansweredAtCloseIncrementsFailureMetric(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	b := start(t, nil, func(o *Options) {
		o.Transport, o.Gather, o.URL = nil, time.Millisecond, func() string { return "http://" + l.Addr().String() }
	})
	b.Notify([]deadletter.News{fresh("a")})
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	b.Close(ctx)
	require.Equal(t, 1.0, b.count(outcomeFailed))
}

func TestTemplateRendersWebhookBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := start(t, &receiver{}, func(o *Options) {
			o.Template = `{"text": {{json .Text}}, "groups": [{{range $i, $a := .Alerts}}{{if $i}}, {{end}}{{json $a.Group.ID}}{{end}}]}`
		})
		n := fresh("a")
		n.Group.Pattern = "unexpected \"<text>\"\nat line 3"
		b.Notify([]deadletter.News{n, fresh("b")})
		pass(time.Minute)
		var got struct {
			Text   string
			Groups []string
		}
		require.NoError(t, json.Unmarshal(b.got()[0].body, &got))
		require.Equal(t, []string{"a", "b"}, got.Groups)
		require.Contains(t, got.Text, `unexpected "<text>" at line 3`)
	})
}

func TestNewRejectsInvalidTemplate(t *testing.T) {
	for text, why := range map[string]string{
		`{"text": "{{.Text}}"}`:       "quote strings with the json function",
		`{"text": {{json .Txt}}}`:     "Txt",
		`{"text": {{json .Text}`:      "template",
		`hello`:                       "is not valid JSON",
		`{{range .Alerts}}{}{{end}}`:  "is not valid JSON", // this template gives valid JSON only for exactly one alert
		`{"a": {{json .Nothing.At}}}`: "Nothing",
	} {
		_, err := New(Options{Template: text}, zap.NewNop(), nil)
		require.ErrorContains(t, err, why, text)
		require.True(t, strings.HasPrefix(err.Error(), "the template for alerts: "), err)
	}
}
