package pending

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/recordview"
)

const (
	defaultParallel = 8
	progressEvery   = 100 * time.Millisecond
	maxNotes        = 20
)

// OnRead is called on the caller's goroutine with the number of offsets read so far. The total grows if the
// log must be read again. An OnRead may be nil.
type OnRead func(read, total int64)

type readCount struct{ read, total atomic.Int64 }

// Basis says how up to date a result is. Results come from the group's commits, so records that were sent after
// the last commit look pending.
//
// Kafka does not report when a commit was made. While a member is running, the commit is at most about
// CommitIntervalMS old. Otherwise CompleteUpTo is the best estimate of the commit's time.
type Basis struct {
	Group            string    `json:"group"`
	At               time.Time `json:"at"` // when the commits were read
	Members          int       `json:"members"`
	CommitIntervalMS int64     `json:"commit_interval_ms"`
	// CompleteUpTo is the latest due time up to which any commit says that records were sent.
	CompleteUpTo time.Time `json:"complete_up_to,omitzero"`
	Notes        []string  `json:"notes,omitempty"`
}

// snapshot holds the commits and log bounds of the selected partitions, sorted by topic and partition.
type snapshot struct {
	viewer     recordview.Viewer
	partitions []*Partition
	basis      Basis
	unlisted   unlistedCheck
	started    []*finder // what finders returned last
}

func (s *Service) snapshot(ctx context.Context, f *Filter) (*snapshot, error) {
	if err := f.validate(); err != nil {
		return nil, err
	}
	if err := s.compileContent(f); err != nil {
		return nil, err
	}
	topics, all, err := s.sourceTopics(ctx, f)
	if err != nil {
		return nil, err
	}
	if f.ID != nil {
		topics = slices.DeleteFunc(topics, func(t kafkaadmin.TopicInfo) bool { return t.Name != f.ID.First.Topic })
		if len(topics) == 0 {
			return nil, invalidf("the delay-id names topic %s, which is not among the sources: check the id, the source filter and the configuration", f.ID.First.Topic)
		}
	}
	group := s.config.Group.ID
	now := wall.Now()
	snap := &snapshot{viewer: s.viewer(), basis: Basis{Group: group, At: now.Truncate(time.Millisecond), CommitIntervalMS: s.config.Commit.Interval.Milliseconds()}}
	snap.unlisted = s.checkUnlisted(topics, all)
	if len(topics) == 0 {
		snap.basis.Notes = []string{"no topic matches a configured source"}
		return snap, nil
	}
	committed, err := s.admin.LastCommitted(ctx, group, inspect.TopicNames(topics)...)
	if err != nil {
		return nil, err
	}
	if err := s.describeGroup(ctx, f, topics, &snap.basis); err != nil {
		return nil, err
	}
	logs, err := inspect.Bounds(ctx, s.admin, inspect.TopicNames(topics))
	if err != nil {
		return nil, err
	}
	for _, t := range topics {
		bounds := logs[t.Name]
		for _, n := range slices.Sorted(maps.Keys(bounds)) {
			if f.KeyPartitionOnly && n != delay.KeyHash(f.Key)%int32(len(bounds)) || f.ID != nil && n != f.ID.First.Partition {
				continue
			}
			commit, found := committed[t.Name][n]
			if !found {
				commit.Offset = -1
			}
			snap.partitions = append(snap.partitions, NewPartition(s.sources.Of(t.Name), t, n, bounds[n], commit, now))
			snap.basis.observe(commit)
		}
	}
	return snap, nil
}

// describeGroup counts the members, and notes the selected sources that they read and the ACLs hide from this principal.
func (s *Service) describeGroup(ctx context.Context, f *Filter, found []kafkaadmin.TopicInfo, b *Basis) error {
	group, err := s.admin.DescribeGroup(ctx, s.config.Group.ID)
	if err != nil {
		return err
	}
	b.Members = len(group.Members)
	read := slices.DeleteFunc(inspect.SubscribedSources(s.config, group), func(topic string) bool { return !matchesAny(f.selectedSources(), topic) })
	hidden, err := inspect.Hidden(ctx, s.admin, read, inspect.TopicNames(found))
	if len(hidden) > 0 {
		b.Notes = append(b.Notes, "some of the group's sources are left out: "+acl.Missing(acl.Read, acl.Topic, hidden...).Error())
	}
	return err
}

// selectedSources returns the names or patterns of the sources in which the filter can match. None means all.
func (f *Filter) selectedSources() []string {
	if f.ID != nil {
		return []string{f.ID.First.Topic}
	}
	return f.Sources
}

// sourceTopics returns the sources that f selects. If it had to list the cluster's topics for that, it also returns all of those.
func (s *Service) sourceTopics(ctx context.Context, f *Filter) (topics, all []kafkaadmin.TopicInfo, err error) {
	names := setup.SourceNames(s.config)
	listed, err := inspect.Topics(ctx, s.admin, names)
	if err != nil {
		return nil, nil, err
	}
	if names == nil {
		all = listed
	}
	for _, t := range listed {
		if _, isSource := s.config.SourceFor(t.Name); isSource {
			topics = append(topics, t)
		}
	}
	if !f.reportsHidden || len(topics) == 0 {
		if err := inspect.RequireSources(ctx, s.admin, s.config, f.selectedSources(), topics); err != nil {
			return nil, nil, err
		}
	}
	for _, glob := range f.Sources {
		if !slices.ContainsFunc(topics, func(t kafkaadmin.TopicInfo) bool { return delay.MatchGlob(glob, t.Name) }) {
			return nil, nil, invalidf("no source topic matches %q: it must exist and be listed under sources in the configuration", glob)
		}
	}
	topics = slices.DeleteFunc(topics, func(t kafkaadmin.TopicInfo) bool { return !matchesAny(f.Sources, t.Name) })
	slices.SortFunc(topics, func(a, b kafkaadmin.TopicInfo) int { return cmp.Compare(a.Name, b.Name) })
	return topics, all, nil
}

