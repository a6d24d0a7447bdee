package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/internal/evidence"
	"delay-scheduler/kafka/internal/connection"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

// otherGroupsTimeout bounds the search for other scheduler groups. All assigned partitions wait for that search.
const otherGroupsTimeout = 5 * time.Second

// addTraces adds to the claims what says, beside our commit, which records may have been delivered: other scheduler groups'
// commits, and our checkpoints. Package evidence decides what follows.
func (g *Group) addTraces(ctx context.Context, claims []scheduler.Claim) {
	if !g.opts.FindOtherGroups && g.opts.FindCheckpoints == nil {
		return
	}
	for i := range claims {
		claims[i].Traces = &evidence.Traces{}
	}
	var searching sync.WaitGroup
	if g.opts.FindCheckpoints != nil {
		searching.Go(func() { g.opts.FindCheckpoints(ctx, claims) })
	}
	if g.opts.FindOtherGroups {
		g.addOtherGroups(ctx, claims)
	}
	searching.Wait()
}

// needsSearch reports whether to search for other scheduler groups on a claim's partition. Another group may have continued
// while ours was stopped, so a topic is searched once even if it has commits. It is searched again only while such a group exists.
func (g *Group) needsSearch(c *scheduler.Claim) bool {
	kind := evidence.Classify(c.TopicID, c.Committed, c.Metadata)
	trusted := kind == evidence.Own || kind == evidence.Unstarted
	return !trusted || !g.unshared[c.Topic]
}

func (g *Group) addOtherGroups(ctx context.Context, claims []scheduler.Claim) {
	wanted := map[string][]int32{}
	var searched []*scheduler.Claim
	for i := range claims {
		if c := &claims[i]; g.needsSearch(c) {
			wanted[c.Topic] = append(wanted[c.Topic], c.Partition)
			searched = append(searched, c)
		}
	}
	others, err := g.otherGroups(ctx, wanted)
	if err != nil && ctx.Err() == nil {
		g.log.Warn("the search for other scheduler groups is incomplete: records that one of them delivered may be delivered again", zap.Error(err))
	}
	finished := searchEnded(err)
	for _, c := range searched {
		c.Traces.Others = others.CommitsOf(c.Topic, c.Partition)
		uncommitted := c.Committed < 0 || c.Metadata == offset.Candidate
		if uncommitted && len(c.Traces.Others) > 0 {
			c.OtherGroup = c.Traces.Others[0].Group
		}
		if !finished {
			c.Traces.OthersErr = err.Error()
		}
	}
	if g.unshared == nil {
		g.unshared = map[string]bool{}
	}
	for topic := range wanted {
		shared := slices.ContainsFunc(others.Groups, func(o SchedulerGroup) bool { return len(o.Topics[topic]) > 0 })
		g.unshared[topic] = finished && !shared
	}
}

// searchEnded reports whether another search would find no more than the one that ended with err.
func searchEnded(err error) bool {
	return err == nil || errors.Is(err, connection.ErrForbidden) || errors.Is(err, sarama.ErrUnsupportedVersion)
}

// otherGroups searches for other scheduler groups with commits for the partitions, and returns all that it found, even on an error.
func (g *Group) otherGroups(ctx context.Context, partitions map[string][]int32) (*SchedulerSearch, error) {
	ctx, cancel := context.WithTimeout(ctx, otherGroupsTimeout)
	defer cancel()
	all := &SchedulerSearch{}
	err := connection.Retry(ctx, func() error {
		found, err := FindSchedulers(ctx, g.client.handle, g.opts.ID, partitions)
		all.add(found)
		return err
	})
	return all, err
}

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

func (s *SchedulerSearch) addCommits(at connection.TopicPartition, commits ...evidence.OtherCommit) {
	if s.commits == nil {
		s.commits = map[connection.TopicPartition][]evidence.OtherCommit{}
	}
	s.commits[at] = append(s.commits[at], commits...)
}

func (s *SchedulerSearch) add(other *SchedulerSearch) {
	s.Groups = append(s.Groups, other.Groups...)
	s.Searched += other.Searched
	for at, commits := range other.commits {
		s.addCommits(at, commits...)
	}
}

// FindSchedulers finds the scheduler groups, other than own, that have commits for any of the partitions.
// See kafka.Admin.SchedulerGroups.
func FindSchedulers(ctx context.Context, h *connection.Handle, own string, partitions map[string][]int32) (*SchedulerSearch, error) {
	return FindCommits(ctx, h, own, partitions, writtenByScheduler)
}

