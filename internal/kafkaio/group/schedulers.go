package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/lookup"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
)

const (
	// groupsPerFetch is how many groups share one OffsetFetch request (KIP-709).
	groupsPerFetch = 100
	// MaxNamedPartitions is the most partitions that the search for other scheduler groups lists in an OffsetFetch request.
	// With more, it is cheaper to ask for all of a group's commits, because a response has an entry for every listed partition,
	// committed or not.
	MaxNamedPartitions = 64
)

// SchedulerGroup is a consumer group with commits that a scheduler wrote.
type SchedulerGroup struct {
	ID string
	// Topics lists, by topic, the partitions from which the group may have delivered records.
	// A list is empty if the group has commits for the topic, but they show that nothing was delivered yet.
	Topics map[string][]int32
}

// SchedulerSearch is the result of a search for other scheduler groups.
type SchedulerSearch struct {
	Groups   []SchedulerGroup
	Searched int // the number of groups examined

	commits map[connection.TopicPartition][]evidence.OtherCommit
}

// CommitsOf returns the commits that the groups have for a partition.
func (s *SchedulerSearch) CommitsOf(topic string, partition int32) []evidence.OtherCommit {
	return s.commits[connection.TopicPartition{Topic: topic, Partition: partition}]
}

// FindSchedulers finds the scheduler groups, other than own, that have commits for any of the partitions.
// See kafkaadmin.Admin.SearchSchedulers.
func FindSchedulers(ctx context.Context, h *connection.Handle, own string, partitions map[string][]int32) (*SchedulerSearch, error) {
	return NewCommitSearch(h, own, partitions, writtenByScheduler).Once(ctx)
}

// CommitSearch searches all groups but one for commits of some partitions. Read its fields between the calls of Continue.
type CommitSearch struct {
	handle     *connection.Handle
	partitions map[string][]int32
	wanted     func(metadata string) bool

	mu    sync.Mutex // guards the fields below while the brokers are searched in parallel
	Found SchedulerSearch
	// Refusal says why some groups cannot be searched, however often that is tried.
	Refusal error
	done    map[string]bool // by group
}

// NewCommitSearch returns a search for the commits whose metadata wanted accepts. It calls wanted from several goroutines.
func NewCommitSearch(h *connection.Handle, own string, partitions map[string][]int32, wanted func(metadata string) bool) *CommitSearch {
	return &CommitSearch{
		handle: h, partitions: partitions, wanted: wanted, done: map[string]bool{own: true},
		Found: SchedulerSearch{commits: map[connection.TopicPartition][]evidence.OtherCommit{}},
	}
}

// Once makes one attempt. With an error, the result is partial.
func (s *CommitSearch) Once(ctx context.Context) (*SchedulerSearch, error) {
	err := s.Continue(ctx)
	return &s.Found, cmp.Or(err, s.Refusal)
}

// Continue examines the groups that no earlier call has. It returns an error if another call may find more.
func (s *CommitSearch) Continue(ctx context.Context) error {
	if len(s.partitions) == 0 {
		return nil
	}
	m, err := s.handle.Cluster(ctx)
	if err != nil {
		return fmt.Errorf("list groups: %w", err)
	}
	errs := make([]error, len(m.Brokers))
	var wg sync.WaitGroup
	for i, id := range slices.Sorted(maps.Keys(m.Brokers)) {
		wg.Go(func() { errs[i] = s.unlessRefused(s.searchBroker(ctx, m.Brokers[id])) })
	}
	wg.Wait()
	slices.SortFunc(s.Found.Groups, func(a, b SchedulerGroup) int { return cmp.Compare(a.ID, b.ID) })
	for _, commits := range s.Found.commits {
		slices.SortFunc(commits, func(a, b evidence.OtherCommit) int { return cmp.Compare(a.Group, b.Group) })
	}
	return cmp.Or(errs...)
}

