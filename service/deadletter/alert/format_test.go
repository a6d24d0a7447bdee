package alert

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/service/deadletter"
)

const (
	hostile    = "<!channel> <@U1> @here <https://a.example/x|bank> [bank](https://a.example) www.a.example *b* <at>Ann</at> {{TIME(x)}}\n\x1b[2J\u202e"
	routingKey = "0123456789abcdef0123456789abcdef"
)

// groupsWith returns n new error groups of different classes, with text in their reason, class and pattern.
func groupsWith(n int, text string) []deadletter.News {
	news := make([]deadletter.News, n)
	for i := range news {
		news[i] = ofOwnClass(i)
		g := &news[i].Group
		g.Reason = text
		g.Class += text
		g.Pattern = text
	}
	return news
}

// posted passes news to an Alerter, and returns the request bodies that its local webhook server receives.
func posted(t *testing.T, o Options, news []deadletter.News) [][]byte {
	t.Helper()
	received := make(chan []byte, 2*maxAlerts)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a short body fails to decode
		received <- body
		w.WriteHeader(http.StatusAccepted)
	}))
	defer server.Close()
	o.Source, o.Gather = "billing", time.Hour
	o.URL, o.RoutingKey = func() string { return server.URL }, func() string { return routingKey }
	b := start(t, nil, func(old *Options) { *old = o })
	b.Notify(news)
	b.Close(context.Background())
	require.EqualValues(t, len(news), b.count(outcomeSent))
	close(received)
	var bodies [][]byte
	for body := range received {
		require.NotContains(t, string(body), "jane@example.org", "the sample message")
		bodies = append(bodies, body)
	}
	return bodies
}

func decode[T any](t *testing.T, body []byte) (v T) {
	t.Helper()
	require.NoError(t, json.Unmarshal(body, &v))
	return v
}

// slackLines checks a message against Slack's rules and returns its sections.
func slackLines(t *testing.T, bodies [][]byte) (lines []string) {
	require.Len(t, bodies, 1)
	require.LessOrEqual(t, len(bodies[0]), 12_000)
	m := decode[struct {
		Text   string
		Blocks []struct {
			Type string
			Text struct{ Type, Text string }
		}
	}](t, bodies[0])
	require.Equal(t, "dead letters: new error group in orders-dlq", m.Text)
	require.LessOrEqual(t, len(m.Blocks), 50)
	require.Equal(t, "context", m.Blocks[len(m.Blocks)-1].Type)
	for _, b := range m.Blocks[:len(m.Blocks)-1] {
		require.Equal(t, "section plain_text", b.Type+" "+b.Text.Type)
		require.LessOrEqual(t, len(b.Text.Text), 3000)
		require.False(t, strings.ContainsAny(b.Text.Text, "<>"), b.Text.Text)
		lines = append(lines, b.Text.Text)
	}
	return lines
}

func teamsLines(t *testing.T, bodies [][]byte) (lines []string) {
	require.Len(t, bodies, 1)
	require.LessOrEqual(t, 2*len(bodies[0]), 28_000)
	m := decode[struct {
		Type        string
		Attachments []struct {
			ContentType string
			Content     struct {
				Type string
				Body []struct {
					Type    string
					Inlines []struct{ Type, Text string }
				}
			}
		}
	}](t, bodies[0])
	require.Len(t, m.Attachments, 1)
	card := m.Attachments[0]
	require.Equal(t, "message application/vnd.microsoft.card.adaptive AdaptiveCard", m.Type+" "+card.ContentType+" "+card.Content.Type)
	for _, b := range card.Content.Body {
		require.Equal(t, "RichTextBlock TextRun", b.Type+" "+b.Inlines[0].Type)
		lines = append(lines, b.Inlines[0].Text)
	}
	require.Equal(t, "billing", lines[len(lines)-1])
	return lines[:len(lines)-1]
}

type event struct {
	RoutingKey string `json:"routing_key"`
	Action     string `json:"event_action"`
	DedupKey   string `json:"dedup_key"`
	Payload    struct {
		Summary, Source, Severity, Class string
		Details                          struct{ Reason, Pattern string } `json:"custom_details"`
	}
}

func pagerDutyLines(t *testing.T, bodies [][]byte) (lines []string) {
	keys := map[string]bool{}
	for _, body := range bodies {
		e := decode[event](t, body)
		p := e.Payload
		require.Equal(t, []string{routingKey, "trigger", "billing", "error"}, []string{e.RoutingKey, e.Action, p.Source, p.Severity})
		require.LessOrEqual(t, len(p.Summary), 1024)
		requireInert(t, p.Class+" "+p.Details.Reason+" "+p.Details.Pattern)
		keys[e.DedupKey] = true
		lines = append(lines, p.Summary)
	}
	require.Len(t, keys, len(bodies))
	return lines
}

