package verdict

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/internal/figures"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/targets"
)

// Document is the JSON of GET /v1/group and "scheduler status". service/deadletter/api/openapi.yaml describes its fields.
type Document struct {
	Group    string    `json:"group"`
	Member   string    `json:"member,omitempty"`
	Time     time.Time `json:"time"`
	Verdict  string    `json:"verdict"`
	Complete bool      `json:"complete"`
	Title    string    `json:"title"`
	Text     string    `json:"text"`
	Cause    string    `json:"cause,omitempty"`

	Problems []ProblemDocument `json:"problems"`

	// These figures are nil if no scheduler reports, because zeros would look like an idle group.
	Totals     *Totals   `json:"totals,omitempty"`
	LastMinute *Activity `json:"last_minute,omitempty"`
	Due        *Due      `json:"due,omitempty"`

	OpenDeadLetters *int64 `json:"open_dead_letters,omitempty"`

	Targets   []Target         `json:"targets"`
	Members   []MemberDocument `json:"members"`
	Uncovered []string         `json:"uncovered_partitions,omitempty"`

	TenantBacklogs []status.TenantBacklog `json:"tenant_backlogs,omitempty"`
}

// ProblemDocument is a Problem in a Document.
type ProblemDocument struct {
	Severity string   `json:"severity"`
	Title    string   `json:"title"`
	Reason   string   `json:"reason,omitempty"`
	Remedy   string   `json:"remedy"`
	Members  []string `json:"members,omitempty"`
	Parts    []Part   `json:"parts,omitempty"`
	More     int      `json:"more,omitempty"`
}

// Totals sums the figures of the partitions that appear in the members' current reports.
type Totals struct {
	Partitions    int     `json:"partitions"`
	Pending       int     `json:"pending"`
	Overdue       int     `json:"overdue"`
	OldestOverdue float64 `json:"oldest_overdue_seconds"`
	Limited       int     `json:"limited"`
	Held          int64   `json:"held"`
	Rebuilding    int     `json:"rebuilding_partitions"`
}

// Activity says how many records were forwarded and dead-lettered in a period, and how late they were forwarded.
type Activity struct {
	Forwarded             int64     `json:"forwarded"`
	ForwardedPerSecond    float64   `json:"forwarded_per_second"`
	DeadLettered          int64     `json:"dead_lettered"`
	DeadLetteredPerSecond float64   `json:"dead_lettered_per_second"`
	P50                   *Lateness `json:"lateness_p50,omitempty"`
	P99                   *Lateness `json:"lateness_p99,omitempty"`
}

// Lateness is a percentile of how late records were forwarded. It is the JSON form of figures.Lateness.
type Lateness struct {
	Seconds float64 `json:"seconds"`
	Above   bool    `json:"above,omitempty"`
}

// Due counts pending records by due time.
type Due struct {
	Now    int   `json:"now"`
	Minute Range `json:"minute"`
	Hour   Range `json:"hour"`
	Day    Range `json:"day"`
	Month  Range `json:"month"`
	// Incomplete is the number of partitions with records that are not counted.
	Incomplete int `json:"incomplete_partitions"`
}

// Range is a histogram of pending records by due time. It is the JSON form of figures.Range.
type Range struct {
	Start     time.Time `json:"start"`
	Step      float64   `json:"step_seconds"`
	Counts    []int     `json:"counts"`
	Total     int       `json:"total"`
	Later     int       `json:"later"`
	Estimated bool      `json:"estimated,omitempty"`
}

// Target is a topic that has a backlog, an error or a pause.
type Target struct {
	Name   string `json:"name"`
	Paused bool   `json:"paused"`
	targets.Status
	// Missing is for the table of "scheduler status". In JSON, a problem says it.
	Missing bool `json:"-"`
}

// MemberDocument is a scheduler or a DLQ service in a Document.
type MemberDocument struct {
	Name      string   `json:"name"`
	ID        string   `json:"id"`
	Role      string   `json:"role"`
	State     string   `json:"state"`
	Why       string   `json:"why,omitempty"`
	Verdict   string   `json:"verdict"`
	Summary   string   `json:"summary"`
	Assigned  int      `json:"assigned_partitions"`
	Version   string   `json:"version,omitempty"`
	ReportAge *float64 `json:"report_age_seconds,omitempty"`
	Truncated []string `json:"truncated,omitempty"`

	// These fields are set only if the member has a current report.
	Degraded   []string  `json:"degraded,omitempty"`
	Totals     *Totals   `json:"totals,omitempty"`
	LastMinute *Activity `json:"last_minute,omitempty"`
}

// The values of MemberDocument.Role.
const (
	RoleScheduler = "scheduler"
	RoleDLQ       = "dlq"
)

// ErrNoMember is the error for a name that no member has.
var ErrNoMember = errors.New("unknown member")

