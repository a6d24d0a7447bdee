package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/tenant"
	"delay-scheduler/service/cluster/missing"
	"delay-scheduler/service/cluster/setup"
)

const (
	maxServices = 16
	maxIgnored  = 20
)

// description is the last DescribeGroups response for the scheduler's consumer group, with the sizes of the source topics.
type description struct {
	kafkaadmin.GroupState
	asked   time.Time       // when the DescribeGroups request was sent; zero until one has succeeded
	sources map[string]int  // the number of partitions of each source topic
	missing []missing.Topic // see View.MissingSources
	err     string          // why the last request failed
}

// inputs is what a View is made from.
type inputs struct {
	group       string
	description description
	inbox       *inbox // nil while the status topic is not loaded or cannot be used
	local       string // why the status topic cannot be used; empty if it can
	self        *Report
	selfHistory *history
	selfErr     string // why this process's reports cannot be written

	stored        StoredPauses
	loadingPauses bool
	tenantMask    tenant.Mask
}

// merger builds one View.
type merger struct {
	inputs
	view    *View
	members map[string]*Member // by member id
	ignored map[rejection]int
}

type partitionKey struct {
	topic  string
	number int32
}

// merge combines the group's description and the members' reports into a View. It also drops old reports from the inbox.
func merge(in inputs) *View {
	d := &in.description
	v := &View{Group: in.group, Now: time.Now().UTC(), State: d.State, Unreachable: d.err, Stored: in.stored, history: in.selfHistory}
	v.tenantMask = in.tenantMask
	if age := time.Since(d.asked); d.err == "" && !d.asked.IsZero() && age >= SilentAfter {
		v.Unreachable = fmt.Sprintf("the coordinator of group %s has not answered for %v", in.group, age.Round(time.Second))
	}
	if v.Unreachable == "" {
		v.Local = in.local
		v.Loading = d.asked.IsZero() || in.inbox == nil && in.local == ""
		v.Loading = v.Loading || in.loadingPauses
	}
	if len(d.Members) == 0 {
		v.MissingSources = d.missing
	}
	m := merger{inputs: in, view: v, members: map[string]*Member{}, ignored: map[rejection]int{}}
	m.addMembers()
	if in.inbox != nil && !d.asked.IsZero() {
		m.addReports()
	}
	m.addSelf()
	m.addPartitions()
	m.list()
	v.ahead = wall.Offset()
	v.Now = v.Now.Add(v.ahead)
	v.Sum()
	return v
}

func (m *merger) addMembers() {
	for _, g := range m.description.Members {
		member := &Member{
			ID: g.ID, Name: clean(cmp.Or(g.InstanceID, shortID(g.ID)), maxName), InstanceID: g.InstanceID, Address: strings.TrimPrefix(g.Host, "/"),
			State: Silent, Why: "it has written no recent report: it has crashed, cannot reach Kafka, or may not write to the status topic",
		}
		switch {
		case g.Subscription != nil && !setup.WritesStatus(g.Subscription.Announced):
			member.State = Old
			member.Why = "it writes no reports: it is another program, or an unsupported release of the scheduler"
		case m.inbox == nil:
			member.Why = "its reports cannot be read without the status topic"
		}
		m.members[clean(g.ID, maxName)] = member
	}
}

// shortID cuts the UUID in a member id to eight digits.
func shortID(id string) string {
	const uuidTail = len("-0000-0000-0000-000000000000")
	if len(id) > uuidTail && id[len(id)-uuidTail] == '-' {
		return id[:len(id)-uuidTail]
	}
	return id
}

// addReports attaches each group member's latest report to the view. It also lists the processes that run only the DLQ service.
func (m *merger) addReports() {
	in := m.inbox
	v := m.view
	in.expire(m.members)
	now := in.clock.now()
	strangers := map[string]bool{}
	v.history = in.history
	if in.clock.live {
		v.Now = now
	}
	described := now.Add(-time.Since(m.description.asked))
	// Take the processes in the order of their first reports. If two claim the same member id, the newer process is then ignored.
	for _, r := range slices.SortedFunc(maps.Values(in.latest), func(a, b *received) int { return cmp.Compare(a.first, b.first) }) {
		member := m.members[r.Member]
		age := max(now.Sub(r.at), 0)
		switch {
		case m.self != nil && r.reporter() == m.self.reporter():
			r.verified = true
		case r.DLQOnly && r.Stopped:
		case r.DLQOnly && len(v.Services) >= maxServices:
			m.ignored[rejection{"", fmt.Sprintf("more than %d DLQ services report", maxServices)}]++
		case r.DLQOnly:
			ceased := age >= SilentAfter && v.Unreachable == ""
			v.Services = append(v.Services, Member{ID: r.Process, Name: r.Host, Down: ceased && r.offset == in.lastDLQ})
			m.attach(&v.Services[len(v.Services)-1], r, age)
		case member == nil:
			// The process that wrote this report is not in the group. List the report as ignored, unless there is a normal explanation:
			// the process was a member before, has stopped, or may have joined after the DescribeGroups request.
			if !r.verified && !r.Stopped && r.at.Before(described) {
				m.ignored[rejection{r.Member, "the coordinator does not list this member: it has left the group, or the report is forged"}]++
				if age < SilentAfter && in.clock.live {
					strangers[r.reporter()] = true
				}
			}
		case member.State == Reporting || member.State == Old || m.self != nil && r.Member == m.self.Member:
			m.ignored[rejection{r.Member, "another process has this member id"}]++
			strangers[r.reporter()] = true
		default:
			r.verified = true
			m.attach(member, r, age)
		}
	}
	if len(strangers) > 0 {
		in.history.forget(strangers)
	}
	for why, r := range in.rejected {
		m.ignored[why] += r.count
		if member := m.members[why.member]; member != nil && member.State == Silent && now.Sub(r.last) < SilentAfter {
			member.State = Unreadable
			member.Why = why.reason
		}
	}
}

