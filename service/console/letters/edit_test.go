package letters

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testregistry"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/deadletter"
)

// editing returns a fixture that allows edits, with one dead letter.
func editing(t *testing.T, configure func(*config.Config), value []byte, headers ...string) *fixture {
	b := testkafka.Fake(t)
	x := &fixture{t: t, broker: b, topic: "orders", dlq: "orders-dlq", configure: func(c *config.Config) {
		c.DeadLetters.AllowEdits = true
		configure(c)
	}}
	b.CreateTopic(x.topic, 1, nil)
	b.CreateTopic(x.dlq, 1, nil)
	x.start()
	r := x.letter("k", "Invalid", "bad total", headers...)
	r.Value = value
	x.produce(r)
	return x
}

func maskCards(c *config.Config) { c.DeadLetters.Mask = []string{"card", "authorization"} }

var textArea = regexp.MustCompile(`(?s)<textarea[^>]*>\n(.*)</textarea>`)

// typed returns the value as a browser posts it, after replacing pairs of old and new text.
func typed(page webtest.Response, pairs ...string) []string {
	text := strings.NewReplacer(pairs...).Replace(html.UnescapeString(textArea.FindStringSubmatch(page.HTML)[1]))
	return []string{strings.NewReplacer("\r\n", "\r\n", "\r", "\r\n", "\n", "\r\n").Replace(text)}
}

func (x *fixture) sendEdit(review webtest.Response) (webtest.Response, *kgo.Record) {
	done := x.await(x.Submit(review, editRoute, url.Values{"step": {stepSend}, "note": {"OPS-7"}}), deadletter.ReplayDone)
	sent := testkafka.ReadOn(x.t, x.broker, x.topic, 1, timeout, 100*time.Millisecond)
	require.Len(x.t, sent, 1)
	return done, sent[0]
}

func TestEditedDeadLetterIsReplayedWithMaskedValuesIntact(t *testing.T) {
	x := editing(t, maskCards, []byte(`{"total":-3,"card":"s3cr3t","note":"</textarea><b>"}`), "authorization", "s3cr3t", "type", "v1", "old", "x")
	require.Contains(t, x.Get(web.Link(recordRoute, "at", x.at(0))).Text(), "Edit and replay…")
	form := x.Get(web.Link(editRoute, "at", x.at(0)))
	require.NotContains(t, form.HTML, "original-topic")

	wrong := x.Submit(form, editRoute, url.Values{"step": {stepReview}, "value": typed(form, "-3", "three")})
	require.Equal(t, http.StatusBadRequest, wrong.Status)
	require.Contains(t, wrong.Text(), "not valid JSON at line 2")
	review := x.Submit(wrong, editRoute, url.Values{
		"step": {stepReview}, "value": typed(wrong, "three", "3"), "header:authorization": {"***"}, "header:type": {""}, "remove": {"old"},
	})
	require.Contains(t, review.Text(), "value.total -3 3 header old x removed header type v1 (empty)")
	require.EqualValues(t, 1, x.count(deadletter.Open))

	done, sent := x.sendEdit(review)
	require.JSONEq(t, `{"total":3,"card":"s3cr3t","note":"</textarea><b>"}`, string(sent.Value))
	require.Equal(t, []kgo.RecordHeader{{Key: "authorization", Value: []byte("s3cr3t")}, {Key: "type", Value: []byte{}}}, sent.Headers[:2])
	require.Contains(t, sent.Headers, kgo.RecordHeader{Key: "replay-edited", Value: []byte(x.idOf(done))})
	require.Contains(t, done.Text(), "1 record, edited by on-call")
	require.Contains(t, done.Text(), "value.total -3 3")
	require.Contains(t, x.Get(historyRoute).Text(), "edited Note: OPS-7")
	require.Contains(t, x.Get(web.Link(recordRoute, "at", x.at(0))).Text(), "by on-call edited and sent it")
	for _, page := range []webtest.Response{form, wrong, review, done} {
		require.NotContains(t, page.HTML, "s3cr3t")
		require.NotContains(t, page.HTML, "<b>")
	}

	require.Contains(t, x.Submit(review, editRoute, url.Values{"step": {stepSend}}).Text(), "already replayed")
	stranger := webtest.Stranger(t, x.routes())
	require.NotContains(t, stranger.Get(done.URL).Text(), "value.total")
	require.Equal(t, http.StatusForbidden, stranger.Get(form.URL).Status)
	viewer := webtest.Viewer(t, x.routes())
	require.Equal(t, http.StatusForbidden, viewer.Submit(viewer.Get(form.URL), editRoute, url.Values{"step": {stepReview}}).Status)
}

