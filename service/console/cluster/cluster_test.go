package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/cached"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/console/scope/scopetest"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
)

const me, other = "id-pod-0", "id-pod-1"

type process struct {
	State
	*scopetest.Group
	own, remote *status.Report
	checks      int
}

func (p *process) Cluster(context.Context) State { return p.State }
func (p *process) CheckAgain()                   { p.checks++ }

func (p *process) routes() []web.Route {
	c := config.Default()
	c.Kafka.Brokers, c.Group.ID = []string{"a:9092", "b:9092"}, "ada's $group"
	return Routes(p, p.Group, c)
}

func (p *process) get(t *testing.T, query string) webtest.Response {
	t.Helper()
	r := webtest.Reader(t, p.routes()).Get("cluster" + query)
	require.Equal(t, http.StatusOK, r.Status, r.HTML)
	return r
}

func twoMembers() *process {
	now := time.Now()
	p := &process{Group: scopetest.New(now), State: State{
		Assignment: cached.Result[inspect.Assignment]{At: now, Value: inspect.Assignment{
			State:   "Stable",
			Members: []inspect.Member{{ID: me, Known: true, Upgraded: true}, {ID: other, Known: true, Upgraded: true}},
			Partitions: []inspect.Partition{
				{Topic: "orders-delay", Owner: me, Committed: 10, End: 500},
				{Topic: "orders-delay", Number: 1, Owner: other, Committed: 77, End: 88},
			},
		}},
		Local: &Local{Check: monitor.Check{At: now, Findings: []preflight.Finding{{ID: preflight.IDBrokers, Severity: preflight.Pass, Found: "3 brokers answer"}}}},
	}}
	p.own, p.remote = p.Add("pod-0", 1234), p.Add("pod-1", 5)
	p.Base.Members[0].InstanceID, p.Base.Members[0].Address, p.Base.Members[1].Address = "pod-0", "10.0.0.1", "10.0.0.2"
	own := &p.own.Partitions[0]
	own.Bytes, own.Committed, own.LogEnd, own.Margin, own.MarginKnown = 2048, 12, 501, 50*time.Hour, true
	p.own.Version, p.remote.Partitions[0].Committed = "0.3.0", 77
	return p
}

// silence leaves the other member without a current report.
func (p *process) silence() {
	p.Base.Members[1].State, p.Base.Members[1].Why = status.Silent, "<b>no report"
}

func requireText(t *testing.T, r webtest.Response, want ...string) {
	t.Helper()
	for _, text := range want {
		require.Contains(t, r.Text(), text)
	}
}

func TestClusterPageListsMembersAndPartitions(t *testing.T) {
	requireText(t, twoMembers().get(t, ""),
		"pod-0 served this page static healthy 10.0.0.1 0.3.0 – 1 1 MiB of 256 MiB",
		"pod-1 healthy 10.0.0.2 Compatible Same as pod-0 1",
		"orders-delay/0 pod-0 running 12 501 exact 1,234 2 KiB 2 d 2 h",
		"orders-delay/1 pod-1 running 77 88 exact 5 0 B –",
		"Memory 2 MiB Of a budget of 512 MiB", "Every check passed", "No record waits for a decision · Past decisions")
}

func TestUnhealthyPartitionsAreFlagged(t *testing.T) {
	for want, change := range map[string]func(*status.Partition, *process){
		"rebuilding, 40 % 900 records read, about 5 s left": func(st *status.Partition, _ *process) {
			st.Rebuilding, st.RebuildShare, st.RebuildRecords, st.RebuildLeft = true, 0.4, 900, 5*time.Second
		},
		"waiting for a rebalance":    func(st *status.Partition, _ *process) { st.Phase = "held" },
		"reading the progress topic": func(st *status.Partition, _ *process) { st.Progress = "loading" },
		"5 refused":                  func(st *status.Partition, _ *process) { st.Refused = 5 },
		"up to 5 at risk":            func(st *status.Partition, _ *process) { st.AtRisk = 5 },
		"3 overdue":                  func(st *status.Partition, _ *process) { st.Overdue, st.OverdueFor = 3, time.Minute },
		"pod-1 unknown 77 88 – – –":  func(_ *status.Partition, p *process) { p.silence() },
		"no owner": func(_ *status.Partition, p *process) {
			p.remote.Partitions, p.Assignment.Value.Partitions[1].Owner = nil, ""
		},
		"fetch <no leader>": func(_ *status.Partition, p *process) {
			p.remote.Troubles = []kafkaio.Trouble{{Reason: "fetch", Subject: "orders-delay/1", Detail: "<no leader>"}}
		},
	} {
		p := twoMembers()
		change(&p.remote.Partitions[0], p)
		r := p.get(t, "?show=attention")
		requireText(t, r, want, "Need attention (1)")
		require.Equal(t, 1, strings.Count(r.HTML, `data-label="Owner"`))
	}
}

