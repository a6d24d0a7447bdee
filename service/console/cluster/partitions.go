package cluster

import (
	"cmp"
	"slices"
	"strconv"

	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/console/scope"
)

type partition struct {
	inspect.Partition
	Name     string         // topic/number
	Member   *status.Member // the owner; nil if it is not known
	Unowned  bool
	Report   *status.Partition // nil if no current report covers the partition
	Overdue  bool
	Troubles []status.Trouble
}

// partitions returns the page's partition rows: Kafka's view of the group, updated with the members' newer reports.
func partitions(a *inspect.Assignment, s *scope.Scope, stable bool) []partition {
	members := map[string]*status.Member{}
	for _, m := range s.Processes {
		members[m.ID] = m.Member
	}
	all := make([]partition, 0, len(a.Partitions))
	index := make(map[string]int, len(a.Partitions))
	row := func(topic string, number int32) *partition {
		name := topic + "/" + strconv.Itoa(int(number))
		if _, listed := index[name]; !listed {
			index[name] = len(all)
			all = append(all, partition{Partition: inspect.Partition{Topic: topic, Number: number, Committed: -1, End: -1}, Name: name})
		}
		return &all[index[name]]
	}
	for _, known := range a.Partitions {
		p := row(known.Topic, known.Number)
		p.Partition = known
		p.Unowned = stable && known.Owner == ""
	}
	for i := range s.Whole.Partitions {
		r := &s.Whole.Partitions[i]
		if m := members[r.Owner]; !s.Kafka.Lost || m != nil && m.Self { // Without Kafka, only this process's own report is current.
			row(r.Topic, r.Partition).addReport(r)
		}
	}
	for _, u := range s.Whole.Uncovered {
		if !s.Kafka.Lost {
			p := row(u.Topic, u.Partition)
			p.Owner = cmp.Or(u.Owner, p.Owner)
			p.Unowned = p.Unowned && p.Owner == ""
		}
	}
	for _, t := range s.Whole.Troubles {
		if i, ok := index[t.Subject]; ok && t.Reason != scheduler.DegradedHeld { // The page lists held records separately.
			if s.Kafka.Lost {
				t.Detail = "" // The page shows the connection error once, not in every row.
			}
			all[i].Troubles = append(all[i].Troubles, t)
		}
	}
	for i := range all {
		all[i].Member = members[all[i].Owner]
	}
	slices.SortFunc(all, func(a, b partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
	})
	return all
}

func (p *partition) addReport(r *status.Partition) {
	p.Report = r
	p.Owner = r.Owner
	p.Unowned = false
	p.Hold = nil
	if r.Committed >= 0 {
		p.Committed = r.Committed
	}
	if p.End >= 0 {
		p.End = max(p.End, r.LogEnd)
	}
	if h := r.Held; h != nil {
		p.Hold = &offset.Hold{From: h.From, Below: h.Below, Due: h.Due}
	}
	p.Overdue = r.Overdue > 0 && r.OverdueFor > monitor.LateAfter
}

// NeedsAttention reports whether the partition has any problem: for example, it has no status report, has overdue records, or is
// still reloading its pending records.
func (p partition) NeedsAttention() bool {
	if r := p.Report; r == nil || r.Rebuilding || p.Phase() != "" || r.AtRisk+int64(r.Refused) > 0 {
		return true
	}
	return p.Overdue || p.Hold != nil || p.Problem != "" || len(p.Troubles) > 0
}

// phases maps the values of scheduler.PartitionStatus.Phase to the words that the page shows.
var phases = map[string]string{
	"draining":  "finishing sends",
	"held":      "waiting for a rebalance",
	"lingering": "sending during a rebalance",
	"quiet":     "not sending",
	"gone":      "topic deleted",
}

// Phase returns the words for the partition's phase. It is empty if the partition runs normally, or has no report.
func (p partition) Phase() string {
	switch {
	case p.Report == nil:
		return ""
	case p.Report.Phase == "left_alone":
		return "left to another group"
	case p.Report.Progress == "loading":
		return "reading the progress topic"
	case p.Report.Phase == "running":
		return ""
	}
	return cmp.Or(phases[p.Report.Phase], p.Report.Phase)
}
