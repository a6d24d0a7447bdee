package schedulepages

import (
	"context"
	"errors"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/schedules/manage"
)

// fixture is an operator whose requests go to two consoles in turn.
type fixture struct {
	*webtest.Client

	t       *testing.T
	service Service
}

func newFixture(t *testing.T, mask ...string) fixture {
	b := testkafka.Fake(t)
	b.CreateTopic("orders-schedule", 1, spec.TopicSettings())
	c := config.Default()
	c.Kafka.Brokers, c.Schedules.Topics, c.DeadLetters.Mask = b.Addrs(), []string{"*-schedule"}, mask
	service := pendingservice.New(c, zap.NewNop())
	operator := webtest.Operator(t, Routes(service))
	operator.Balance(webtest.Operator(t, Routes(pendingservice.New(c, zap.NewNop()))))
	return fixture{operator, t, service}
}

// set writes schedules as another user. It returns no changes if they were already stored exactly so.
func (f fixture) set(forms ...*manage.Form) []*manage.Change {
	return f.apply("", forms...)
}

// apply is set for the schedules of a file.
func (f fixture) apply(file string, forms ...*manage.Form) []*manage.Change {
	request := manage.Request{Action: manage.Set, By: "ann", File: file, Forms: forms}
	plan, err := f.service.ChangeSchedules(f.t.Context(), pendingservice.Caller{Trusted: true}, request, false)
	require.NoError(f.t, err)
	return plan.Changes
}

func hourly(name, value string) *manage.Form {
	return &manage.Form{Name: name, Target: "orders", Every: "1h", Value: value}
}

var controls = regexp.MustCompile(`<input (?:id="\w+"|type="hidden") name="(\w+)" value="([^"]*)"|name="(\w+)" value="(1)" checked|<textarea id="(\w+)"[^>]*>\n?([^<]*)`)

func fieldsOf(page webtest.Response) url.Values {
	fields := url.Values{}
	for _, m := range controls.FindAllStringSubmatch(page.HTML, -1) {
		fields.Set(m[1]+m[3]+m[5], html.UnescapeString(m[2]+m[4]+m[6]))
	}
	return fields
}

// send posts all fields of a page as a browser does, with CRLF. typed has pairs of a name and its new text.
func (f fixture) send(page webtest.Response, typed ...string) webtest.Response {
	fields := fieldsOf(page)
	for i := 0; i < len(typed); i += 2 {
		fields.Set(typed[i], typed[i+1])
	}
	for name := range fields {
		fields.Set(name, strings.NewReplacer("\r\n", "\r\n", "\r", "\r\n", "\n", "\r\n").Replace(fields.Get(name)))
	}
	route, _, _ := strings.Cut(page.URL, "?")
	return f.Submit(page, route, fields)
}

func (f fixture) confirm(page webtest.Response) webtest.Response {
	return f.send(page, "step", "write")
}

func TestScheduleIsCreatedOnlyAfterPreview(t *testing.T) {
	f := newFixture(t)
	const value = "\n</textarea><b>\n"
	ask := f.send(f.Get(setRoute), "name", "<b>", "target", "orders", "cron", "30 2 * * *", "zone", "Asia/Tokyo", "value", value, "headers", "a=b=c\n",
		"reason", "launch", "step", "write")
	require.Equal(t, 5, strings.Count(ask.Text(), "02:30:00 JST"))
	require.Equal(t, 5, strings.Count(ask.Text(), "17:30:00 UTC"))
	require.Contains(t, f.Get(listRoute).Text(), "No schedules found")

	again := f.send(ask, "step", "edit")
	done := f.confirm(f.send(again))
	require.Contains(t, done.Text(), "set by on-call: launch")
	require.NotContains(t, ask.HTML+again.HTML+done.HTML, "<b>")
	require.Empty(t, f.set(&manage.Form{Name: "<b>", Target: "orders", Cron: "30 2 * * *", Zone: "Asia/Tokyo", Value: value, Headers: map[string]string{"a": "b=c"}}))
	require.Contains(t, f.send(again, "paused", "1").Text(), "A schedule with this name exists")
}

func TestPreviewWarnsOfZoneWithoutDaylightSaving(t *testing.T) {
	f := newFixture(t)
	ask := f.send(f.Get(setRoute), "name", "report", "target", "orders", "cron", "0 9 * * *", "zone", "EST")
	require.Contains(t, ask.Text(), "America/New_York")
}

