package monitor

import (
	"context"
	"slices"
	"sync"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/ownership"
	"delay-scheduler/service/cluster/preflight"
)

const (
	// mismatchGrace is how long members' configurations may differ, as in a rollout, before the process
	// reports itself degraded. If kafka.metadata_refresh is shorter, that is used instead.
	mismatchGrace = 30 * time.Second
	// searchPausePerGroup sets the pause between searches for other scheduler groups: it is multiplied by the
	// number of groups searched. A member thus queries about 20 groups a second, however many the cluster has.
	searchPausePerGroup = 50 * time.Millisecond
)

// groupMonitor reports members that announce no features, members with a different configuration, and other scheduler
// groups that read the same partitions. It polls, because a static member restarts without a rebalance.
type groupMonitor struct {
	config     *config.Config
	partitions func() []scheduler.PartitionStatus
	grace      time.Duration

	// mismatchSince needs no lock: only the goroutine that runs groupMonitor.watch uses it.
	mismatchSince time.Time // when the members' configurations began to differ; zero if they agree

	mu                    sync.Mutex // guards what follows
	mismatch, old, others []kafkaio.Trouble
}

func newGroupMonitor(c *config.Config, partitions func() []scheduler.PartitionStatus) *groupMonitor {
	return &groupMonitor{
		config: c, partitions: partitions,
		grace: min(mismatchGrace, max(c.Kafka.MetadataRefresh, time.Second)),
	}
}

// watch sends DescribeGroups requests until ctx ends. It passes each response to members, and checks the response for schedulers
// that announce no features or a different configuration.
func (m *groupMonitor) watch(ctx context.Context, admin *kafkaadmin.Admin, members *Members) {
	members.run(ctx, m.grace/3, func(ctx context.Context) preflight.Group {
		limited, cancel := wait.WithTimeout(ctx, checkTimeout)
		defer cancel()
		group := inspect.Group(limited, admin, m.config.Group.ID)
		m.observeMembers(group)
		return group
	})
}

func (m *groupMonitor) search(ctx context.Context, admin *kafkaadmin.Admin) {
	var nextSearch time.Time
	confirming := false
	for wait.Sleep(ctx, m.grace/3) {
		limited, cancel := wait.WithTimeout(ctx, checkTimeout)
		if !time.Now().Before(nextSearch) {
			search := inspect.SearchGroups(limited, admin, m.config.Group.ID, sampleRead(m.partitions()))
			pause := time.Duration(search.Searched) * searchPausePerGroup
			unsure := slices.ContainsFunc(search.Found, func(g preflight.OtherGroup) bool { return g.MayGiveWay })
			if unsure && !confirming {
				pause = max(pause, ownership.SettlesIn)
			} else {
				m.observeOthers(search)
			}
			confirming = unsure
			nextSearch = time.Now().Add(pause)
		}
		cancel()
	}
}

// sampleRead returns one partition of each topic that this member reads. That is enough to find another scheduler group, because
// such a group commits all partitions.
func sampleRead(partitions []scheduler.PartitionStatus) map[string][]int32 {
	sample := map[string][]int32{}
	for _, st := range partitions {
		mayYetBeLeft := st.Rebuilding && st.RebuildRecords == 0
		if !st.LeftAlone() && !mayYetBeLeft {
			sample[st.Topic] = []int32{st.Partition}
		}
	}
	return sample
}

// observeMembers checks the versions and configurations of the consumer group's members. During a rebalance they
// cannot be read, and the last result is kept, so that frequent rebalances do not hide a mismatch.
func (m *groupMonitor) observeMembers(group preflight.Group) {
	if group.Err != "" {
		return
	}
	var mismatch, old []kafkaio.Trouble
	for _, f := range preflight.JudgeGroups(preflight.Facts{Settings: inspect.Settings(m.config), Group: group}) {
		switch {
		case f.ID == preflight.IDOldMembers:
			old = append(old, kafkaio.Trouble{Reason: reasonOldMember, Subject: f.Subject, Detail: f.Found + ": " + f.Do})
		case f.ID == preflight.IDRules && f.Severity == preflight.Unknown:
			return
		case f.Severity == preflight.Fail:
			mismatch = append(mismatch, kafkaio.Trouble{Reason: reasonRules, Subject: f.Subject, Detail: f.Found + ": " + f.Do})
		}
	}
	m.mu.Lock()
	m.old = old // Report these at once: unlike different settings, they are no part of a normal rollout.
	m.mu.Unlock()
	switch {
	case mismatch == nil:
		m.mismatchSince = time.Time{}
	case m.mismatchSince.IsZero():
		m.mismatchSince = time.Now()
		return
	case time.Since(m.mismatchSince) < m.grace:
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mismatch = mismatch
}

// observeOthers records the other scheduler groups that a search found. A group that it could not examine keeps its last result.
func (m *groupMonitor) observeOthers(search *preflight.GroupSearch) {
	var others []kafkaio.Trouble
	for _, f := range preflight.JudgeGroups(preflight.Facts{Settings: inspect.Settings(m.config), OtherGroups: search}) {
		if f.Severity == preflight.Fail {
			others = append(others, kafkaio.Trouble{Reason: scheduler.DegradedOtherGroup, Subject: f.Subject, Detail: f.Found + ": " + f.Do})
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, known := range m.others {
		if !examined(search, known.Subject) {
			others = append(others, known)
		}
	}
	m.others = others
}

// examined reports whether a search shows if a group reads our sources, as far as the ACLs ever let it.
func examined(search *preflight.GroupSearch, group string) bool {
	for _, g := range search.Found {
		if g.ID == group {
			return g.Err == ""
		}
	}
	return search.Err == "" || search.Forbidden
}

func (m *groupMonitor) troubles() []kafkaio.Trouble {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Concat(m.mismatch, m.old, m.others)
}
