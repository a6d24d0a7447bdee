package kafkaadmin

import (
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/offset/evidence"
)

// CommitsLookup returns NewCommitSearch as a lookup that sets Facts.Others.
func (a *Admin) CommitsLookup(own, prefix string) evidence.Lookup {
	return evidence.Lookup{
		Name:   "the search for other groups",
		Needed: func(evidence.Partition) bool { return true },
		Begin: func(partitions []evidence.Partition) evidence.Search {
			wanted := map[string][]int32{}
			for _, p := range partitions {
				wanted[p.Topic] = append(wanted[p.Topic], p.ID)
			}
			return commitSearch{a.NewCommitSearch(own, wanted, prefix)}
		},
	}
}

type commitSearch struct{ *group.CommitSearch }

// AddTo implements evidence.Search.
func (s commitSearch) AddTo(f *evidence.Facts, p evidence.Partition, _ error) {
	f.Others = s.Found.CommitsOf(p.Topic, p.ID)
}
