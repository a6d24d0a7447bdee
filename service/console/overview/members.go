package overview

import (
	"slices"

	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/console/scope"
	"delay-scheduler/service/verdict"
)

// maxMembers is how many members the overview lists before it folds the rest away.
const maxMembers = 8

// worstFirst is the order of severities by which the overview sorts the group's members.
var worstFirst = []verdict.Severity{verdict.Bad, verdict.Unknown, verdict.Warn}

type memberRows struct{ First, Rest []memberRow }

type memberRow struct {
	scope.Member
	Figures       bool // the row shows figures, because the member is a scheduler with a current status report
	P99           string
	Late, Overdue bool
}

func newMemberRows(members []scope.Member) memberRows {
	rows := make([]memberRow, len(members))
	for i, m := range members {
		rows[i] = memberRow{Member: m}
		if m.State == status.Reporting && !m.Report.DLQOnly {
			recent := m.Report.Recent
			rows[i] = memberRow{Member: m, Figures: true, P99: bound(recent.P99), Late: verdict.IsLate(recent), Overdue: verdict.IsOverdue(m.Totals)}
		}
	}
	rank := func(r memberRow) int {
		if i := slices.Index(worstFirst, r.Severity); i >= 0 {
			return i
		}
		return len(worstFirst)
	}
	slices.SortStableFunc(rows, func(a, b memberRow) int { return rank(a) - rank(b) })
	n := min(len(rows), maxMembers)
	return memberRows{First: rows[:n], Rest: rows[n:]}
}