// Describe evaluates the group's health and returns it as a Document. If member is not empty, the document covers only that
// member.
func Describe(v *status.View, member string, o Observer) (*Document, error) {
	if member != "" {
		switch one := v.Select(member); {
		case one != nil:
			v = one
		case v.Loading || v.Unreachable != "": // The group's members are not known yet, so the name may be valid.
			return Absent(v, member), nil
		default:
			return nil, noMember(v, member)
		}
	}
	j := Judge(v, o)
	d := newDocument(v, member, j.Headline)
	d.Complete = isComplete(v) && !o.Kafka.Lost
	for _, p := range slices.Concat(j.Problems, j.Consequences) {
		d.Problems = append(d.Problems, ProblemDocument{p.Severity.Name(), p.Title, p.Reason, string(p.Remedy), p.Members, p.Parts, p.More})
	}
	if slices.ContainsFunc(reporting(v), func(m *status.Member) bool { return !isService(m) }) {
		d.Totals = newTotals(v.Totals)
		d.LastMinute = newActivity(v.Recent)
		d.Due = newDue(v.Forecast)
	}
	if letters := OpenDeadLetters(v); letters != nil {
		d.OpenDeadLetters = &letters.Open
	}
	d.TenantBacklogs = v.TenantBacklogs(o.Trusted)
	absent := missingByName(v)
	for i := range v.Targets {
		t := &v.Targets[i]
		_, isMissing := absent[t.Name]
		d.Targets = append(d.Targets, Target{t.Name, t.Paused, targets.StatusOf(t, o.Trusted), isMissing})
	}
	for _, m := range processes(v) {
		d.Members = append(d.Members, newMember(v, m))
	}
	for _, u := range v.Uncovered {
		d.Uncovered = append(d.Uncovered, fmt.Sprintf("%s/%d", u.Topic, u.Partition))
	}
	return d, nil
}

// Absent returns the Document for a member that is not in v, because it has left or because the group could not be read yet.
func Absent(v *status.View, member string) *Document {
	h, is := unavailable(&status.View{Loading: v.Loading, Unreachable: v.Unreachable}, Observer{})
	if !is {
		h = Headline{Unknown, "This member has left the group", "If it has restarted, it may have a new name.", ""}
	}
	return newDocument(v, member, h)
}

func newDocument(v *status.View, member string, h Headline) *Document {
	return &Document{
		Group: v.Group, Member: member, Time: v.Now.UTC(), Verdict: h.Severity.verdict(), Title: h.Title, Text: string(h.Text), Cause: h.Cause,
		Problems: []ProblemDocument{}, Targets: []Target{}, Members: []MemberDocument{},
	}
}

// verdict returns the word for s in a Document's "verdict" field. Info counts as OK, because it marks no fault.
func (s Severity) verdict() string {
	if s == Info {
		return OK.Name()
	}
	return s.Name()
}

func noMember(v *status.View, member string) error {
	var names []string
	for _, m := range processes(v) {
		names = append(names, m.Name)
	}
	if names == nil {
		return fmt.Errorf("%w %.100q: the group %s has no members", ErrNoMember, member, v.Group)
	}
	return fmt.Errorf("%w %.100q: the group %s has %s", ErrNoMember, member, v.Group, strings.Join(names, ", "))
}

func newMember(v *status.View, m *status.Member) MemberDocument {
	severity, summary := Member(v, m)
	d := MemberDocument{
		Name: m.Name, ID: m.ID, Role: RoleScheduler, State: string(m.State), Why: m.Why, Verdict: severity.verdict(), Summary: summary, Assigned: m.Assigned,
	}
	if m.Report != nil {
		d.Version = m.Report.Version
		d.ReportAge = new(m.Age.Round(time.Millisecond).Seconds())
		d.Truncated = m.Report.Truncated
	}
	if isService(m) {
		d.Role = RoleDLQ
	} else if m.State == status.Reporting {
		d.Totals = newTotals(m.Totals)
		d.LastMinute = newActivity(m.Report.Recent)
	}
	for _, t := range v.Troubles {
		if t.Member == m.Name && !slices.Contains(d.Degraded, t.Reason) {
			d.Degraded = append(d.Degraded, t.Reason)
		}
	}
	return d
}

func newTotals(t status.Totals) *Totals {
	return &Totals{t.Partitions, t.Pending, t.Overdue, t.OverdueFor.Round(time.Millisecond).Seconds(), t.Limited, t.Held, t.Rebuilding}
}

func newActivity(p figures.Period) *Activity {
	a := &Activity{Forwarded: p.Forwarded, ForwardedPerSecond: p.ForwardedPerSecond(), DeadLettered: p.DeadLettered, DeadLetteredPerSecond: p.DeadLetteredPerSecond()}
	if p.Forwarded > 0 {
		a.P50 = &Lateness{p.P50.Bound.Seconds(), p.P50.Above}
		a.P99 = &Lateness{p.P99.Bound.Seconds(), p.P99.Above}
	}
	return a
}

func newDue(f *figures.Forecast) *Due {
	convert := func(r figures.Range) Range {
		return Range{r.Start, r.Step.Seconds(), r.Counts, r.Total(), r.Later, r.Estimated}
	}
	return &Due{f.Due, convert(f.Minute), convert(f.Hour), convert(f.Day), convert(f.Month), f.Incomplete}
}
