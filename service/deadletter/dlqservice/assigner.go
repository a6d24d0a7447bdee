package dlqservice

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/deadletter"
)

const (
	// splitChecks is how many checks in a row must find the incident store stuck at an offset below the consumer group's
	// commit. This process then concludes that other members write to a different store, and leaves the group.
	splitChecks = 3
	// historyTimeout limits the first attempt to list the end offsets of the dead-letter topics.
	historyTimeout = 10 * time.Second
)

// assigner decides which dead-letter partitions this process reads. Processes that share an incident store divide the
// partitions through a consumer group. A process with its own store reads them all, so that the store is complete.
type assigner struct {
	config  *config.Config
	admin   *kafkaadmin.Admin
	reader  *deadletter.Reader
	store   deadletter.IngestStore
	history *deadLetterHistory
	group   *group.Group // nil with SQLite
	log     *zap.Logger

	alone atomic.Pointer[group.Status] // non-nil while this process reads all partitions without a consumer group
}

// Status returns the status of the consumer group membership. A process that reads all partitions without a group
// reports itself as joined, or its last metadata error.
func (a *assigner) Status() group.Status {
	if s := a.alone.Load(); s != nil {
		return *s
	}
	if a.group == nil {
		return group.Status{}
	}
	return a.group.Status()
}

// Run assigns partitions until ctx ends.
func (a *assigner) Run(ctx context.Context) error {
	// Note where the dead-letter topics end at startup, to tell old dead letters from new ones. A failure is retried later.
	first, cancel := context.WithTimeout(ctx, historyTimeout)
	_, _ = a.history.end(first, deadletter.Log{})
	cancel()
	if a.group != nil {
		if err := a.share(ctx); err != nil {
			return err
		}
	}
	a.readAll(ctx)
	return nil
}

// share reads the dead-letter partitions that the consumer group assigns, until ctx ends. It returns early if the group has
// committed dead letters that this process's incident store lacks, which shows that another member uses a different store.
func (a *assigner) share(ctx context.Context) error {
	ctx, leave := context.WithCancel(ctx)
	var watch sync.WaitGroup
	defer watch.Wait()
	defer leave()
	watch.Go(func() {
		var stuck map[storePosition]int
		for wait.Sleep(ctx, a.config.Kafka.MetadataRefresh/2) {
			behind, err := a.behindGroup(ctx)
			if err != nil {
				a.log.Debug("cannot compare the incident store with the group", zap.Error(err))
			}
			before := stuck
			stuck = map[storePosition]int{}
			for _, p := range behind {
				stuck[p] = before[p] + 1
				if stuck[p] == splitChecks {
					a.log.Warn("the group has committed dead letters that this incident store lacks: leaving it to read all partitions; "+
						"give all replicas the same dead_letters.store", zap.String("topic", p.log.Topic), zap.Int32("partition", p.log.Partition))
					leave()
					return
				}
			}
		}
	})
	return a.group.Run(ctx)
}

type storePosition struct {
	log  deadletter.Log
	next int64
}

func (a *assigner) behindGroup(ctx context.Context) ([]storePosition, error) {
	if !a.group.Status().Joined {
		return nil, nil
	}
	cluster, err := a.admin.ClusterID(ctx)
	if err != nil {
		return nil, err
	}
	topics, err := deadLetterTopics(ctx, a.admin, a.config)
	if err != nil || len(topics) == 0 {
		return nil, err
	}
	commits, err := a.admin.Committed(ctx, setup.DLQGroup(a.config), inspect.TopicNames(topics)...)
	if err != nil {
		return nil, err
	}
	var behind []storePosition
	for _, t := range topics {
		for partition, c := range commits[t.Name] {
			if c.Offset <= 0 {
				continue
			}
			log := deadletter.Log{Cluster: cluster, TopicID: t.ID, Topic: t.Name, Partition: partition}
			next, err := a.store.Next(ctx, log)
			if err != nil {
				return nil, err
			}
			if next < c.Offset {
				behind = append(behind, storePosition{log, next})
			}
		}
	}
	return behind, nil
}

// readAll assigns every dead-letter partition to the reader, and adds new topics and partitions as they appear.
func (a *assigner) readAll(ctx context.Context) {
	session := &lagSession{admin: a.admin, group: setup.DLQGroup(a.config), queue: make(chan []kafkaio.Commit, 4)}
	var commits sync.WaitGroup
	commits.Go(func() { session.run(ctx) })
	var assigned []kafkaadmin.TopicInfo
	for ctx.Err() == nil {
		topics, err := deadLetterTopics(ctx, a.admin, a.config)
		if err != nil {
			a.alone.Store(&group.Status{LastError: err.Error()})
			wait.Sleep(ctx, minBackoff)
			continue
		}
		// Reassign only if a topic or partition was added. A deleted topic stays assigned, so that reading it reports an error.
		if slices.ContainsFunc(topics, func(t kafkaadmin.TopicInfo) bool { return !slices.Contains(assigned, t) }) {
			assigned = topics
			a.reader.Quiesce(ctx)
			a.reader.Assign(session, allPartitions(topics))
		}
		a.alone.Store(&group.Status{Joined: true})
		pause := a.config.Kafka.MetadataRefresh / 2
		if len(topics) == 0 {
			pause = min(pause, 2*time.Second)
		}
		wait.Sleep(ctx, pause)
	}
	a.reader.Quiesce(ctx) // Stop the reader first, so that it sends no commit to the closed queue.
	close(session.queue)
	commits.Wait()
}

func allPartitions(topics []kafkaadmin.TopicInfo) (claims []kafkaio.Claim) {
	for _, t := range topics {
		for p := range int32(t.Partitions) {
			claims = append(claims, kafkaio.Claim{Topic: t.Name, Partition: p, TopicID: t.ID, Committed: -1})
		}
	}
	return claims
}

// lagSession commits offsets without joining the consumer group. The commits only feed lag monitoring.
type lagSession struct {
	admin *kafkaadmin.Admin
	group string
	queue chan []kafkaio.Commit
}

// ID implements kafkaio.Session.
func (s *lagSession) ID() string { return "all partitions" }

// Commit implements kafkaio.Session.
func (s *lagSession) Commit(commits []kafkaio.Commit) {
	select {
	case s.queue <- commits:
	default:
		for _, c := range commits {
			c.Done(kafkaio.ErrUnavailable)
		}
	}
}

func (s *lagSession) run(ctx context.Context) {
	for commits := range s.queue {
		offsets := map[string]map[int32]connection.Committed{}
		for _, c := range commits {
			if offsets[c.Topic] == nil {
				offsets[c.Topic] = map[int32]connection.Committed{}
			}
			offsets[c.Topic][c.Partition] = connection.Committed{Offset: c.Offset}
		}
		err := s.admin.Commit(ctx, s.group, offsets)
		for _, c := range commits {
			c.Done(err)
		}
	}
}