// FindCommits is like FindSchedulers, for the commits whose metadata wanted accepts. It calls wanted from several goroutines.
func FindCommits(
	ctx context.Context, h *connection.Handle, own string, partitions map[string][]int32, wanted func(metadata string) bool,
) (*SchedulerSearch, error) {
	all := &SchedulerSearch{}
	if len(partitions) == 0 {
		return all, nil
	}
	m, err := h.Cluster(ctx)
	if err != nil {
		return all, fmt.Errorf("list groups: %w", err)
	}
	var searches []*groupSearch
	var wg sync.WaitGroup
	for _, id := range slices.Sorted(maps.Keys(m.Brokers)) {
		s := &groupSearch{handle: h, addr: m.Brokers[id], own: own, partitions: partitions, wanted: wanted}
		searches = append(searches, s)
		wg.Go(func() { s.run(ctx) })
	}
	wg.Wait()
	for _, s := range searches {
		all.add(&s.found)
		err = cmp.Or(err, s.err)
	}
	slices.SortFunc(all.Groups, func(a, b SchedulerGroup) int { return cmp.Compare(a.ID, b.ID) })
	return all, err
}

// groupSearch searches the groups that one broker coordinates.
type groupSearch struct {
	handle     *connection.Handle
	addr       string
	own        string
	partitions map[string][]int32
	wanted     func(metadata string) bool

	found SchedulerSearch
	err   error // the first error
}

func (s *groupSearch) run(ctx context.Context) {
	types, err := s.handle.ListGroups(ctx, s.addr)
	if err != nil {
		s.err = err
		return
	}
	// Keep consumer groups, and also groups without a protocol type, whose commits were written by a tool such as MirrorMaker.
	maps.DeleteFunc(types, func(id, kind string) bool { return id == s.own || kind != "consumer" && kind != "" })
	groups := slices.Sorted(maps.Keys(types))
	s.found.Searched = len(groups)
	for size := groupsPerFetch; len(groups) > 0; {
		batch := groups[:min(size, len(groups))]
		var unsupported sarama.PacketEncodingError
		switch err := s.fetch(ctx, batch); {
		case err == nil:
			groups = groups[len(batch):]
		case len(batch) > 1 && errors.As(err, &unsupported):
			size = 1 // Brokers before Kafka 3.0 take one group for each request.
		default:
			s.err = fmt.Errorf("read the offsets of other groups: %w", err)
			return
		}
	}
}

func (s *groupSearch) fetch(ctx context.Context, groups []string) error {
	named, n := s.partitions, 0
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
	err := s.handle.Do(ctx, s.addr, connection.LookupTimeout, connection.Call((*sarama.Broker).FetchOffset, req, &resp))
	if err != nil {
		return err
	}
	if resp.Version < 8 {
		resp.Groups = []sarama.OffsetFetchResponseGroup{{GroupId: groups[0], Blocks: resp.Blocks, Err: resp.Err}}
	}
	if len(resp.Groups) != len(groups) {
		return sarama.ErrIncompleteResponse
	}
	for i := range resp.Groups {
		s.examine(&resp.Groups[i])
	}
	return nil
}

func (s *groupSearch) examine(g *sarama.OffsetFetchResponseGroup) {
	if err := connection.CodeError(g.Err); err != nil && !errors.Is(err, sarama.ErrGroupIDNotFound) {
		s.err = cmp.Or(s.err, fmt.Errorf("read the offsets of group %q: %w", g.GroupId, connection.WrapForbidden(err)))
		return
	}
	topics := map[string][]int32{}
	for topic, blocks := range g.Blocks {
		var adopted []int32
		candidate := false
		for _, p := range s.partitions[topic] {
			switch b := blocks[p]; {
			case b == nil:
			case b.Metadata == offset.Candidate:
				candidate = true
			case s.wanted(b.Metadata):
				adopted = append(adopted, p)
				s.found.addCommits(connection.TopicPartition{Topic: topic, Partition: p}, evidence.OtherCommit{Group: g.GroupId, Offset: b.Offset, Metadata: b.Metadata})
			}
		}
		if candidate || len(adopted) > 0 {
			topics[topic] = adopted
		}
	}
	if len(topics) > 0 {
		s.found.Groups = append(s.found.Groups, SchedulerGroup{ID: g.GroupId, Topics: topics})
	}
}

// writtenByScheduler reports whether a scheduler wrote this commit metadata. The Go retry consumer uses the same format, but
// leaves the Fingerprint (a hash of the scheduler's settings) zero. Metadata in an unknown, newer format counts as a
// scheduler's, because overlooking another scheduler would deliver records twice.
func writtenByScheduler(metadata string) bool {
	info, err := offset.Inspect(metadata)
	return err == nil && info.Fingerprint != 0 || errors.Is(err, offset.ErrVersion)
}
