package app

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/deadletter"
	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/kafka"
	"delay-scheduler/scheduler"
)

// replayGroup is the consumer group whose offsets say how far replays are. It has no members.
func replayGroup(c *config.Config) string { return c.Group.ID + ".replay" }

// replayCluster is the configured cluster as a replay needs it. Nothing is connected yet.
func replayCluster(c *config.Config, group string, log *zap.Logger) (deadletter.Cluster, error) {
	cluster := clusterOptions(c)
	cluster.Security = clusterSecurity(c, log)
	admin, err := kafka.NewAdmin(cluster)
	if err != nil {
		return deadletter.Cluster{}, err
	}
	fetcher, err := kafka.NewFetcher(kafka.FetchOptions{Options: cluster}, log, nil)
	if err != nil {
		admin.Close()
		return deadletter.Cluster{}, err
	}
	return deadletter.Cluster{
		Records: fetcher,
		Topics:  replayTopics{admin},
		Chart:   deadChart{admin},
		Outlets: replayOutlets{
			options: kafka.ProducerOptions{Options: cluster, Compression: c.Forward.Compression},
			admin:   admin, name: replayGroup(c), group: group, log: log,
		},
		Close: func() {
			fetcher.Close()
			admin.Close()
		},
	}, nil
}

// replayTopics looks topics up.
type replayTopics struct{ admin *kafka.Admin }

// Look implements deadletter.Topics.
func (t replayTopics) Look(ctx context.Context, names ...string) (map[string]deadletter.TopicFacts, error) {
	states, err := t.admin.DescribeTopics(ctx, names...)
	facts := make(map[string]deadletter.TopicFacts, len(states))
	for name, s := range states {
		f := deadletter.TopicFacts{ID: s.ID, Missing: errors.Is(s.Err, kafka.ErrUnknownTopic)}
		switch {
		case s.Err != nil && !f.Missing:
			f.Closed = s.Err.Error()
		case s.Operations != nil && !slices.Contains(s.Operations, "WRITE"):
			f.Closed = "the WRITE permission is missing"
		}
		facts[name] = f
	}
	return facts, err
}

// replayOutlets makes a transactor for each dead-letter topic.
type replayOutlets struct {
	options kafka.ProducerOptions
	admin   *kafka.Admin
	name    string // what transactional ids begin with
	group   string // which has the marks
	log     *zap.Logger
}

// Open implements deadletter.Outlets.
func (o replayOutlets) Open(topic string) (deadletter.Outlet, error) {
	x, err := kafka.NewTransactor(kafka.TransactorOptions{ProducerOptions: o.options, ID: o.name + "." + topic}, o.log, nil)
	if err != nil {
		return nil, err
	}
	return &replayOutlet{transactor: x, admin: o.admin, group: o.group, topic: topic}, nil
}

type replayOutlet struct {
	transactor   *kafka.Transactor
	admin        *kafka.Admin
	group, topic string
}

// Own implements deadletter.Outlet.
func (o *replayOutlet) Own(ctx context.Context) ([]deadletter.Mark, error) {
	if err := o.transactor.Own(ctx); err != nil {
		return nil, replayRefusal(err)
	}
	stored, err := o.admin.Committed(ctx, o.group, o.topic)
	if errors.Is(err, kafka.ErrUnknownTopic) {
		return nil, nil // Its marks went with it.
	}
	if err != nil {
		return nil, err
	}
	var marks []deadletter.Mark
	for partition, s := range stored[o.topic] {
		// What is no mark was put there by hand, and says nothing of a replay.
		if m, err := deadletter.ParseMark(partition, s.Offset, s.Metadata); err == nil {
			marks = append(marks, m)
		}
	}
	return marks, nil
}

// Send implements deadletter.Outlet.
func (o *replayOutlet) Send(ctx context.Context, records []delay.Outgoing, m deadletter.Mark) error {
	return replayRefusal(o.transactor.Transact(ctx, records, kafka.GroupOffsets{
		Group:   o.group,
		Offsets: map[string]map[int32]kafka.Committed{o.topic: {m.Partition: {Offset: m.Below, Metadata: m.Text()}}},
	}))
}

// Close implements deadletter.Outlet.
func (o *replayOutlet) Close(ctx context.Context) error { return o.transactor.Close(ctx) }

// replayRefusal puts a transactor's answer into the words of package deadletter.
func replayRefusal(err error) error {
	var blamed *kafka.RecordError
	var refused *forward.Error
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kafka.ErrInDoubt):
		return fmt.Errorf("%w: %w", deadletter.ErrInDoubt, err)
	case errors.Is(err, kafka.ErrReplaced):
		return fmt.Errorf("%w: %w", deadletter.ErrReplaced, err)
	case errors.Is(err, scheduler.ErrGone):
		return fmt.Errorf("%w: %w", deadletter.ErrNoTopic, err)
	case errors.Is(err, scheduler.ErrFenced), errors.Is(err, scheduler.ErrMetadataTooLarge):
		return fmt.Errorf("%w: %w", deadletter.ErrStuck, err)
	case errors.As(err, &blamed):
		if why := refusedForGood(blamed); len(why) > 0 {
			return &deadletter.RefusedError{Why: why}
		}
	}
	if errors.As(err, &refused) && (refused.Class == forward.UnknownTopic || refused.Class == forward.NotAuthorized) {
		return fmt.Errorf("%w: %w", deadletter.ErrStuck, err)
	}
	return err
}

// refusedForGood are the records that no topic of this kind will ever take.
func refusedForGood(e *kafka.RecordError) map[int]string {
	why := map[int]string{}
	for _, r := range append([]*kafka.RecordError{e}, e.Others...) {
		switch r.Err.Class {
		case forward.TooLarge:
			why[r.Index] = "the record exceeds the target's size limit: " + r.Err.Error()
		case forward.Rejected:
			why[r.Index] = "the target rejected the record: " + r.Err.Error()
		case forward.Transient, forward.UnknownTopic, forward.NotAuthorized, forward.Fatal:
		}
	}
	return why
}