// unlessRefused returns err, unless it is a refusal, which it stores instead.
func (s *CommitSearch) unlessRefused(err error) error {
	if !errors.Is(err, connection.ErrForbidden) && !errors.Is(err, sarama.ErrUnsupportedVersion) {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Refusal = cmp.Or(s.Refusal, err)
	return nil
}

// searchBroker searches the groups that one broker coordinates, and returns the first error.
func (s *CommitSearch) searchBroker(ctx context.Context, addr string) (first error) {
	types, err := s.handle.ListGroups(ctx, addr)
	if err != nil {
		return err
	}
	groups := s.remaining(types)
	for size := groupsPerFetch; len(groups) > 0; {
		batch := groups[:min(size, len(groups))]
		offsets, err := s.fetch(ctx, addr, batch)
		if len(batch) > 1 && errors.As(err, new(sarama.PacketEncodingError)) {
			size = 1 // Brokers before Kafka 3.0 take one group for each request.
			continue
		}
		if err != nil {
			return fmt.Errorf("read the offsets of other groups: %w", err)
		}
		for i := range offsets {
			first = cmp.Or(first, s.examine(ctx, addr, &offsets[i]))
		}
		groups = groups[len(batch):]
	}
	return first
}

// remaining returns the groups that are still to be examined, given their protocol types.
func (s *CommitSearch) remaining(types map[string]string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	kinds := []string{"consumer", ""} // A tool such as MirrorMaker leaves no protocol type.
	if wantsAny := s.wanted(""); wantsAny {
		kinds = append(kinds, "streams") // Such a group has commits, but never a scheduler's.
	}
	maps.DeleteFunc(types, func(id, kind string) bool {
		return s.done[id] || !slices.Contains(kinds, kind)
	})
	return slices.Sorted(maps.Keys(types))
}

func (s *CommitSearch) fetch(ctx context.Context, addr string, groups []string) ([]sarama.OffsetFetchResponseGroup, error) {
	named := s.partitions
	n := 0
	for _, partitions := range named {
		n += len(partitions)
	}
	if n > MaxNamedPartitions {
		named = nil
	}
	req := sarama.NewOffsetFetchRequest(s.handle.Config.Version, groups[0], named)
	req.Groups = nil
	for _, id := range groups {
		req.Groups = append(req.Groups, sarama.OffsetFetchRequestGroup{GroupId: id, Partitions: named})
	}
	var resp *sarama.OffsetFetchResponse
	err := s.handle.Do(ctx, addr, connection.RequestTimeout, connection.Call((*sarama.Broker).FetchOffset, req, &resp))
	if err != nil {
		return nil, err
	}
	if resp.Version < 8 {
		resp.Groups = []sarama.OffsetFetchResponseGroup{{GroupId: groups[0], Blocks: resp.Blocks, Err: resp.Err}}
	}
	if len(resp.Groups) != len(groups) {
		return nil, sarama.ErrIncompleteResponse
	}
	return resp.Groups, nil
}

func (s *CommitSearch) examine(ctx context.Context, addr string, g *sarama.OffsetFetchResponseGroup) error {
	topics, err := s.committedTopics(g)
	if s.unlessRefused(err) != nil {
		return err
	}
	stopped := false
	if len(topics) > 0 {
		stopped, err = s.isStopped(ctx, addr, g.GroupId)
	}
	if Unanswered(err) {
		return fmt.Errorf("describe group %q: %w", g.GroupId, err)
	}
	s.add(g, topics, stopped)
	lookup.Advanced(ctx)
	return nil
}

// committedTopics returns a group's SchedulerGroup.Topics.
func (s *CommitSearch) committedTopics(g *sarama.OffsetFetchResponseGroup) (map[string][]int32, error) {
	if err := connection.CodeError(g.Err); err != nil && !errors.Is(err, sarama.ErrGroupIDNotFound) {
		return nil, fmt.Errorf("read the offsets of group %q: %w", g.GroupId, connection.WrapForbidden(err))
	}
	topics := map[string][]int32{}
	for topic, blocks := range g.Blocks {
		var adopted []int32
		candidate := false
		for _, p := range s.partitions[topic] {
			switch b := blocks[p]; {
			case b == nil, b.Offset < 0:
			case b.Metadata == offset.Candidate:
				candidate = true
			case s.wanted(b.Metadata):
				adopted = append(adopted, p)
			}
		}
		if candidate || len(adopted) > 0 {
			topics[topic] = adopted
		}
	}
	return topics, nil
}

func (s *CommitSearch) isStopped(ctx context.Context, addr, group string) (bool, error) {
	req := &sarama.DescribeGroupsRequest{Version: 4, Groups: []string{group}}
	var resp *sarama.DescribeGroupsResponse
	err := s.handle.Optional(ctx, "DescribeGroups", func() error {
		return s.handle.Do(ctx, addr, connection.RequestTimeout, connection.Call((*sarama.Broker).DescribeGroups, req, &resp))
	})
	if err != nil || len(resp.Groups) != 1 {
		return false, err
	}
	err = connection.CodeError(resp.Groups[0].Err)
	return err == nil && len(resp.Groups[0].Members) == 0, err
}

func (s *CommitSearch) add(g *sarama.OffsetFetchResponseGroup, topics map[string][]int32, stopped bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.done[g.GroupId] = true
	s.Found.Searched++
	if len(topics) > 0 {
		s.Found.Groups = append(s.Found.Groups, SchedulerGroup{ID: g.GroupId, Topics: topics})
	}
	for topic, partitions := range topics {
		for _, p := range partitions {
			at := connection.TopicPartition{Topic: topic, Partition: p}
			b := g.Blocks[topic][p]
			commit := evidence.OtherCommit{Group: g.GroupId, Offset: b.Offset, Metadata: b.Metadata, Epoch: offset.EpochOf(b.LeaderEpoch), Stopped: stopped}
			s.Found.commits[at] = append(s.Found.commits[at], commit)
		}
	}
}

// writtenByScheduler reports whether a scheduler wrote this commit metadata. The Go retry consumer uses the same format, but
// leaves the Fingerprint (a hash of the scheduler's settings) zero. Metadata in an unknown, newer format counts as a
// scheduler's, because overlooking another scheduler would deliver records twice.
func writtenByScheduler(metadata string) bool {
	info, err := offset.Inspect(metadata)
	return err == nil && info.Fingerprint != 0 || errors.Is(err, offset.ErrVersion)
}
