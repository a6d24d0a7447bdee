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