func (b *Basis) observe(commit connection.Committed) {
	info, _ := offset.Inspect(commit.Metadata) // Ignore the error: metadata of another program gives an empty info.
	observe := func(h *offset.Key) {
		if h != nil && h.Due > 0 && safejson.Time(h.Due).After(b.CompleteUpTo) {
			b.CompleteUpTo = safejson.Time(h.Due)
		}
	}
	if info.Progress != nil {
		observe(info.Progress.Horizon)
	}
	for _, s := range info.Segments {
		observe(s.Horizon)
	}
}

// describe returns how up to date the result is, with a note on each problem found in a partition. Call it
// after reading the partitions, because reading can find further problems.
func (snap *snapshot) describe() Basis {
	var notes []string
	affected := map[string][]*Partition{}
	add := func(p *Partition, note string) {
		affected[note] = append(affected[note], p)
		if len(affected[note]) == 1 {
			notes = append(notes, note)
		}
	}
	unreadable := map[[2]bool]string{} // Report only the first error of each kind, because the texts differ for every partition.
	for _, p := range snap.partitions {
		if p.note != "" && p.first() < p.end {
			add(p, p.note)
		}
		if p.refusesPending && p.hasOtherRefusals(p.set) {
			add(p, "the scheduler has other rules than this configuration, and may accept a record that is shown as invalid: use its configuration file")
		}
		if p.unreadable != nil {
			kind := [2]bool{errors.Is(p.unreadable, offset.ErrProgressGone), errors.Is(p.unreadable, connection.ErrForbidden)}
			unreadable[kind] = cmp.Or(unreadable[kind], "it is unknown which records were sent: "+p.unreadable.Error())
			add(p, unreadable[kind])
		}
		if p.bounds.Stable < p.bounds.End {
			add(p, "a transaction is open: records and cancels behind it are not included")
		}
	}
	b := snap.basis
	for _, note := range notes[:min(len(notes), maxNotes)] {
		where := affected[note][0].String()
		if n := len(affected[note]) - 1; n > 0 {
			where += fmt.Sprintf(" and %d more", n)
		}
		b.Notes = append(b.Notes, where+": "+note)
	}
	if note := snap.unreadKeysNote(); note != "" {
		b.Notes = append(b.Notes, note)
	}
	if note := snap.contentMiss(); note != "" {
		b.Notes = append(b.Notes, note)
	}
	if _, note := snap.unreadable(); note != "" {
		b.Notes = append(b.Notes, note)
	}
	return b
}

// unreadKeysNote says how many records a search by a decoded key may have missed. It returns "" if there are none.
func (snap *snapshot) unreadKeysNote() string {
	var count int64
	var example string
	for _, s := range snap.started {
		if s.unread.count > 0 {
			count += s.unread.count
			example = fmt.Sprintf("%s/%d: %v", s.p, s.unread.next-1, s.unread.why)
		}
	}
	if count == 0 {
		return ""
	}
	return fmt.Sprintf("the search may have missed matches, because it could not read %d of the keys, such as that of %s", count, example)
}

// length returns how many offsets must be read to scan every partition once.
func (snap *snapshot) length() (n int64) {
	for _, p := range snap.partitions {
		n += max(p.end-p.first(), 0)
	}
	return n
}

func (snap *snapshot) finders(f *Filter) []*finder {
	all := make([]*finder, len(snap.partitions))
	for i, p := range snap.partitions {
		all[i] = &finder{viewer: snap.viewer, p: p, filter: f, from: p.first()}
	}
	snap.started = all
	return all
}

// withLog calls use with a new fetcher, and closes it afterwards. Calls cannot share one, because a fetcher
// has only one stream for each partition.
func (s *Service) withLog(use func(Log) error) error {
	fetcher, err := setup.Fetcher(s.config)
	if err != nil {
		return err
	}
	defer fetcher.Close()
	return use(fetcher)
}

// runAll calls run for each scan, at most parallel at a time, and stops at the first error. Concurrent scans
// share the memory capacity in proportion to their lengths.
func runAll(ctx context.Context, log Log, finders []*finder, capacity, parallel int, onRead OnRead, run func(context.Context, *finder) error) error {
	var state readCount
	lengths := make([]int64, len(finders))
	for i, s := range finders {
		lengths[i] = max(s.p.end-s.from, 0)
		state.total.Add(lengths[i])
	}
	longest := 1.0
	for _, n := range slices.Sorted(slices.Values(lengths))[max(len(finders)-parallel, 0):] {
		longest += float64(n)
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallel)
	finished := make(chan error, 1)
	go func() {
		for i, s := range finders {
			s.log = log
			s.count = &state
			s.capacity = int(float64(capacity)*float64(lengths[i])/longest) + 1
			g.Go(func() error { return run(ctx, s) })
		}
		finished <- g.Wait()
	}()
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	for {
		select {
		case err := <-finished:
			return err
		case <-tick.C:
			if onRead != nil {
				onRead(state.read.Load(), state.total.Load())
			}
		}
	}
}