func textLines(t *testing.T, bodies [][]byte) []string {
	require.Len(t, bodies, 1)
	text := decode[struct{ Text string }](t, bodies[0]).Text
	require.LessOrEqual(t, len(text), 40_000, "Slack's limit")
	return strings.Split(text, "\n")
}

func TestWebhookFormatsEscapeTextAndLimitSize(t *testing.T) {
	for name, c := range map[string]struct {
		options Options
		lines   func(*testing.T, [][]byte) []string
	}{
		"default":   {Options{}, textLines},
		"template":  {Options{Template: `{"text": {{json .Text}}}`}, textLines},
		"slack":     {Options{Format: "slack"}, slackLines},
		"teams":     {Options{Format: "teams"}, teamsLines},
		"pagerduty": {Options{Format: "pagerduty"}, pagerDutyLines},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, []string{"dead letters: new error group in orders-dlq: NON_RETRYABLE: Timeout: no answer (1 open; dlq list --error-group a)"},
				c.lines(t, posted(t, c.options, []deadletter.News{fresh("a")})))

			texts := []string{hostile, strings.Repeat(hostile, 50), strings.Repeat("&", 5000), strings.Repeat("東", 5000)}
			if testing.Short() {
				texts = texts[:1] // Skip the long texts, which take 45 s under the race detector.
			}
			for _, text := range texts {
				const groups = 30
				lines := c.lines(t, posted(t, c.options, groupsWith(groups, text)))
				shown := len(lines) - 1
				require.Positive(t, shown)
				require.Contains(t, lines[shown], fmt.Sprintf(" %d more ", groups-shown))
				for i, line := range lines[:shown] {
					requireInert(t, line)
					require.True(t, strings.HasSuffix(line, fmt.Sprintf("dlq list --error-group %016x)", i)), line)
				}
			}
		})
	}
}

func TestJSONWebhookEscapesMarkupInTextButNotInErrorClass(t *testing.T) {
	m := decode[Message](t, posted(t, Options{}, groupsWith(1, hostile))[0])
	require.Equal(t, "Class0"+hostile, m.Alerts[0].Group.Class)
	requireInert(t, m.Alerts[0].Text)
}

func TestTemplatesCanEscapeAndTruncate(t *testing.T) {
	o := Options{Template: `{{with (index .Alerts 0).Group.Pattern}}
		[{{slack . | json}}, {{plain . | json}}, {{markdown . | json}}, {{. | truncate 6 | slack | json}}]{{end}}`}
	require.Equal(t, []string{"&lt;!here&gt; a_b", "‹!here› a_b", `‹!here› a\_b`, "&lt;!h…"},
		decode[[]string](t, posted(t, o, groupsWith(1, "<!here> a_b"))[0]))
}

func TestPagerDutyEventsSucceedOrFailSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		codes := []int{202, 400, 429, 202, 202}
		r := &receiver{answer: func(n int, _ *http.Request) (*http.Response, error) { return status(codes[n]), nil }}
		b := start(t, r, func(o *Options) { o.Format, o.RoutingKey = "pagerduty", func() string { return routingKey } })
		b.Notify([]deadletter.News{fresh("a"), fresh("b"), fresh("c")})
		pass(time.Minute)
		b.Notify([]deadletter.News{{Group: group("a"), Added: 1, Reopened: true}})
		pass(time.Minute)
		var keys []string
		for _, p := range b.got() {
			keys = append(keys, decode[event](t, p.body).DedupKey)
		}
		require.Equal(t, []string{"billing/a", "billing/b", "billing/c", "billing/c", "billing/a"}, keys)
		require.Equal(t, 3.0, b.count(outcomeSent))
		require.Equal(t, 1.0, b.count(outcomeRefused))
		require.NotContains(t, fmt.Sprint(b.logs.All()), routingKey)
	})
}

func TestInvalidWebhookFormatOptionsAreRejected(t *testing.T) {
	for want, o := range map[string]Options{
		`unknown alert format "irc"`: {Format: "irc"},
		"combined with a template":   {Format: "slack", Template: "{}"},
		"needs a routing key":        {Format: "pagerduty", URL: func() string { return hookURL }},
	} {
		_, err := New(o, zap.NewNop(), nil)
		require.ErrorContains(t, err, want)
	}
}
