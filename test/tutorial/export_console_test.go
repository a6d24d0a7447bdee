package tutorial

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
)

const consoleToken = "a-token-that-is-long-enough-for-the-console"

// console takes every action in the consoles of the scheduler and of the standalone DLQ service, which share a store.
func (s *secured) console(t *testing.T) {
	f := s.follower(t, beyondTutorial...)
	f.env = append(f.env, "SCHEDULER_HTTP_TOKEN="+consoleToken)
	standalone, err := port.Free()
	require.NoError(t, err)
	consoles := []operator{
		{broker: s.broker, process: "scheduler", address: f.listen, heldTopic: "payments-delay"},
		{broker: s.broker, process: "dlq", address: standalone, heldTopic: "payments-retry"},
	}
	for _, o := range consoles {
		// A new group holds a log that is older than the offsets' retention.
		old := o.record("held", "delay-ms", "1")
		old.Topic = o.heldTopic
		old.Timestamp = time.Now().AddDate(0, 0, -30)
		testkafka.SetTopicConfig(t, s.broker, old.Topic, "message.timestamp.type", "CreateTime")
		testkafka.Produce(t, s.broker, old)
		testkafka.SetTopicConfig(t, s.broker, old.Topic, "message.timestamp.type", "LogAppendTime")
	}
	f.open("scheduler", "bin/scheduler run -c scheduler.yaml")
	f.do("scheduler health", "ready")
	f.open("dlq", "SCHEDULER_HTTP_LISTEN="+standalone+" bin/scheduler dlq run -c scheduler.yaml")
	for _, o := range consoles {
		t.Run(o.process+" holds", o.does(operator.decides))
		t.Run(o.process+" pending", o.does(operator.changesPendingRecords))
		t.Run(o.process+" targets", o.does(operator.pauses))
		t.Run(o.process+" schedules", o.does(operator.changesSchedules))
		t.Run(o.process+" dead letters", o.does(operator.closesAndReplays))
		t.Run(o.process+" edit", o.does(operator.edits))
		t.Run(o.process+" stop", o.does(operator.stopsAndResumesReplay))
		t.Run(o.process+" pages", o.does(operator.browses))
	}
	for _, c := range [][2]string{
		{"scheduler status -c scheduler.yaml || [ $? = 1 ]", "MEMBER"}, // 1 is a warning, here of lateness; 3 would be unknown
		{"scheduler pending show -c scheduler.yaml --key dlq-cancel", "cancelled"},
		{"scheduler history -c scheduler.yaml --key dlq-expired", "EXPIRED"},
		{"scheduler offsets show -c scheduler.yaml", "payments-delay"},
		{"scheduler stages -c scheduler.yaml payments", "EXPIRED"},
		{"scheduler dlq list -c scheduler.yaml --scan --key dlq-expired", "payments-dlq/0/"},
		{"scheduler targets pause -c scheduler.yaml orders; scheduler targets resume -c scheduler.yaml orders", "paused"},
		{"SCHEDULER_KAFKA_SASL_USERNAME=scheduler scheduler check -c scheduler.yaml", " pass"},
	} {
		t.Run("command", func(t *testing.T) {
			said, err := f.run(f.dir, c[0])
			require.NoError(t, err)
			t.Logf("$ %s\n%s", c[0], said)
			require.Contains(t, said, c[1])
			require.NotRegexp(t, denied, said)
		})
	}
	for _, p := range f.terminals {
		require.NotRegexp(t, denied, p.Output())
	}
}

// operator uses the console of one process. The keys of its records begin with the name of that process.
type operator struct {
	*webtest.Client

	t                           *testing.T
	broker                      *testkafka.Cluster
	process, address, heldTopic string
}