func TestEditKeepsUntouchedFieldsExactly(t *testing.T) {
	f := newFixture(t)
	header := func(name string, value []byte) delay.Header { return delay.Header{Key: []byte(name), Value: value} }
	for _, form := range []*manage.Form{
		{Name: "json", Value: "\n{\"a\":  1.0}\n", RawHeaders: []delay.Header{header("z", []byte(" 1 ")), header("a", []byte{}), header("z", []byte("2"))}},
		{Name: "hex:ff00", Value: "\xff\x00", Headers: map[string]string{"a": "\xfe"}},
		{Name: "crlf", Value: "a\r\nb\n", Headers: map[string]string{"a": "b\nc=d"}},
		{Name: "long", Value: strings.Repeat("x", 100_000), RawHeaders: []delay.Header{header("null", nil)}},
		{Name: "hex:e2809c", Headers: map[string]string{"a=b": "c"}},
		{Name: "settings", Zone: "Europe/Berlin", Start: "1900000000123", End: "2099-10-01", Missed: "latest", Jitter: "1500ms", Paused: new(true)},
	} {
		form.Target, form.Every = "orders", "90m"
		ask := f.send(f.Get(setRoute+"?name="+url.QueryEscape(f.set(form)[0].Schedule.Name)), "target", "other")
		require.Contains(t, ask.Text(), "Changes target State", form.Name)
		f.confirm(ask)
		form.Target = "other"
		require.Empty(t, f.set(form), form.Name)
	}
}

func TestMaskedContentIsKeptOrReplacedButNotShown(t *testing.T) {
	f := newFixture(t, "card")
	stored := hourly("a", `{"card":"4242-4242"}`)
	stored.Headers = map[string]string{"card": "4242-4242"}
	f.set(stored)
	form := f.Get(setRoute + "?name=a")
	ask := f.send(form, "every", "2h")
	require.NotContains(t, form.HTML+ask.HTML+f.confirm(ask).HTML, "4242-4242")
	stored.Every = "2h"
	require.Empty(t, f.set(stored))

	form = f.Get(setRoute + "?name=a")
	require.Contains(t, f.send(form, "value", "new").Text(), "clear one of them")
	require.Contains(t, f.send(form, "keep_value", "", "value", `{"card":"***"}`).Text(), "would overwrite the masked content")
	f.confirm(f.send(form, "keep_value", "", "value", "new", "every", "2h"))
	stored.Value = "new"
	require.Empty(t, f.set(stored))

	f.apply("jobs", stored)
	f.confirm(f.send(f.Get(applyRoute), "file", "jobs", "prune", "1", "allow_empty", "1"))
	require.Contains(t, f.send(form).Text(), "no longer exists")
}

const oneSchedule = "schedules:\n- name: a\n  target: orders\n  every: 1h\n  value: |\n    x\n    y\n"

func TestOutdatedPreviewWritesNothing(t *testing.T) {
	f := newFixture(t)
	f.set(hourly("other", ""))
	f.apply("jobs", hourly("b", ""))
	ask := f.send(f.Get(applyRoute), "yaml", oneSchedule, "file", "jobs", "prune", "1")
	require.Contains(t, ask.Text(), "The prune leaves 1 schedule from an operator")
	require.Contains(t, ask.Text(), "1 to create, 0 to change, 1 to delete")
	require.Equal(t, http.StatusConflict, f.send(ask, "step", "write", "yaml", oneSchedule+"    z\n").Status)
	for _, other := range []*manage.Form{hourly("c", ""), hourly("b", "changed"), hourly("a", "created"), hourly("a", "changed")} {
		f.apply("jobs", other)
		ask = f.confirm(ask)
		require.Equal(t, http.StatusConflict, ask.Status)
		require.Contains(t, ask.Text(), "Save and delete 2 schedules")
		require.Empty(t, f.set(other))
	}
	require.Contains(t, f.confirm(ask).Text(), "0 created, 1 changed, 2 deleted")
	require.Empty(t, f.set(hourly("a", "x\ny\n")))
	require.Contains(t, f.send(f.Get(applyRoute), "yaml", oneSchedule).Text(), "nothing to write, 1 unchanged")
}

func TestSecondRunInOnePeriodNeedsATick(t *testing.T) {
	f := newFixture(t)
	ran := time.Now().UTC()
	f.set(&manage.Form{Name: "a", Target: "orders", Every: "1mo", Zone: "UTC", Start: ran.Format(time.DateTime)})
	ask := f.send(f.Get(setRoute+"?name=a"), "start", ran.Add(time.Hour).Format(time.DateTime))
	require.Contains(t, ask.Text(), "last run was due on "+ran.Format("Mon 2006-01-02 15:04:05"))
	require.Contains(t, ask.Text(), "UTC -> "+ran.Add(time.Hour).Format("Mon 2006-01-02 15:04:05"))

	refused := f.confirm(ask)
	require.Equal(t, http.StatusConflict, refused.Status)
	require.Contains(t, refused.Text(), `select "Run again that soon"`)
	require.Contains(t, f.send(refused, "step", "write", "force", "1").Text(), "a is saved")
}

