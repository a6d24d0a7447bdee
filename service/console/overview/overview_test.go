package overview

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/forward"
	"delay-scheduler/internal/base/cached"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/stage"
	"delay-scheduler/service/cluster/state"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/console/scope/scopetest"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqservice"
)

var now = time.Date(2026, 3, 4, 10, 20, 30, 0, time.UTC)

type process struct {
	State
	*scopetest.Group
	own *status.Report
}

func (p *process) Overview(context.Context) State { return p.State }
func (p *process) routes() []web.Route            { return Routes(p, p.Group) }

// forwarded returns a minute in which n records were forwarded, each at most the given time late.
func forwarded(n int64, late time.Duration) figures.Period {
	p := figures.Period{Length: time.Minute, Forwarded: n}
	for i, bound := range figures.LatenessBuckets {
		if bound >= late.Seconds() {
			p.Within[i] = n
		}
	}
	p.SetPercentiles()
	return p
}

func healthy() *process {
	p := &process{Group: scopetest.New(now), State: State{
		Stages: []stage.Stage{{Business: "orders", Stage: stage.Delay, Topic: "orders-delay"}},
		Survey: cached.Result[[]stage.Stage]{At: now, Value: []stage.Stage{
			{Business: "orders", Stage: stage.Business, Topic: "orders", Waiting: new(int64(55)), Rate: new(12.5)},
			{Business: "orders", Stage: stage.Delay, Topic: "orders-delay"},
			{Business: "orders", Stage: stage.Retry, Topic: "orders-retry"},
			{Business: "orders", Stage: stage.DeadLetters, Topic: "orders-dlq", Waiting: new(int64(99))},
		}},
	}}
	p.own = p.Add("pod-0", 1200, 34)
	f := p.own.Forecast
	f.Minute.Counts[1], f.Hour.Counts[0], f.Day.Counts[2], f.Month.Counts[29], f.Hour.Later = 1, 2, 3, 4, 7
	p.own.Recent = forwarded(750, 20*time.Millisecond)
	return p
}

// openLetters gives the process a store with n open dead letters.
func (p *process) openLetters(n int64) {
	p.own.DeadLetters = &status.DeadLetters{Open: n, Groups: 2}
	p.DeadLetters = &DeadLetters{Backlog: dlqservice.Backlog{Open: n, Groups: 2, Topics: []deadletter.Backlog{{Topic: "orders-dlq", Open: n, Groups: 2}}}}
}

// onlyDLQ makes the process a DLQ service without the status topic.
func (p *process) onlyDLQ() {
	p.Group = scopetest.New(now)
	p.own, p.Base.Local = p.AddService("dlq-0", 0), "no topic"
}

func get(t *testing.T, p *process, link string) webtest.Response {
	t.Helper()
	r := webtest.Reader(t, p.routes()).Get(link)
	require.Equal(t, http.StatusOK, r.Status, r.HTML)
	return r
}

func requireText(t *testing.T, r webtest.Response, want ...string) {
	t.Helper()
	for _, text := range want {
		require.Contains(t, r.Text(), text)
	}
}

