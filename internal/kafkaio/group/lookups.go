package group

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset/evidence"
)

const incompleteSearch = "the search for other scheduler groups is incomplete: records that one of them delivered may be delivered again"

// OtherGroups returns the lookup of the commits that scheduler groups other than own have for a partition.
func OtherGroups(h *connection.Handle, own string, log *zap.Logger) evidence.Lookup {
	o := &otherGroups{handle: h, own: own, log: log, unshared: map[string]bool{}}
	return evidence.Lookup{Name: "the search for other scheduler groups", Needed: o.needed, Begin: o.begin}
}

type otherGroups struct {
	handle *connection.Handle
	own    string
	log    *zap.Logger

	mu       sync.Mutex      // guards unshared
	unshared map[string]bool // true for the topics whose last complete search found no other group
}

// needed is true once for each topic even if it has commits, because another group may have continued while ours was stopped.
// Such a topic is searched again only while that group exists.
func (o *otherGroups) needed(p evidence.Partition) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	trusted := p.Commit == evidence.Own || p.Commit == evidence.Unstarted
	return !trusted || !o.unshared[p.Topic]
}

func (o *otherGroups) begin(partitions []evidence.Partition) evidence.Search {
	wanted := map[string][]int32{}
	for _, p := range partitions {
		wanted[p.Topic] = append(wanted[p.Topic], p.ID)
	}
	return otherGroupsSearch{o, NewCommitSearch(o.handle, o.own, wanted, writtenByScheduler)}
}

type otherGroupsSearch struct {
	*otherGroups

	search *CommitSearch
}

// Continue implements evidence.Search.
func (s otherGroupsSearch) Continue(ctx context.Context) error {
	if err := s.search.Continue(ctx); err != nil {
		return err
	}
	if s.search.Refusal != nil {
		s.log.Warn(incompleteSearch, zap.Error(s.search.Refusal))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for topic := range s.search.partitions {
		s.unshared[topic] = !slices.ContainsFunc(s.search.Found.Groups, func(g SchedulerGroup) bool { return len(g.Topics[topic]) > 0 })
	}
	return nil
}

// AddTo implements evidence.Search.
func (s otherGroupsSearch) AddTo(f *evidence.Facts, p evidence.Partition, incomplete error) {
	f.Others = slices.Clone(s.search.Found.CommitsOf(p.Topic, p.ID))
	f.OthersErr = ""
	if incomplete != nil {
		f.OthersErr = incomplete.Error()
	}
}

// Retention returns the lookup of offsets.retention.minutes, which tells whether a missing commit may have expired.
func Retention(h *connection.Handle, log *zap.Logger) evidence.Lookup {
	return evidence.Lookup{
		Name:   "the brokers' offsets.retention.minutes",
		Needed: func(p evidence.Partition) bool { return p.Commit == evidence.NoCommit },
		Begin:  func([]evidence.Partition) evidence.Search { return &retentionSearch{handle: h, log: log} },
	}
}

type retentionSearch struct {
	handle *connection.Handle
	log    *zap.Logger
	kept   time.Duration // Kafka's default, until the brokers have told theirs
}

// Continue implements evidence.Search.
func (s *retentionSearch) Continue(ctx context.Context) (err error) {
	s.kept, err = s.handle.OffsetsRetention(ctx)
	if err == nil || Unanswered(err) {
		return err
	}
	s.log.Info("cannot read offsets.retention.minutes: assuming the default", zap.Duration("kept_for", s.kept), zap.Error(err))
	return nil
}

// AddTo implements evidence.Search.
func (s *retentionSearch) AddTo(f *evidence.Facts, _ evidence.Partition, _ error) { f.KeptFor = s.kept }

// Unanswered reports whether a request has failed without the brokers' answer to it, so that a later one may succeed.
func Unanswered(err error) bool {
	notConnected := connection.IsTransport(err) || errors.Is(err, connection.ErrLogin)
	return notConnected || connection.Temporary(err)
}