func TestLongPreviewCountsUnlistedChanges(t *testing.T) {
	f := newFixture(t)
	var forms []*manage.Form
	for i := range maxPreviewed + 2 {
		forms = append(forms, hourly(fmt.Sprint("old-", i), ""))
	}
	f.apply("jobs", forms...)
	text := f.send(f.Get(applyRoute), "yaml", oneSchedule, "file", "jobs", "prune", "1").Text()
	for _, want := range []string{"create a", "Not listed: 2 more changes", "Save and delete 202 schedules"} {
		require.Contains(t, text, want)
	}
}

func TestBadInputIsExplainedAndKept(t *testing.T) {
	f := newFixture(t)
	for _, c := range []struct{ route, field, text, want string }{
		{setRoute, "every", `"><b>`, "schedule-every"},
		{setRoute, "name", "", "it has no name"},
		{setRoute, "headers", "a=b\n<b>", "line 2 of the headers"},
		{setRoute, "topic", "orders", "not a schedule topic"},
		{setRoute, "value", "\xff", "binary data"},
		{applyRoute, "yaml", "\n<b>: 1", `line 2: the key "<b>" is unknown`},
		{applyRoute, "yaml", "", "has no schedules"},
		{applyRoute, "yaml", "schedules: [null]", "it has no name"},
		{applyRoute, "yaml", "topic: other-schedule\n" + oneSchedule, "is for the topic"},
	} {
		page := f.send(f.Get(c.route), "topic", "orders-schedule", "name", "a", "target", "orders", "every", "1h", c.field, c.text)
		require.Equal(t, http.StatusBadRequest, page.Status, c.want)
		require.Contains(t, page.Text(), c.want)
		require.Equal(t, c.text, fieldsOf(page).Get(c.field))
		require.NotContains(t, page.HTML, "<b>")
	}
}

type failingService struct{ Service }

func (failingService) ChangeSchedules(context.Context, pendingservice.Caller, manage.Request, bool) (*manage.Plan, error) {
	return nil, errors.New("1 of 2 records were written")
}

func TestKafkaFailureKeepsInput(t *testing.T) {
	f := fixture{Client: webtest.Operator(t, Routes(failingService{}))}
	page := f.send(f.Get(applyRoute), "yaml", oneSchedule, "step", "write", "digest", "1")
	require.Contains(t, page.Text(), "The request failed: 1 of 2")
	require.Equal(t, oneSchedule, fieldsOf(page).Get("yaml"))
}

func TestOnlyOperatorsSetSchedules(t *testing.T) {
	f := newFixture(t)
	f.set(hourly("a", ""))
	routes := Routes(f.service)
	for _, route := range []string{setRoute, applyRoute} {
		require.Contains(t, f.Get(listRoute).HTML, route)
		for _, c := range []*webtest.Client{webtest.Viewer(t, routes), webtest.Reader(t, routes), webtest.Stranger(t, routes)} {
			require.NotContains(t, c.Get(listRoute).HTML+c.Get("schedule?name=a").HTML, route)
			page := c.Get(route + "?name=a")
			require.Nil(t, page.Form(route))
			require.Equal(t, http.StatusForbidden, c.Do(http.MethodPost, route, fieldsOf(page)).Status)
		}
	}
}

func FuzzReadHeaders(f *testing.F) {
	f.Add("a=b=c\n\n d =")
	f.Fuzz(func(t *testing.T, text string) {
		headers, _ := readHeaders(text, "")
		for _, h := range headers {
			again, err := readHeaders(string(h.Key)+"="+string(h.Value), "")
			require.NoError(t, err)
			require.Equal(t, []delay.Header{h}, again)
		}
	})
}

func TestPreviewSaysTheScheduleInWordsAndRefusesAMisreadOne(t *testing.T) {
	f := newFixture(t)
	refused := f.send(f.Get(setRoute), "name", "report", "target", "orders", "cron", "0 12 * * ? *")
	require.Contains(t, refused.Text(), `write "0 12 * * *"`)
	require.NotContains(t, refused.HTML, `value="write"`)

	ask := f.send(refused, "cron", "0 0 9 ? * 2-6")
	require.Contains(t, ask.Text(), "at 09:00, on Tuesday to Saturday")
	require.Contains(t, ask.Text(), "MON-FRI")
	f.confirm(ask)
	require.Contains(t, f.Get(listRoute+"?state=suspect").Text(), "suspect (1)")
}
