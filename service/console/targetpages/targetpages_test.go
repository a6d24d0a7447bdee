package targetpages

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/forward"
	"delay-scheduler/internal/figures"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/state"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/console/scope/scopetest"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/targets"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

// fake stands in for both Kafka and the scheduler. It keeps the pauses stored in Kafka apart from those that the
// scheduler has seen.
type fake struct {
	stored, followed state.Pauses
	unconfirmed      []string
	lost, unlisted   error

	group  *scopetest.Group
	report *status.Report // of a member that does not serve the pages
}

func newFake(backlogs ...figures.Backlog) *fake {
	f := &fake{stored: state.Pauses{}, followed: state.Pauses{}, group: scopetest.New(noon)}
	f.group.Add("pod-0", 0)
	f.report = f.group.Add("pod-1", 0)
	f.report.Forecast.Targets = backlogs
	return f
}

func (f *fake) routes() []web.Route { return Routes(f, func() Directory { return f }, f.group) }

func describeTarget(name string, pauses state.Pauses) targets.Target {
	t := targets.Target{Name: name, Exists: name != "misspelt"}
	if p, is := pauses[name]; is {
		t.Paused, t.Pause = true, &p
	}
	if name == "sms" {
		t.Rate, t.Limit = 10, "10/s"
	}
	return t
}

func (f *fake) SetPaused(_ context.Context, _ pendingservice.Caller, r targets.Request, paused bool) (targets.Change, error) {
	if f.lost != nil {
		return targets.Change{}, f.lost
	}
	_, was := f.stored[r.Target]
	if delete(f.stored, r.Target); paused {
		f.stored[r.Target] = state.Pause{Since: noon, By: r.By, Reason: r.Reason, Redelivery: r.Redelivery}
	}
	return targets.Change{
		Target: describeTarget(r.Target, f.stored), Changed: was != paused,
		InEffect: f.unconfirmed == nil, Confirmed: 2 - len(f.unconfirmed), Unconfirmed: f.unconfirmed,
	}, nil
}

func (f *fake) List(_ context.Context, also []string) (list targets.List, _ error) {
	if f.unlisted != nil {
		return list, f.unlisted
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(also))) {
		list.Targets = append(list.Targets, describeTarget(name, f.followed))
	}
	return list, nil
}

func (f *fake) Await(context.Context, string, bool) { f.followed = maps.Clone(f.stored) }
func (f *fake) Pausable(target string) bool         { return !strings.HasSuffix(target, "-dlq") }

func TestTargetListSaysWhyRecordsWait(t *testing.T) {
	f := newFake(figures.Backlog{Target: "orders", Pending: 1500}, figures.Backlog{Target: "sms", Pending: 900, Waiting: 600})
	f.report.Outages = []monitor.Outage{{Target: "payments", Out: true, Since: &noon, Share: 0.9}}
	f.report.Lanes = []forward.LaneStatus{
		{Target: "misspelt", State: "parked", Error: "<b>unknown", LastError: "<b>unknown", LastErrorAt: &noon},
		{Target: "mail/3", State: "parked", Error: "no leader", LastError: "no leader", LastErrorAt: &noon},
		{Target: "idle", State: "open"},
		{Target: "a-dlq", State: "open"},
	}
	page := webtest.Operator(t, f.routes()).Partial("targets")
	require.Regexp(t, `mail Failing in part Records wait for partition 3.* no leader 12:00:00 UTC.*`+
		`misspelt no such topic Failing .*<b>unknown.*payments Circuit breaker open Since 2026-01-02 12:00:00 UTC : 90 %.*`+
		`idle Idle 0 0 .*orders Sending 1,500 0 .*sms Rate limited The due records take at least 1 min. 900 600 10/s.*a-dlq Dead letters only`, page.Text())
	require.Contains(t, page.Text(), "Its records wait. Reported by pod-1.")
	require.NotRegexp(t, `<b>unknown|Pause a-dlq`, page.HTML)
	require.NotRegexp(t, `;unknown|no leader|href="targets-pause`, webtest.Stranger(t, f.routes()).Get("targets").HTML)

	f.group.Kafka.Lost = true
	text := webtest.Reader(t, f.routes()).Partial("targets").Text()
	require.Contains(t, text, "Kafka does not answer")
	require.NotContains(t, text, "1,500")
}

