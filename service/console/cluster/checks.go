package cluster

import (
	"slices"

	"delay-scheduler/service/cluster/preflight"
)

// maxOthers is how many findings the page lists per preflight check, besides the first. Most checks give a finding per topic.
const maxOthers = 20

// checks holds the results of the preflight checks as the cluster page shows them, worst first.
type checks struct {
	Count        map[string]int // the number of findings of each severity
	Open, Passed []findingGroup
	Outdated     bool // the findings are from before Kafka stopped answering
}

type findingGroup struct {
	preflight.Finding // the first finding of one preflight check
	Others            []preflight.Finding
	OtherCount        int
}

func newChecks(all []preflight.Finding, kafkaLost bool) checks {
	c := checks{Count: map[string]int{}, Outdated: kafkaLost}
	for _, f := range all {
		c.Count[string(f.Severity)]++
		if f.ID == preflight.IDBrokers && f.Severity == preflight.Fail {
			c.Outdated = false
		}
		groups := &c.Open
		if f.Severity == preflight.Pass && !f.Note {
			groups = &c.Passed
		}
		i := slices.IndexFunc(*groups, func(g findingGroup) bool { return g.ID == f.ID && g.Severity == f.Severity })
		if i < 0 {
			*groups = append(*groups, findingGroup{Finding: f})
			continue
		}
		g := &(*groups)[i]
		g.OtherCount++
		if g.OtherCount <= maxOthers {
			g.Others = append(g.Others, f)
		}
	}
	return c
}
