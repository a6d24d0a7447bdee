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
	"delay-scheduler/internal/cluster/monitor"
	"delay-scheduler/internal/console/web"
	"delay-scheduler/internal/console/web/webtest"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/pending/pendingservice"
	"delay-scheduler/internal/targets"
	"delay-scheduler/internal/targets/state"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

// fake stands in for both Kafka and the scheduler. It keeps the pauses stored in Kafka apart from those that the
// scheduler has seen.
type fake struct {
	stored, followed state.Pauses
	backlogs         []figures.Backlog
	lanes            []forward.LaneStatus
	outages          []monitor.Outage
	unconfirmed      []string
	lost             error
	reads            int // the number of calls of Targets
}

func newFake(backlogs ...figures.Backlog) *fake {
	return &fake{stored: state.Pauses{}, followed: state.Pauses{}, backlogs: backlogs}
}

func (f *fake) routes() []web.Route { return Routes(f, func() Member { return f }) }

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

func (f *fake) Targets(context.Context, pendingservice.Caller) (targets.List, error) {
	f.reads++
	return targets.List{Targets: []targets.Target{describeTarget("orders", f.stored)}}, f.lost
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
	for _, name := range slices.Compact(slices.Sorted(slices.Values(also))) {
		list.Targets = append(list.Targets, describeTarget(name, f.followed))
	}
	return list, nil
}

func (f *fake) Forecast(context.Context) (*figures.Forecast, error) {
	return &figures.Forecast{Partitions: 3, Targets: f.backlogs}, nil
}

func (f *fake) Await(context.Context, string, bool) { f.followed = maps.Clone(f.stored) }
func (f *fake) Pausable(target string) bool         { return !strings.HasSuffix(target, "-dlq") }
func (f *fake) Lanes() []forward.LaneStatus         { return f.lanes }
func (f *fake) Outages() []monitor.Outage           { return f.outages }
func (f *fake) GroupSize() int                      { return 2 }
func (f *fake) KafkaError() error                   { return f.lost }

func TestTargetListSaysWhyRecordsWait(t *testing.T) {
	f := newFake(figures.Backlog{Target: "orders", Pending: 1500}, figures.Backlog{Target: "sms", Pending: 900, Waiting: 600})
	f.outages = []monitor.Outage{{Target: "payments", Out: true, Since: &noon, Share: 0.9}}
	f.lanes = []forward.LaneStatus{
		{Target: "misspelt", State: "parked", Error: "<b>unknown", LastError: "<b>unknown", LastErrorAt: &noon},
		{Target: "mail/3", State: "parked", Error: "no leader", LastError: "no leader", LastErrorAt: &noon},
		{Target: "idle", State: "open"},
		{Target: "a-dlq", State: "open"},
	}
	page := webtest.Operator(t, f.routes()).Partial("targets")
	require.Regexp(t, `mail Failing in part Records wait for partition 3.* no leader 12:00:00 UTC.*`+
		`misspelt no such topic Failing .*<b>unknown.*payments Circuit breaker open Since 2026-01-02 12:00:00 UTC : 90 %.*`+
		`idle Idle 0 0 .*orders Sending 1,500 0 .*sms Rate limited The due records take at least 1 min. 900 600 10/s.*a-dlq Dead letters only`, page.Text())
	require.Contains(t, page.Text(), "only this member’s 3 partitions; the group has 2 members")
	require.NotRegexp(t, `<b>unknown|Pause a-dlq`, page.HTML)
	require.NotRegexp(t, `unknown|no leader|href="targets-pause`, webtest.Stranger(t, f.routes()).Get("targets").HTML)

	f.lost = errors.New("connection refused")
	text := webtest.Reader(t, f.routes()).Partial("targets").Text()
	require.Contains(t, text, "Kafka does not answer")
	require.NotContains(t, text, "1,500")
	require.Zero(t, f.reads)
}

func TestPagesPauseAndResumeTarget(t *testing.T) {
	f := newFake(figures.Backlog{Target: "orders", Pending: 1500, Waiting: 1200})
	c := webtest.Operator(t, f.routes())
	list := c.Submit(c.Get("targets-pause?target=orders"), "targets-pause", url.Values{"reason": {"<i>migration"}})
	require.Contains(t, list.Text(), "orders is paused. Confirmed by 2 members.")
	require.Contains(t, list.Text(), "Paused By on-call, since 2026-01-02 12:00:00 UTC : <i>migration")

	ask := c.Get("targets-resume?target=orders")
	require.Contains(t, ask.Text(), "This releases at least 1,200 waiting records. The target has no rate limit")
	f.unconfirmed = []string{"pod-1"}
	list = c.Submit(ask, "targets-resume", nil)
	require.Contains(t, list.Text(), "stored, but not confirmed by 1 of 2 members: pod-1")
	require.Contains(t, list.HTML, `class="notice warn"`)
	require.Empty(t, f.stored)
}

func TestPauseFormIncludesRedelivery(t *testing.T) {
	f := newFake()
	c := webtest.Operator(t, f.routes())
	require.NotContains(t, c.Get("targets-pause?target=orders").HTML, " checked")
	c.Submit(c.Get("targets-pause?target=orders"), "targets-pause", url.Values{"redelivery": {"1"}})
	require.True(t, f.stored["orders"].Redelivery)
	require.Contains(t, c.Get("targets-resume?target=orders").HTML, `name="redelivery" value="1" checked`)
	require.Contains(t, c.Get("targets-pause?target=a-dlq").Text(), "a-dlq cannot be paused")
}

func TestFailedPauseKeepsFormInput(t *testing.T) {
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
		f.backlogs = append(f.backlogs, figures.Backlog{Target: fmt.Sprintf("tenant-%03d", i), Pending: 1})
	}
	c := webtest.Reader(t, f.routes())
	for query, rows := range map[string]int{"": pageSize, "page=x": pageSize, "page=3": 1, "page=99": 1, "name=TENANT-01": 10, "name=none": 0} {
		require.Equal(t, rows, strings.Count(c.Get("targets?"+query).HTML, `<tr id=`), query)
	}
}

func TestTargetsPageWorksWithoutScheduler(t *testing.T) {
	f := newFake()
	f.stored["orders"] = state.Pause{Since: noon}
	c := webtest.Reader(t, Routes(f, func() Member { return nil }))
	require.Contains(t, c.Get("targets").Text(), "Reading the pauses")
	page := c.Partial("targets")
	require.Regexp(t, `orders Paused .*runs no scheduler`, page.Text())
	require.NotContains(t, page.HTML, "data-live")
	require.Equal(t, 1, f.reads)
}
