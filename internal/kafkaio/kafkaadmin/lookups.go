package kafkaadmin

import (
	"strings"

	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/offset/evidence"
)

// OtherGroupsLookup returns the search for scheduler groups other than own, for scheduler.Options.Lookups.
func (a *Admin) OtherGroupsLookup(own string, log *zap.Logger) evidence.Lookup {
	return group.OtherGroups(a.handle, own, log)
}

// RetentionLookup returns the lookup of the brokers' offsets.retention.minutes, for scheduler.Options.Lookups.
func (a *Admin) RetentionLookup(log *zap.Logger) evidence.Lookup {
	return group.Retention(a.handle, log)
}

// NewCommitSearch is like SearchCommits, but returns a search that can be continued after a failure. It sends no request yet.
func (a *Admin) NewCommitSearch(own string, partitions map[string][]int32, prefix string) *group.CommitSearch {
	wanted := func(metadata string) bool { return strings.HasPrefix(metadata, prefix) }
	return group.NewCommitSearch(a.handle, own, partitions, wanted)
}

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