func (o operator) does(action func(operator)) func(*testing.T) {
	return func(t *testing.T) {
		o.t = t
		o.Client = webtest.Reader(t, nil)
		o.Handler = &httputil.ReverseProxy{
			Rewrite:  func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: o.address}) },
			ErrorLog: log.New(io.Discard, "", 0), // The process may not listen yet.
		}
		o.await(o.Get, "login", "Log in")
		login := o.Do(http.MethodPost, "login", url.Values{"token": {consoleToken}, "name": {webtest.Name}})
		require.Equal(t, http.StatusSeeOther, login.Status)
		action(o)
	}
}

// await loads a page until its text matches.
func (o operator) await(load func(string) webtest.Response, link, pattern string) webtest.Response {
	o.t.Helper()
	again := time.NewTicker(200 * time.Millisecond)
	defer again.Stop()
	wanted := regexp.MustCompile(pattern)
	page := load(link)
	for end := time.Now().Add(patience); !wanted.MatchString(page.Text()) && time.Now().Before(end); {
		require.NotRegexp(o.t, denied, page.Text())
		<-again.C
		page = load(link)
	}
	return o.sees(page, pattern)
}

func (o operator) sees(page webtest.Response, pattern string) webtest.Response {
	o.t.Helper()
	require.Equal(o.t, http.StatusOK, page.Status, page.Text())
	require.Regexp(o.t, pattern, page.Text())
	require.NotRegexp(o.t, denied, page.Text())
	return page
}

// confirm posts a page's form to the page's own route, with pairs of a field and its value.
func (o operator) confirm(page webtest.Response, pairs ...string) webtest.Response {
	o.t.Helper()
	fields := url.Values{}
	for pair := range slices.Chunk(pairs, 2) {
		fields.Set(pair[0], pair[1])
	}
	route, _, _ := strings.Cut(page.URL, "?")
	return o.sees(o.Submit(page, route, fields), "")
}

func (o operator) key(name string) string { return o.process + "-" + name }

func (o operator) record(name string, pairs ...string) *kgo.Record {
	return &kgo.Record{Topic: "payments-delay", Key: []byte(o.key(name)), Value: []byte(`{"n":1}`), Headers: headers(append(pairs, "target-topic", "payments")...)}
}

// arrives waits for a record in the target.
func (o operator) arrives(name string) {
	o.t.Helper()
	for n := 1; ; {
		records := testkafka.ReadAll(o.t, o.broker, "payments", n, patience)
		if slices.ContainsFunc(records, func(r *kgo.Record) bool { return string(r.Key) == o.key(name) }) {
			return
		}
		require.GreaterOrEqual(o.t, len(records), n, "%s has not arrived", name)
		n = len(records) + 1
	}
}

func (o operator) decides() {
	o.confirm(o.await(o.Partial, "holds-decide?overdue=send&topic="+o.heldTopic, "Decide for 1 partition"), "reason", "compared")
	o.await(o.Partial, "holds?topic="+o.heldTopic, "compared")
	o.arrives("held")
}

func (o operator) changesPendingRecords() {
	for _, c := range []struct{ action, query, result string }{{"cancel", "", "cancelled"}, {"reschedule", "&due=1s", "rescheduled"}, {"release", "", "released"}} {
		r := testkafka.Produce(o.t, o.broker, o.record(c.action, "delay-ms", "3600000"))[0]
		at := fmt.Sprint("at=payments-delay/0/", r.Offset)
		result := o.confirm(o.await(o.Partial, "pending-change?action="+c.action+c.query+"&"+at, "(?i)"+c.action+" 1 record"))
		if strings.HasPrefix(result.URL, "pending-progress") { // A slow change continues in the background.
			result = o.await(o.Get, result.URL, "1 record was")
		}
		o.sees(result, "1 record was "+c.result)
	}
	o.arrives("reschedule")
	o.arrives("release")
}

func (o operator) pauses() {
	o.confirm(o.Get("targets-pause?target=payments"), "reason", "migration")
	o.await(o.Get, "targets", "Paused By on-call")
	testkafka.Produce(o.t, o.broker, o.record("resumed", "delay-ms", "1"))
	o.confirm(o.Get("targets-resume?target=payments"))
	o.arrives("resumed")
}

