package app

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/kafka"
	"delay-scheduler/preflight"
	"delay-scheduler/scheduler"
)

const (
	// mismatchGrace is how long members may differ, as they do during a rollout, before the
	// process is degraded. A shorter kafka.metadata_refresh replaces it.
	mismatchGrace = 30 * time.Second
	// searchPausePerGroup spaces the searches for other scheduler groups, so that a member
	// asks about 20 groups a second on average however many the cluster has.
	searchPausePerGroup = 50 * time.Millisecond
)

// groupWatch reports members with different rules and other scheduler groups on the
// claimed partitions. It polls, because a static member restarts without a rebalance.
type groupWatch struct {
	config     *config.Config
	partitions func() []scheduler.PartitionStatus
	log        *zap.Logger
	grace      time.Duration

	// Owned by run.
	mismatchSince time.Time // zero: the members agree
	oldMembers    string    // the finding that was last logged

	mu               sync.Mutex // guards what follows
	mismatch, others []Trouble
}

func newGroupWatch(c *config.Config, partitions func() []scheduler.PartitionStatus, log *zap.Logger) *groupWatch {
	return &groupWatch{config: c, partitions: partitions, log: log.Named("group"), grace: min(mismatchGrace, max(c.Kafka.MetadataRefresh, time.Second))}
}

func (w *groupWatch) run(ctx context.Context) {
	admin, err := kafka.NewAdmin(clusterOptions(w.config))
	if err != nil {
		return // newParts has reported it
	}
	defer admin.Close()
	var nextSearch time.Time
	for sleep(ctx, w.grace/3); ctx.Err() == nil; sleep(ctx, w.grace/3) {
		limited, cancel := context.WithTimeout(ctx, judgeWithin)
		w.observeMembers(groupFacts(limited, admin, w.config.Group.ID))
		if !time.Now().Before(nextSearch) {
			// A running scheduler commits all its partitions, so one of each topic finds it.
			sample := map[string][]int32{}
			for _, st := range w.partitions() {
				sample[st.Topic] = []int32{st.Partition}
			}
			search := searchGroups(limited, admin, w.config.Group.ID, sample)
			w.observeOthers(search)
			nextSearch = time.Now().Add(time.Duration(search.Searched) * searchPausePerGroup)
		}
		cancel()
	}
}

// observeMembers keeps its last verdict while the rules cannot be read, so that frequent
// rebalances do not hide a mismatch.
func (w *groupWatch) observeMembers(group preflight.Group) {
	if group.Err != "" {
		return
	}
	var mismatch []Trouble
	for _, f := range preflight.JudgeGroups(preflight.Facts{Settings: settingsOf(w.config), Group: group}) {
		switch {
		case f.ID == preflight.IDOldMembers && f.Found != w.oldMembers:
			w.oldMembers = f.Found
			w.log.Info(f.Found)
		case f.ID == preflight.IDRules && f.Severity == preflight.Unknown:
			return
		case f.Severity == preflight.Fail:
			mismatch = append(mismatch, Trouble{Reason: troubleRules, Subject: f.Subject, Detail: f.Found + ": " + f.Do})
		}
	}
	switch {
	case mismatch == nil:
		w.mismatchSince = time.Time{}
	case w.mismatchSince.IsZero():
		w.mismatchSince = time.Now()
		return
	case time.Since(w.mismatchSince) < w.grace:
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mismatch = mismatch
}

// observeOthers keeps its last verdict when a search fails and finds nothing.
func (w *groupWatch) observeOthers(search *preflight.GroupSearch) {
	var others []Trouble
	for _, f := range preflight.JudgeGroups(preflight.Facts{Settings: settingsOf(w.config), OtherGroups: search}) {
		if f.Severity == preflight.Fail {
			others = append(others, Trouble{Reason: troubleOtherGroup, Subject: f.Subject, Detail: f.Found + ": " + f.Do})
		}
	}
	failed := search.Err != "" && !search.Forbidden || slices.ContainsFunc(search.Found, func(g preflight.OtherGroup) bool { return g.Err != "" })
	if failed && others == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.others = others
}

func (w *groupWatch) troubles() []Trouble {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Concat(w.mismatch, w.others)
}