func TestPagesPauseAndResumeTarget(t *testing.T) {
	f := newFake(figures.Backlog{Target: "orders", Pending: 1500, Waiting: 1200})
	c := webtest.Operator(t, f.routes())
	list := c.Submit(c.Get("targets-pause?target=orders"), "targets-pause", url.Values{"reason": {"<i>migration"}})
	require.Contains(t, list.Text(), "orders is paused. Confirmed by 2 members.")
	require.Contains(t, list.Text(), "Paused By on-call, since 2026-01-02 12:00:00 UTC : <i>migration")

	ask := c.Get("targets-resume?target=orders")
	require.Contains(t, ask.Text(), "This releases 1,200 waiting records. The target has no rate limit")
	f.unconfirmed = []string{"pod-1"}
	list = c.Submit(ask, "targets-resume", nil)
	require.Contains(t, list.Text(), "stored, but not confirmed by 1 of 2 members: pod-1")
	require.Contains(t, list.HTML, `class="notice warn"`)
	require.Empty(t, f.stored)
}

// A notice is plain text, in which the browser could not convert a time. The target's row has it.
func TestNoticeOfRepeatedPauseHasNoTime(t *testing.T) {
	text := describe(&targets.Change{InEffect: true, Target: describeTarget("orders", state.Pauses{"orders": {Since: noon}})})
	require.Contains(t, text, "orders was already paused.")
}

func TestPauseFormCanPauseRedeliveryTopics(t *testing.T) {
	f := newFake()
	c := webtest.Operator(t, f.routes())
	require.NotContains(t, c.Get("targets-pause?target=orders").HTML, " checked")
	c.Submit(c.Get("targets-pause?target=orders"), "targets-pause", url.Values{"redelivery": {"1"}})
	require.True(t, f.stored["orders"].Redelivery)
	require.Contains(t, c.Get("targets-resume?target=orders").HTML, `name="redelivery" value="1" checked`)
	require.Contains(t, c.Get("targets-pause?target=a-dlq").Text(), "a-dlq cannot be paused")
}

func TestPauseFormKeepsOperatorsInputAfterError(t *testing.T) {
	f := newFake()
	c := webtest.Operator(t, f.routes())
	require.Contains(t, c.Get("targets-pause?target=a*").Text(), "Name one topic")
	ask := c.Get("targets-pause?target=misspelt")
	require.Contains(t, ask.Text(), "There is no topic misspelt")
	long := strings.Repeat("x", state.MaxText+1)
	page := c.Submit(ask, "targets-pause", url.Values{"reason": {long}})
	require.Contains(t, page.Text(), "may have at most 500")
	require.Contains(t, page.HTML, long)

	f.lost = errors.New("connection refused")
	page = c.Submit(page, "targets-pause", url.Values{"reason": {"migration"}})
	require.Contains(t, page.Text(), "The change failed connection refused")
	require.Contains(t, page.HTML, `value="migration"`)
	require.Empty(t, f.stored)
}

func TestManyTargetsArePagedAndSearched(t *testing.T) {
	f := newFake()
	for i := range 2*pageSize + 1 {
		f.report.Forecast.Targets = append(f.report.Forecast.Targets, figures.Backlog{Target: fmt.Sprintf("tenant-%03d", i), Pending: 1})
	}
	c := webtest.Reader(t, f.routes())
	for query, rows := range map[string]int{"": pageSize, "page=x": pageSize, "page=3": 1, "page=99": 1, "name=TENANT-01": 10, "name=none": 0} {
		require.Equal(t, rows, strings.Count(c.Get("targets?"+query).HTML, `<tr id=`), query)
	}
}