func TestClusterPageSaysWhyMemberStatusIsMissing(t *testing.T) {
	p := twoMembers()
	p.silence()
	p.own.Truncated, p.Base.Ignored = []string{"<b>9 targets"}, []status.Ignored{{Member: "<b>forger", Reason: "<b>too large", Count: 2}}
	r := p.get(t, "")
	requireText(t, r, "pod-1 silent <b>no report", "Part of the group is unknown", "Not counted: 1 of 2 partitions", "256 MiB (incomplete)",
		"Its report leaves out <b>9 targets", "2 records as <b>forger : <b>too large")
	require.NotContains(t, r.HTML, "<b>no")
	require.NotContains(t, r.HTML, "<b>too")
}

func TestDifferingMemberSettingsAreMarked(t *testing.T) {
	p := twoMembers()
	m := &p.Assignment.Value.Members[1]
	m.Differs = []string{"targets.allow"}
	requireText(t, p.get(t, ""), "different targets.allow")
	m.Upgraded = false
	requireText(t, p.get(t, ""), "older It ignores cancels")
	m.Known, p.Assignment.Value.State, p.Assignment.Value.Partitions[1].Owner, p.remote.Partitions = false, "PreparingRebalance", "", nil
	r := p.get(t, "")
	requireText(t, r, "The group is rebalancing", "orders-delay/1 rebalancing")
	require.NotContains(t, r.Text(), "older")
}

func TestClusterPageShowsCommandsToSendOrDropHeldRecords(t *testing.T) {
	p := twoMembers()
	p.own.Partitions[0].Held = &scheduler.Held{Records: 40, From: 12, Below: 60, Due: 1767225600000}
	p.silence()
	p.Assignment.Value.Partitions[1].Hold = &offset.Hold{From: 0, Below: 88, Due: offset.Everything}
	const flags = ` --brokers a:9092,b:9092 --group-id 'ada'\''s $group' --topic orders-delay`
	requireText(t, p.get(t, ""),
		"orders-delay/0 12 to 59 Until 2026-01-01 00:00:00 UTC 40", "orders-delay/1 0 to 87 At any time not known",
		"scheduler offsets show"+flags, "scheduler offsets accept"+flags+" --overdue send", "scheduler offsets accept"+flags+" --overdue drop")
}

func TestClusterPageHidesStaleDataInKafkaOutage(t *testing.T) {
	p := twoMembers()
	p.Kafka = monitor.Contact{Lost: true, Last: p.Base.Now}
	r := p.get(t, "")
	requireText(t, r, "The findings are from before", "Only this member's partitions are listed", "orders-delay/0 pod-0 running 12 – exact 1,234")
	for _, stale := range []string{"orders-delay/1", "10.0.0.2", "stable", "No record waits", "healthy"} {
		require.NotContains(t, r.Text(), stale)
	}
}

func TestClusterPageShowsPartitionsIfGroupOffsetsAreUnreadable(t *testing.T) {
	for want, assignment := range map[string]cached.Result[inspect.Assignment]{"Holds – Not known": {}, "denied": {At: time.Now(), Err: errors.New("denied")}} {
		p := twoMembers()
		p.Assignment = assignment
		r := p.get(t, "")
		requireText(t, r, want, "orders-delay/1 pod-1 running 77 – exact 5")
		require.NotRegexp(t, "stable|No record waits", r.Text())
	}
}

