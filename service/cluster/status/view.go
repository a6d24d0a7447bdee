package status

import (
	"context"
	"slices"
	"time"

	"delay-scheduler/forward"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/tenant"
	"delay-scheduler/service/cluster/missing"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/state"
)

// Source provides the current View of the scheduler's consumer group.
type Source interface {
	// View never returns nil, and waits only briefly for Kafka. Callers share the result and must not change it.
	View(ctx context.Context) *View
}

// View is the state of the group, merged from the members' latest reports. Do not show the group as healthy unless Complete
// returns true.
type View struct {
	Group string
	Now   time.Time // by the brokers' clock, if it is known
	State string    // the group's state as Kafka names it, such as Stable; empty if not known

	// Loading is true until the first read of the group and of the status topic has ended.
	Loading bool
	// Unreachable says why the coordinator's description of the group is missing or out of date.
	Unreachable string
	// Local says why the status topic cannot be used and how to fix that, or is empty. If it is set, the view has no report but
	// this process's own. The view can still be Complete if this process is the group's only member.
	Local string
	// Selected is the ID of the only member in a view that the method Select returned. It is empty in a view of the whole group.
	Selected string

	// Members has the scheduler processes, sorted by name: those that DescribeGroups lists, and this process.
	Members []Member
	// Services has the processes that run only the DLQ service. They own no partitions and do not affect Complete. They are not
	// in the scheduler's consumer group, so their reports cannot be verified. A service that stops reporting stays listed for a
	// minute, or for an hour if it is Down.
	Services []Member
	// Partitions has the source partitions that appear in a current report, each once. Uncovered has the other source partitions,
	// whose state is unknown. Both are sorted by topic and number.
	Partitions []Partition
	Uncovered  []Uncovered
	// Ignored lists why recent records of the status topic were ignored. It does not affect Complete.
	Ignored []Ignored
	// Stored has the pauses that members should obey. Pauses has those that they do obey.
	Stored StoredPauses
	// MissingSources is set only while the group has no member to report them. It follows this process's configuration.
	MissingSources []missing.Topic

	// The remaining fields combine the data of the members that have a current report.

	Totals   Totals
	Recent   figures.Period    // about the last minute
	History  []Point           // up to an hour in steps of 10 seconds, oldest first
	Forecast *figures.Forecast // pending records by due time; never nil. Forecast.Incomplete counts uncounted partitions
	Targets  []Target          // sorted by name
	Pauses   state.Pauses
	Troubles []Trouble // why members and services are degraded, sorted by reason, subject and member

	tenantMask tenant.Mask
	history    *history
	ahead      time.Duration // the test clock's offset, which Now includes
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
	one.Selected = m.ID
	one.Members = []Member{*m}
	one.Services = nil
	one.Partitions = slices.DeleteFunc(slices.Clone(v.Partitions), func(p Partition) bool { return p.Owner != m.ID })
	one.Uncovered = slices.DeleteFunc(slices.Clone(v.Uncovered), func(p Uncovered) bool { return p.Owner != m.ID })
	one.Sum()
	return &one
}

// MemberState says whether a member has a current, readable report. In every state but Reporting, the member's health is unknown.
type MemberState string

// The states of a member.
const (
	Reporting  MemberState = "reporting"
	Silent     MemberState = "silent"     // it has no report younger than SilentAfter
	Old        MemberState = "old"        // its version writes no reports
	Unreadable MemberState = "unreadable" // its latest report has a newer format, or is invalid
	Stopped    MemberState = "stopped"    // it has stopped cleanly
)

// Member is one scheduler process, or one process that runs only the DLQ service.
type Member struct {
	ID         string // the member id, or Report.Process if it has none
	Name       string // short and unique in the view: the instance id or member id, or else the host name
	InstanceID string
	Address    string // the client's address, as the coordinator sees it
	Self       bool   // it is the process that made the view

	// Down marks a DLQ service that is Silent without a clean stop, while no other process has reported that it runs the service.
	Down  bool
	State MemberState
	Why   string        // explains a State other than Reporting; for Self, why its reports cannot be written
	Age   time.Duration // the age of Report
	// Report is the latest readable report, or nil. It is out of date unless State is Reporting. For partitions use
	// View.Partitions, because Report.Partitions may have some that another member has taken over.
	Report *Report

	Assigned int    // how many partitions the member owns, including those missing from its report
	Totals   Totals // zero unless State is Reporting
}

// Uncovered is a source partition whose state is unknown, because it is in no member's current report.
type Uncovered struct {
	Topic     string
	Partition int32
	Owner     string // the Member.ID of its owner; empty if there is none
}

// Ignored counts the records of the status topic that were ignored for one reason.
type Ignored struct {
	Member string // the member id that the records claim, if any
	Reason string
	Count  int
}

// Totals sums the figures of a set of source partitions, and the memory use of the members that own them.
type Totals struct {
	Partitions                int
	Pending, Overdue, Limited int
	OverdueFor                time.Duration // how late the oldest overdue record is
	Rebuilding                int           // the number of partitions that are still loading their pending records
	RebuildShare              float64       // the mean progress of the partitions that are still loading, from 0 to 1
	RebuildLeft               time.Duration
	Holds                     int   // the number of partitions with records that wait for "scheduler offsets accept"
	Held                      int64 // the number of records that wait for "scheduler offsets accept"
	AtRisk                    int64
	Margin                    time.Duration // the shortest time until Kafka may delete a pending record; valid if MarginKnown
	MarginKnown               bool
	Used, Budget              int64
}

// Point is one point of the history charts: the activity in 10 seconds, and the number of pending records.
type Point struct {
	figures.Period
	Pending int
}

// Target is a topic that has a backlog, an error or a pause.
type Target struct {
	Name             string
	Pending, Waiting int // all pending records, and those of them that are due but not in flight
	Limited          int // the due records that wait for a pause or a rate limit
	Paused           bool
	PauseIgnoredBy   []string // as View.Ignoring returns them

	Failing    *forward.LaneStatus // set if sends to the whole target fail on some member
	Partitions []string            // the target's partitions that fail while others work
	Outage     *monitor.Outage
	FailingOn  []string // the names of the members that report Failing, Partitions or Outage

	LastError   string
	LastErrorAt time.Time
}

// Trouble is a reason for which a process is degraded.
type Trouble struct {
	Member                  string // Member.Name
	Reason, Subject, Detail string // as in kafkaio.Trouble
}