func (m *merger) attach(member *Member, r *received, age time.Duration) {
	member.Report = r.Report
	member.Age = age
	switch {
	case r.Stopped:
		member.State = Stopped
		member.Why = "it has stopped; the group waits up to group.session_timeout for its restart"
	case age >= SilentAfter:
		member.State = Silent
		member.Why = fmt.Sprintf("its last report is %v old: it has crashed, hangs, or cannot reach Kafka", age.Round(time.Second))
	case !m.inbox.clock.live || r.untimed:
		// The broker's current time is not known yet, so even the newest report may be old. Show the view as loading until a new
		// record arrives, or until the report counts as too old.
		member.State = Silent
		member.Why = "the age of its report is not known yet"
		m.view.Loading = m.view.Unreachable == ""
	default:
		member.State = Reporting
		member.Why = ""
	}
}

func (m *merger) addSelf() {
	r := m.self
	if r == nil {
		return
	}
	self := Member{ID: cmp.Or(r.Member, r.Process), Name: cmp.Or(shortID(r.Member), r.Host)}
	if known := m.members[clean(r.Member, maxName)]; known != nil {
		self = *known
	}
	self.Self = true
	self.State = Reporting
	self.Why = m.selfErr
	self.Report = r
	if r.DLQOnly {
		m.view.Services = append(m.view.Services, self)
	} else {
		m.members[clean(self.ID, maxName)] = &self
	}
}

// addPartitions takes each partition's figures from exactly one member's report. In a stable group, that member is the owner
// according to DescribeGroups. During a rebalance no owners are known, so the report with the latest generation wins.
func (m *merger) addPartitions() {
	v := m.view
	d := &m.description
	owners := d.owners()
	stable := d.State == "Stable" && v.Unreachable == ""
	var reporting []*Member
	for _, member := range m.members {
		if member.State == Reporting {
			reporting = append(reporting, member)
		}
	}
	slices.SortFunc(reporting, func(a, b *Member) int {
		return cmp.Or(cmp.Compare(b.Report.Generation, a.Report.Generation), cmp.Compare(a.Age, b.Age), cmp.Compare(a.ID, b.ID))
	})
	covered := make(map[partitionKey]bool, len(owners))
	v.Partitions = make([]Partition, 0, len(owners))
	for _, member := range reporting {
		for _, p := range member.Report.Partitions {
			switch key := (partitionKey{p.Topic, p.Partition}); {
			case stable && owners[key] != member.ID:
				if !member.Self && member.Report.Generation == reporting[0].Report.Generation { // A report from before a rebalance may rightly list other partitions.
					m.ignored[rejection{member.ID, "the report lists partitions that are not assigned to this member"}] = 1
				}
			case !covered[key]:
				p.Owner = member.ID
				covered[key] = true
				v.Partitions = append(v.Partitions, p)
			}
		}
	}
	for key, owner := range owners {
		if !covered[key] {
			v.Uncovered = append(v.Uncovered, Uncovered{key.topic, key.number, owner})
		}
	}
	slices.SortFunc(v.Partitions, func(a, b Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	slices.SortFunc(v.Uncovered, func(a, b Uncovered) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}

// owners returns every source partition with its owner's member id, or with "".
func (d *description) owners() map[partitionKey]string {
	owners := map[partitionKey]string{}
	for topic, n := range d.sources {
		for number := range int32(n) {
			owners[partitionKey{topic, number}] = ""
		}
	}
	for _, g := range d.Members {
		if g.Subscription == nil {
			continue
		}
		for topic, numbers := range g.Subscription.Assigned {
			for _, number := range numbers {
				owners[partitionKey{topic, number}] = g.ID
			}
		}
	}
	return owners
}

// list puts the members and the ignored records into the view, in a fixed order and with unique names.
func (m *merger) list() {
	v := m.view
	for _, member := range m.members {
		v.Members = append(v.Members, *member)
	}
	taken := map[string]bool{"": true}
	for _, list := range [][]Member{v.Members, v.Services} {
		slices.SortFunc(list, func(a, b Member) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
		for i := range list {
			if taken[list[i].Name] {
				list[i].Name = strings.TrimPrefix(list[i].Name+"-"+clean(list[i].ID, maxName), "-")
			}
			taken[list[i].Name] = true
		}
	}
	for why, count := range m.ignored {
		v.Ignored = append(v.Ignored, Ignored{why.member, why.reason, count})
	}
	slices.SortFunc(v.Ignored, func(a, b Ignored) int {
		return cmp.Or(cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Member, b.Member))
	})
	if len(v.Ignored) > maxIgnored { // Too many to list one by one: drop the member ids and list each reason once.
		var reasons []Ignored
		for _, one := range v.Ignored {
			if len(reasons) == 0 || reasons[len(reasons)-1].Reason != one.Reason {
				reasons = append(reasons, Ignored{Reason: one.Reason})
			}
			reasons[len(reasons)-1].Count += one.Count
		}
		v.Ignored = reasons
	}
}