func TestHeadlineSaysWhetherRecordsAreOnTime(t *testing.T) {
	overdue := func(by time.Duration) func(*process) {
		return func(p *process) { p.own.Partitions[1].Overdue, p.own.Partitions[1].OverdueFor = 3, by }
	}
	trouble := func(reason string) func(*process) {
		return func(p *process) {
			p.own.Troubles = []kafkaio.Trouble{{Reason: reason, Subject: "orders/3", Detail: "<b>`detail`"}}
		}
	}
	limited := func(p *process, n int) { p.own.Partitions[0].Limited, p.own.Limited = n, map[string]int{"orders": n} }
	for name, tc := range map[string]struct {
		change            func(*process)
		tone, title, also string
	}{
		"healthy":  {func(*process) {}, "ok", "Records are on time", "Pending 1,234 In 2 partitions Forwarded 12.5 per second 750 in the last minute Lateness ≤ 20 ms p99"},
		"just due": {overdue(time.Second), "ok", "Records are on time", ""},
		"overdue":  {overdue(90 * time.Second), "bad", "Records are late", "Lateness 1 min 30 s The oldest unsent record"},
		"blocked":  {trouble(scheduler.DegradedHeld), "bad", "Some records are blocked or at risk", "orders/3 <b>`detail`"},
		"degraded": {trouble(kafkaio.DegradedQuota), "warn", "Records are on time, but something needs attention", ""},
		"late":     {func(p *process) { p.own.Recent = forwarded(750, time.Minute) }, "warn", "Records were late in the last minute", "≤ 1 min"},
		"rebuilding": {func(p *process) {
			p.own.Partitions[0].Rebuilding, p.own.Partitions[0].RebuildShare, p.own.Forecast.Incomplete = true, 0.4, 1
		}, "warn", "Records may be late during a rebuild", "The counts are incomplete"},
		"unread records": {func(p *process) { p.own.Forecast.Incomplete = 1 }, "warn", "Records may be late during a rebuild", "Incomplete"},
		"paused": {func(p *process) {
			limited(p, 8)
			p.own.Pauses = state.Pauses{"orders": {Since: now.Add(-time.Hour), By: "ada"}}
		}, "warn", "Records are on time, except those for paused targets", "orders 8 due records wait; paused 1 h ago by ada"},
		"rate limit":   {func(p *process) { limited(p, 2) }, "ok", "Records are on time", "2 due records wait for a pause or a rate limit"},
		"dead letters": {func(p *process) { p.openLetters(9) }, "ok", "Records are on time", "9 dead letters are open, in 2 error groups"},
		"ingest behind": {func(p *process) {
			p.onlyDLQ()
			p.own.DeadLetters.Behind = "9 offsets"
			p.DeadLetters = &DeadLetters{Ingest: deadletter.IngestStatus{State: deadletter.IngestBehind, Detail: "9 offsets"}}
		}, "warn", "The DLQ service needs attention", "Dead letters may be unread 9 offsets"},
		"store down": {func(p *process) {
			p.DeadLetters, p.own.DeadLetters = &DeadLetters{Err: errors.New("refused")}, &status.DeadLetters{Err: "refused"}
		}, "warn", "Records are on time, but something needs attention", "Open dead letters – The store is unavailable"},
		"no status topic": {func(p *process) {
			p.Add("pod-1", 1, 1, 1)
			p.Base.Members[1].State, p.Base.Local = status.Silent, "create the topic"
		}, "unknown", "This member&#39;s records are on time", "This process knows only its own state: create the topic. Not counted: 3 of 5 partitions."},
		"refused": {func(p *process) { p.own.Ready, p.own.NotReady = false, "not authorized" }, "bad", "is not ready, so records may be late", "not authorized"},
		"DLQ only": {func(p *process) {
			p.onlyDLQ()
			p.openLetters(9)
		}, "unknown", "The DLQ service is reading dead letters", "orders-dlq 9 2"},
	} {
		t.Run(name, func(t *testing.T) {
			p := healthy()
			tc.change(p)
			r := get(t, p, "")
			require.Contains(t, r.HTML, "headline "+tc.tone)
			require.Contains(t, r.HTML, tc.title+"</h1>")
			require.Contains(t, r.Text(), tc.also)
		})
	}
}

func TestOverviewShowsEveryMember(t *testing.T) {
	p := healthy()
	require.NotContains(t, get(t, p, "").HTML, "member-picker")
	other := p.Add("pod-1", 300)
	other.Recent, other.Forecast.Hour.Counts[3] = forwarded(60, time.Millisecond), 300
	other.Partitions[0].Overdue, other.Partitions[0].OverdueFor = 300, time.Minute
	other.Troubles = []kafkaio.Trouble{{Reason: forward.DegradedLane, Subject: "mail", Detail: "no such topic"}}
	p.AddService("dlq-0", 9)
	requireText(t, get(t, p, ""), "Records are late", "pod-1 mail no such topic", "the oldest by 1 min", "On pod-1", "Pending 1,534 In 3 partitions Forwarded 13.5",
		"Open dead letters 9 In 2 error groups, on another process", "302 records", "orders-delay 1,534 pending",
		"pod-1 late 1 300 1/s 1 min overdue pod-0 healthy 2 1,234 12.5/s ≤ 20 ms dlq-0 healthy Runs only the DLQ service")

	one := get(t, p, "?member=pod-0&range=day")
	requireText(t, one, "Whole group: Records are late", "This member's records are on time", "Pending 1,234 In 2", "3 records on pod-0", "orders-retry no partition here")
	for _, link := range []string{"./?range=hour&amp;member=pod-0", "./?member=pod-1&amp;range=day", "./?member=&amp;range=day"} {
		require.Contains(t, one.HTML, `href="`+link+`"`)
	}
	require.NotContains(t, get(t, p, "?member=dlq-0").Text(), "Forwarded")
	requireText(t, get(t, p, "?member=%3Cb%3Egone"), "The group has no member <b>gone", "Pending 1,534")
}