func TestTargetListFilteredByMemberCountsOnlyItsRecords(t *testing.T) {
	f := newFake(figures.Backlog{Target: "orders", Pending: 1500, Waiting: 1200})
	f.group.Base.Members[0].Report.Forecast.Targets = []figures.Backlog{{Target: "orders", Pending: 7, Waiting: 7}}
	c := webtest.Operator(t, f.routes())
	require.Contains(t, c.Get("targets").Text(), "orders Sending 1,507 1,207")
	require.Regexp(t, "orders Sending 7 7 .*cover only pod-0", c.Get("targets?member=pod-0").Text())
	f.followed["orders"] = state.Pause{Since: noon}
	require.Contains(t, c.Get("targets-resume?target=orders&member=pod-0").Text(), "This releases 1,207 waiting records")
}

func TestBacklogIsShownAsLowerBoundIfMemberStopsReporting(t *testing.T) {
	f := newFake(figures.Backlog{Target: "orders", Pending: 1500, Waiting: 1200})
	f.group.Base.Members[0].State = status.Silent
	c := webtest.Operator(t, f.routes())
	require.Regexp(t, "no current report from pod-0.*orders Not paused ≥ 1,500 ≥ 1,200 none none known", c.Get("targets").Text())
	f.followed["orders"] = state.Pause{Since: noon}
	require.Contains(t, c.Get("targets-resume?target=orders").Text(), "This releases at least 1,200 waiting records")
	f.group.Base.Members[1].State = status.Silent
	require.NotContains(t, c.Get("targets-resume?target=orders").Text(), "0 records")
}

func TestFailingTargetIsListedEvenIfPausesAreUnreadable(t *testing.T) {
	f := newFake()
	f.unlisted = errors.New("access denied")
	c := webtest.Reader(t, f.routes())
	require.Contains(t, c.Get("targets").Text(), "The pauses are not known yet access denied")
	f.report.Lanes, f.report.Pauses = []forward.LaneStatus{{Target: "mail", Error: "no leader"}}, state.Pauses{"orders": {Since: noon}}
	require.Regexp(t, "not shown: access denied.*mail Failing.*orders Paused", c.Get("targets").Text())
}

func TestPagesPauseListAndResumeTenant(t *testing.T) {
	const name = "orders/<b>eu/Zoë 100%? "
	f := newFake(figures.Backlog{Target: "orders", Pending: 1500, Waiting: 1200})
	c := webtest.Operator(t, f.routes())
	require.Contains(t, c.Get("targets-pause?target=orders/*").Text(), "name only orders")
	c.Submit(c.Get("targets-pause?target="+url.QueryEscape(name)), "targets-pause", nil)
	require.Equal(t, []string{name}, slices.Collect(maps.Keys(f.stored)))

	f.group.Base.Stored.Tenants = &state.TenantPauses{}
	f.group.Base.Stored.Tenants.Apply(state.Entry{Target: name, Pause: &state.Pause{Since: noon}})
	for i := range pageSize + 9 {
		f.group.Base.Stored.Tenants.Apply(state.Entry{Target: fmt.Sprint("orders/earlier-", i), Pause: &state.Pause{}})
	}
	list := c.Get("targets")
	require.Contains(t, list.Text(), "<b>eu/Zoë 100%?")
	require.NotContains(t, list.HTML, "<b>eu")
	require.Contains(t, list.Text(), "10 more were paused earlier")
	require.Contains(t, c.Get("targets?name=earlier-9").Text(), "earlier-9 orders")
	stranger := webtest.Stranger(t, f.routes())
	require.NotContains(t, stranger.Get("targets").HTML, "Zo")
	require.NotContains(t, stranger.Get("targets?name=Zo").Text(), "Paused tenants")

	ask := c.Get("targets-resume?target=" + url.QueryEscape(name))
	require.NotContains(t, ask.Text(), "1,200", "that is the whole target's backlog")
	c.Submit(ask, "targets-resume", nil)
	require.Empty(t, f.stored)
}