func (o operator) changesSchedules() {
	name := o.key("schedule")
	o.sees(o.confirm(o.confirm(o.Get("schedule-set"), "name", name, "target", "payments", "every", "1000h"), "step", "write"), "set by on-call")
	yaml := fmt.Sprintf("schedules:\n- {name: %s, target: payments, every: 2000h}", name)
	o.confirm(o.sees(o.confirm(o.Get("schedules-apply"), "yaml", yaml), "1 to change"), "step", "write")
	change := func(action string) webtest.Response {
		return o.confirm(o.Get(web.Link("schedule-change", "topic", "payments-schedule", "name", name, "action", action)))
	}
	o.sees(change("pause"), "pause by on-call")
	o.sees(change("resume"), "resume by on-call")
	change("trigger")
	o.arrives("schedule")
	o.sees(change("delete"), "No schedules found")
}

// expire lets the scheduler dead-letter n records, and returns the page that lists them. Their replays go to the source.
func (o operator) expire(name string, n int) webtest.Response {
	o.t.Helper()
	for range n {
		testkafka.Produce(o.t, o.broker, o.record(name, "delay-ms", "1", "delay-expires-at", fmt.Sprint(time.Now().Add(-time.Hour).UnixMilli())))
	}
	o.await(o.Get, "dead-letters-replay?stale=true&key="+o.key(name), fmt.Sprintf("Replay %d dead letter.*payments-delay", n))
	return o.Get("dead-letters-records?key=" + o.key(name))
}

var deadLetterPosition = regexp.MustCompile(`payments-dlq/0/\d+`)

func (o operator) closesAndReplays() {
	at := deadLetterPosition.FindString(o.expire("expired", 1).HTML)
	group := regexp.MustCompile(`dead-letters-group\?id=(\w+)`).FindStringSubmatch(o.sees(o.Get("dead-letters-record?at="+at), "EXPIRED").HTML)
	require.NotNil(o.t, group)
	o.sees(o.confirm(o.Get("dead-letters-change?action=ack&group="+group[1])), "Acknowledged")
	for _, action := range []string{"resolve", "reopen", "discard", "reopen"} {
		o.sees(o.confirm(o.Get(web.Link("dead-letters-change", "action", action, "at", at))), "(?i)"+action+"e?d 1 dead letter")
	}
	o.finishes(o.confirm(o.Get("dead-letters-replay?stale=true&at=" + at)))
	o.arrives("expired")
}

// finishes waits for the end of a replay, because only one of a topic runs at a time.
func (o operator) finishes(progress webtest.Response) {
	o.t.Helper()
	o.await(o.Get, progress.URL, `Replay \S+ done`)
}

func (o operator) edits() {
	form := o.Get("dead-letters-edit?at=" + deadLetterPosition.FindString(o.expire("edited", 1).HTML))
	o.finishes(o.confirm(o.confirm(form, "step", "review", "value", `{"n":2}`), "step", "send"))
	o.arrives("edited")
}

func (o operator) stopsAndResumesReplay() {
	o.expire("stopped", 2)
	progress := o.confirm(o.Get("dead-letters-replay?stale=true&key="+o.key("stopped")), "rate", "0.01")
	o.arrives("stopped")
	o.sees(o.Submit(progress, "dead-letters-stop", nil), "")
	o.await(o.Get, progress.URL, "Stopped with 1 record left")
	o.finishes(o.confirm(o.Get(strings.Replace(progress.URL, "progress", "resume", 1))))
}

func (o operator) browses() {
	if o.process == "scheduler" { // The DLQ service runs no checks.
		form := o.await(o.Get, "cluster", "Check again").Form("cluster")
		require.Equal(o.t, http.StatusSeeOther, o.Do(http.MethodPost, "cluster", form).Status)
	}
	for _, link := range []string{"", "pending", "schedules", "targets", "dead-letters", "dead-letters-history", "cluster"} {
		o.sees(o.Get(link), "")
		o.sees(o.Partial(link), "")
	}
}