func TestHealthIsUnknownIfAMembersStatusReportIsMissing(t *testing.T) {
	for _, absence := range []status.MemberState{status.Silent, status.Old, status.Unreadable, status.Stopped} {
		p := healthy()
		p.Add("<i>pod", 300)
		p.Base.Members[1].State, p.Base.Members[1].Why = absence, "<i>why"
		r := get(t, p, "")
		require.Contains(t, r.HTML, "headline unknown")
		require.NotContains(t, r.HTML, "<i>")
		requireText(t, r, "<i>pod <i>why", "Pending 1,234 or more Incomplete: 1 partition is not counted", "750 in the last minute (incomplete)",
			"<i>pod "+string(absence)+" 1 Its figures are not known", "At least 2 records", "no current report from <i>pod. Not counted: 1 of 3", "1,234 or more pending")
		r = get(t, p, "?member=%3Ci%3Epod")
		require.Contains(t, r.HTML, "headline unknown")
		require.NotContains(t, r.Text(), "Pending 0")
	}
}

func TestSparklinesShowTheGroupsHistory(t *testing.T) {
	p := healthy()
	p.Base.History = []status.Point{{Period: figures.Period{End: now.Add(-time.Hour)}}, {Period: figures.Period{End: now}, Pending: 617}}
	require.Contains(t, get(t, p, "").HTML, `aria-label="Pending records in the last 1 h"><polygon points="0,30 0.0,29.0 50.0,15.5 100.0,2.0 100,30"`)
}

func TestOverviewHidesLagAndHealthyStatusWhileKafkaIsDown(t *testing.T) {
	p := healthy() // idle, and still a member as far as it knows
	p.Add("pod-1").Recent = forwarded(600, time.Millisecond)
	p.Kafka = monitor.Contact{Lost: true, Last: time.Now().Add(-7 * time.Minute), Why: "connection refused"}
	p.own.Troubles = []kafkaio.Trouble{{Reason: scheduler.DegradedFetch}, {Reason: scheduler.DegradedLease}}
	r := get(t, p, "")
	requireText(t, r, "Kafka does not answer No broker has answered for 7 min", "connection refused", "2 more problems follow from the outage", "orders-delay 1,234 pending")
	for _, stale := range []string{"are on time", "consumer lag", "12.5", "99 in the topic", "20 ms", "healthy"} {
		require.NotContains(t, r.Text(), stale)
	}
}

func TestChartBarLinksToItsRecords(t *testing.T) {
	for name, want := range map[string][2]string{
		"minute": {"03-04T10:20:31", "03-04T10:20:32"},
		"hour":   {"03-04T10:20:30", "03-04T10:21:00"},
		"day":    {"03-04T12:00:00", "03-04T13:00:00"},
		"month":  {"04-02T00:00:00", "04-03T00:00:00"},
	} {
		link := strings.ReplaceAll(fmt.Sprintf(`href="pending?due_before=2026-%sZ&amp;due_from=2026-%sZ&amp;range=%s"`, want[1], want[0], name), ":", "%3A")
		require.Contains(t, get(t, healthy(), "?range="+name).HTML, link)
	}
	for _, bad := range []string{"?page=0", "?page=x"} {
		require.Equal(t, http.StatusBadRequest, webtest.Reader(t, healthy().routes()).Get(bad).Status)
	}
}

