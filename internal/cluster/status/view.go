package status

import (
	"context"
	"slices"
	"time"

	"delay-scheduler/forward"
	"delay-scheduler/internal/cluster/monitor"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/targets/state"
)

// Source hands out the current View.
type Source interface {
	// View never returns nil, and waits only briefly for Kafka. Callers share the result and must not change it.
	View(ctx context.Context) *View
}

// View is the state of the group, merged from the latest reports. Nothing may be called healthy unless Complete is true.
type View struct {
	Group string
	Now   time.Time // by the brokers' clock, if it is known
	State string    // the group's state as Kafka names it, such as Stable; empty if not known

	// Loading is true until the first read of the group and of the status topic has ended.
	Loading bool
	// Unreachable says why the coordinator's description of the group is missing or out of date.
	Unreachable string
	// Local is set if there is no usable status topic, so that at most the process's own report is known. It says why,
	// and how to get the rest. The view of a group with one member is still Complete.
	Local string
	// Selected is the Member.ID to which Select has narrowed the view.
	Selected string

	// Members has the schedulers, sorted by name: the coordinator's members, and this process.
	Members []Member
	// Services has the processes that run only the DLQ service. They own no partitions and do not affect Complete.
	// No coordinator vouches for them. One that is silent stays for a minute.
	Services []Member
	// Partitions has each partition that a current report covers, once. Uncovered has the other source partitions.
	// Both are sorted by topic and number.
	Partitions []Partition
	Uncovered  []Uncovered
	// Ignored says why recent records of the status topic do not count. It does not affect Complete.
	Ignored []Ignored

	// The remaining fields merge the members whose state is Reporting.

	Totals   Totals
	Recent   figures.Period    // about the last minute
	History  []Point           // up to an hour in steps of 10 seconds, oldest first
	Forecast *figures.Forecast // never nil; Incomplete also counts the partitions for which there is no forecast
	Targets  []Target          // sorted by name
	Pauses   state.Pauses
	Troubles []Trouble // those of Members and Services, sorted by reason, subject and member

	history *history
}

// Complete reports whether the view is current and covers every member and partition.
func (v *View) Complete() bool {
	for i := range v.Members {
		if v.Members[i].State != Reporting {
			return false
		}
	}
	return !v.Loading && v.Unreachable == "" && len(v.Members) > 0 && len(v.Uncovered) == 0
}

// Member returns the member or service with the given ID or Name, or nil.
func (v *View) Member(id string) *Member {
	var named *Member
	for _, list := range [][]Member{v.Members, v.Services} {
		for i := range list {
			if list[i].ID == id {
				return &list[i]
			} else if list[i].Name == id && named == nil {
				named = &list[i]
			}
		}
	}
	return named
}

// Select returns the view of one member, given its ID or Name, or nil if there is no such member.
func (v *View) Select(id string) *View {
	m := v.Member(id)
	if m == nil {
		return nil
	}
	one := *v
	one.Selected, one.Members, one.Services = m.ID, []Member{*m}, nil
	one.Partitions = slices.DeleteFunc(slices.Clone(v.Partitions), func(p Partition) bool { return p.Owner != m.ID })
	one.Uncovered = slices.DeleteFunc(slices.Clone(v.Uncovered), func(p Uncovered) bool { return p.Owner != m.ID })
	one.Sum()
	return &one
}

// MemberState says whether a member's report counts. Every state but Reporting means that its condition is unknown.
type MemberState string

// The states of a member.
const (
	Reporting  MemberState = "reporting"
	Silent     MemberState = "silent"     // it has no report younger than SilentAfter
	Old        MemberState = "old"        // its version writes no reports
	Unreadable MemberState = "unreadable" // its latest report has a newer format, or is invalid
	Stopped    MemberState = "stopped"    // it has stopped cleanly
)

// Member is one process.
type Member struct {
	ID         string // the member id, or Report.Process if it has none
	Name       string // short and unique in the view: the instance id or member id, or else the host name
	InstanceID string
	Address    string // the client's address, as the coordinator sees it
	Self       bool   // it is the process that made the view

	State MemberState
	Why   string        // explains a State other than Reporting; for Self, why its reports cannot be written
	Age   time.Duration // of Report
	// Report is the latest readable report, or nil. It is out of date unless State is Reporting. For partitions use
	// View.Partitions, because Report.Partitions may have some that another member has taken over.
	Report *Report

	Assigned int    // the number of its partitions, covered or not
	Totals   Totals // zero unless State is Reporting
}

// Uncovered is a source partition that no current report covers.
type Uncovered struct {
	Topic     string
	Partition int32
	Owner     string // the Member.ID of its owner; empty if there is none
}

// Ignored counts the records that were ignored for one reason.
type Ignored struct {
	Member string // the member id that the records claim, if any
	Reason string
	Count  int
}

// Totals sums partitions, and the memory of their owners.
type Totals struct {
	Partitions                int
	Pending, Overdue, Limited int
	OverdueFor                time.Duration // how late the oldest overdue record is
	Rebuilding                int           // the number of partitions that are rebuilding
	RebuildShare              float64       // the mean progress of the rebuilds, from 0 to 1
	RebuildLeft               time.Duration
	Holds                     int   // the number of partitions that have a hold
	Held                      int64 // their held records
	AtRisk                    int64
	Margin                    time.Duration // the smallest retention margin; valid if MarginKnown
	MarginKnown               bool
	Used, Budget              int64
}

// Point is one step of the history.
type Point struct {
	figures.Period
	Pending int
}

// Target is a topic that has a backlog, an error or a pause.
type Target struct {
	Name             string
	Pending, Waiting int // as in figures.Backlog
	Limited          int // the due records that wait for a pause or a rate limit
	Paused           bool

	Failing    *forward.LaneStatus // set if sends to the whole target fail on some member
	Partitions []string            // the target's partitions that fail while others work
	Outage     *monitor.Outage
	FailingOn  []string // the Member.Name of each member that reports one of these three

	LastError   string
	LastErrorAt time.Time
}

// Trouble is a reason for which a process is degraded.
type Trouble struct {
	Member                  string // Member.Name
	Reason, Subject, Detail string // as in scheduler.Trouble
}