func TestPartitionListIsPagedAndFiltered(t *testing.T) {
	p := twoMembers()
	for i := range 998 {
		p.Assignment.Value.Partitions = append(p.Assignment.Value.Partitions,
			inspect.Partition{Topic: fmt.Sprintf("t%02d-delay", i/20), Number: int32(i % 20), Owner: other, Hold: &offset.Hold{}})
	}
	for query, rows := range map[string]int{"": 50, "?page=99": 50, "?topic=T07": 20, "?show=local": 1, "?member=pod-0": 1, "?member=" + me: 1, "?topic=%3Cb%3E": 0} {
		r := p.get(t, query)
		require.Equal(t, rows, strings.Count(r.HTML, `data-label="Owner"`), query)
		require.Less(t, len(r.HTML), 100<<10)
		require.NotContains(t, r.HTML, "<b>")
	}
	r := p.get(t, "?page=2&topic=delay")
	requireText(t, r, "51 to 100 of 1,000", "40 more topics have held records")
	require.Contains(t, r.HTML, "cluster?page=3&amp;topic=delay#partitions")
	for _, bad := range []string{"?show=x", "?page=-1"} {
		require.Equal(t, http.StatusBadRequest, webtest.Reader(t, p.routes()).Get("cluster"+bad).Status)
	}
}

func TestClusterPageCollapsesManyWarningsOfOneCheck(t *testing.T) {
	p := twoMembers()
	findings := []preflight.Finding{{ID: preflight.IDAccess, Severity: preflight.Fail, Subject: "orders", Found: "no WRITE", Do: "grant it"}}
	for i := range 100 {
		findings = append(findings, preflight.Finding{ID: preflight.IDReplication, Severity: preflight.Warn, Subject: fmt.Sprint("t", i), Found: "one replica"})
	}
	p.Local.Check.Findings = append(findings, p.Local.Check.Findings...)
	r := p.get(t, "")
	requireText(t, r, "1 failed, 100 warnings, 0 unknown, 1 passed", "fail orders access no WRITE Fix: grant it warn t0 replication one replica 99 more from this check")
	require.Equal(t, 1+maxOthers, strings.Count(r.HTML, "one replica"))
}

func TestOperatorCanRerunPreflightChecksFromClusterPage(t *testing.T) {
	p := twoMembers()
	require.Nil(t, p.get(t, "").Form("cluster"), "without a login")
	operator := webtest.Operator(t, p.routes())
	page := operator.Get("cluster")
	require.Zero(t, p.checks)
	operator.Submit(page, "cluster", nil)
	require.Equal(t, 1, p.checks)

	p.Local.Check, p.Local.Development = monitor.Check{}, true
	requireText(t, p.get(t, ""), "Checking the cluster", "not meant for production")
	require.Equal(t, 2, p.checks)
}

func TestClusterPageWorksInDLQOnlyProcess(t *testing.T) {
	p := twoMembers()
	p.Local, p.DLQOnly, p.Assignment.Value.Members[0].Differs = nil, true, []string{"sources"}
	r := p.get(t, "")
	requireText(t, r, "runs only the DLQ service", "orders-delay/0 pod-0 running 12 501")
	require.NotContains(t, r.Text(), "different")
	require.Zero(t, p.checks)
}

func TestClusterPageShowsDeliveryModeAndCarry(t *testing.T) {
	p, c := twoMembers(), config.Default()
	requireText(t, p.get(t, ""), "at-least-once", "only if they would outlast")
	for i := range c.Sources {
		c.Sources[i].Carry = "false"
	}
	requireText(t, webtest.Reader(t, Routes(p, p.Group, c)).Get("cluster"), "must cover its longest delay")
	c.Delivery, c.Sources[0].Carry = "exactly-once", "true"
	requireText(t, webtest.Reader(t, Routes(p, p.Group, c)).Get("cluster"), "sees no record twice", c.Sources[0].Topics[0], "copied after half")
}

func TestClusterPageDoesNotFoldNotes(t *testing.T) {
	p := twoMembers()
	p.Local.Check.Findings = append(p.Local.Check.Findings, preflight.Finding{ID: preflight.IDStart, Severity: preflight.Pass, Note: true, Subject: "orders-delay", Found: "read this"})
	require.Regexp(t, `note orders-delay \S+ read this.*2 checks passed`, p.get(t, "").Text())
}