func TestChartSaysWhyItHasNoBars(t *testing.T) {
	for want, forecast := range map[string]*figures.Forecast{
		"2 partitions have records that are not read or not counted yet. No known record falls due": nil,
		"Nothing falls due in the next hour": figures.NewForecast(now),
	} {
		p := healthy()
		p.own.Forecast = forecast
		require.Contains(t, get(t, p, "").Text(), want)
	}
}

func TestDiagramShowsTopicsInOrderWithCounts(t *testing.T) {
	p := healthy()
	r := get(t, p, "")
	require.Contains(t, r.Text(), "Delay orders-delay 1,234 pending Topic +12.5/s orders 55 consumer lag Retry orders-retry not known Dead letters orders-dlq 99 in the topic")
	for _, link := range []string{"pending?source=orders-delay", "targets", "dead-letters?topic=orders-dlq"} {
		require.Contains(t, r.HTML, `class="step " href="`+link+`"`)
	}
	p.openLetters(9)
	require.Contains(t, get(t, p, "").Text(), "orders-dlq 9 open")
	p.Survey = cached.Result[[]stage.Stage]{At: now, Err: errors.New("denied")}
	require.Contains(t, get(t, p, "").Text(), "Offsets cannot be read from Kafka. denied orders Delay orders-delay 1,234 pending")
}

func TestOverviewTruncatesProblemListAndPaginatesTopics(t *testing.T) {
	p := healthy()
	p.Survey.Value = nil
	for i := range 1000 {
		name := fmt.Sprintf("t%03d", i)
		p.own.Troubles = append(p.own.Troubles, kafkaio.Trouble{Reason: scheduler.DegradedFetch, Subject: name})
		p.Survey.Value = append(p.Survey.Value, stage.Stage{Business: name, Stage: stage.Delay, Topic: name + "-delay"})
	}
	r := get(t, p, "?page=2&range=day")
	require.Contains(t, r.Text(), "And 997 more.")
	require.Contains(t, r.Text(), "11 to 20 of 1,000")
	require.Contains(t, r.HTML, "./?page=3&amp;range=day#flows")
	require.Equal(t, flowsPerPage, strings.Count(r.HTML, `class="flow"`))
	require.Contains(t, get(t, p, "?page=5000").Text(), "t999-delay")
}

func TestPauseReasonIsHTMLEscapedAndHiddenWithoutLogin(t *testing.T) {
	p := healthy()
	p.own.Pauses = state.Pauses{"orders": {Since: now, By: "ada", Reason: "<b>`order 17`</b>"}}
	require.Contains(t, get(t, p, "").HTML, "&lt;b&gt;`order 17`&lt;/b&gt;")
	text := webtest.Stranger(t, p.routes()).Get("").Text()
	require.Contains(t, text, "1 target is paused")
	require.NotContains(t, text, "order 17")
	require.NotContains(t, text, "by ada")
}

// large returns a group of 50 members and 5,000 partitions, with an hour of history. The last member is silent.
func large() *process {
	p := healthy()
	p.Group = scopetest.New(now)
	for i := range 50 {
		r := p.Add(fmt.Sprintf("scheduler-%02d", i), make([]int, 100)...)
		r.Recent = forwarded(600, time.Millisecond)
		for j := range r.Partitions {
			r.Partitions[j].Topic, r.Partitions[j].Pending = fmt.Sprintf("t%03d-delay", j), 100
			r.Forecast.Targets = append(r.Forecast.Targets, figures.Backlog{Target: fmt.Sprintf("t%03d", j), Pending: 100})
			r.Forecast.Hour.Counts[j%60] += 100
		}
	}
	p.Base.Members[49].State, p.Base.History = status.Silent, make([]status.Point, 360)
	return p
}

func TestLargeGroupListsUnhealthyMembersFirst(t *testing.T) {
	r := get(t, large(), "")
	requireText(t, r, "Lateness scheduler-49 silent 100", "42 more members", "490,000 or more")
	require.Less(t, len(r.HTML), 100<<10)
}

func BenchmarkLargeGroup(b *testing.B) {
	c := webtest.Reader(b, large().routes())
	for b.Loop() {
		require.Equal(b, http.StatusOK, c.Get("").Status)
	}
}