func TestEditedRecordValueIsReplayedInItsAvroSchema(t *testing.T) {
	registry := testregistry.Start(t)
	id := registry.Add(t, "orders-value", sr.Schema{Schema: `{"type":"record","name":"P","fields":[{"name":"total","type":"int"},{"name":"card","type":"string"}]}`})
	x := editing(t, func(c *config.Config) {
		maskCards(c)
		c.SchemaRegistry.URL = registry.URL
	}, testregistry.Frame(id, []byte("\x05\x0cs3cr3t")))
	form := x.Get(web.Link(editRoute, "at", x.at(0)))
	require.Contains(t, x.Submit(form, editRoute, url.Values{"step": {stepReview}, "value": typed(form, "-3", "3.5")}).Text(), `field "total"`)
	_, sent := x.sendEdit(x.Submit(form, editRoute, url.Values{"step": {stepReview}, "value": typed(form, "-3", "3")}))
	require.Equal(t, testregistry.Frame(id, []byte("\x06\x0cs3cr3t")), sent.Value)
}

func TestHeaderOnlyEditKeepsValueBytes(t *testing.T) {
	const value = "\na\r\nb\rc\n\n"
	x := editing(t, func(*config.Config) {}, []byte(value))
	form := x.Get(web.Link(editRoute, "at", x.at(0)))
	fields := url.Values{"step": {stepReview}, "value": typed(form)}
	require.Contains(t, x.Submit(form, editRoute, fields).Text(), "the edit changes nothing")
	fields.Set("new_name", "type")
	_, sent := x.sendEdit(x.Submit(form, editRoute, fields))
	require.Equal(t, value, string(sent.Value))
}

func TestDeadLettersCannotBeEditedByDefault(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	x.fail(1, "Invalid")
	require.NotContains(t, x.Get(web.Link(recordRoute, "at", x.at(0))).Text(), "Edit")
	require.Contains(t, x.Get(web.Link(editRoute, "at", x.at(0))).Text(), "set dead_letters.allow_edits")
}

func TestEditKeepsOriginalLineEndings(t *testing.T) {
	for _, c := range [][3]string{
		{"a\nb\n", "a\r\nx\r\nb\r\n", "a\nx\nb\n"},
		{"a\r\nb", "a\r\nb\r\nc", "a\r\nb\r\nc"},
		{"a\rb\nc\r\n", "a\r\nB\r\nc\r\n", "a\rB\nc\r\n"},
		{"a\n", "a", "a"},
	} {
		require.Equal(t, c[2], keepLineEndings(c[0], c[1]))
	}
}

func TestEditSurvivesExpiredLogin(t *testing.T) {
	x := editing(t, func(*config.Config) {}, []byte(`{"total":-3}`))
	form := x.Get(web.Link(editRoute, "at", x.at(0)))
	review := x.Submit(form, editRoute, url.Values{"step": {stepReview}, "value": typed(form, "-3", "31")})
	x.Submit(review, "logout", nil)

	login := x.Submit(review, editRoute, url.Values{"step": {stepSend}})
	require.Equal(t, http.StatusForbidden, login.Status)
	login = x.Submit(login, "login", url.Values{"token": {"mistyped"}})
	require.NotContains(t, login.HTML, "<textarea")
	form = x.Submit(login, "login", url.Values{"token": {webtest.Token}})

	require.Contains(t, x.Get(historyRoute).Text(), "No replays", "a login carries out no form")
	_, sent := x.sendEdit(x.Submit(form, editRoute, url.Values{"step": {stepReview}, "value": typed(form)}))
	require.JSONEq(t, `{"total":31}`, string(sent.Value))
}
