package inspect

import (
	"context"
	"fmt"
	"sync"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/progress"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/sourcelog"
)

// LazyProgress is a sourcelog.EarlierRules that is read at its first use. Most partitions have no refused record, and never need it.
type LazyProgress struct {
	load   func() (*offset.Set, error)
	once   sync.Once
	commit sourcelog.Rebuild
	err    error
}

// Defers implements sourcelog.EarlierRules. It is false after an error.
func (l *LazyProgress) Defers(rec *delay.Record, req *delay.Request) bool {
	return l.commitOf(rec).Defers(rec, req)
}

// AcceptsAmbiguous implements sourcelog.EarlierRules. It is false after an error.
func (l *LazyProgress) AcceptsAmbiguous(rec *delay.Record) bool {
	return l.commitOf(rec).AcceptsAmbiguous(rec)
}

func (l *LazyProgress) commitOf(rec *delay.Record) *sourcelog.Rebuild {
	l.once.Do(func() {
		set, err := l.load()
		if err != nil {
			l.err = fmt.Errorf("read the progress of %s/%d: %w", rec.Topic, rec.Partition, err)
		} else if set != nil {
			l.commit.Set = set
			l.commit.TopicID = set.TopicID
		}
	})
	return &l.commit
}

// Err returns why the progress was needed and could not be read.
func (l *LazyProgress) Err() error { return l.err }

func newLazyProgress(source scheduler.Source, load func() (*offset.Set, error)) *LazyProgress {
	return &LazyProgress{load: load, commit: sourcelog.Rebuild{Fingerprint: source.Fingerprint}}
}

// LatestProgress returns the progress of a partition whose commit the caller has not read.
func LatestProgress(ctx context.Context, c *config.Config, source scheduler.Source, topic string, partition int32) *LazyProgress {
	return newLazyProgress(source, func() (*offset.Set, error) {
		admin, err := setup.Admin(c)
		if err != nil {
			return nil, err
		}
		defer admin.Close()
		states, err := admin.DescribeTopics(ctx, topic)
		if err != nil {
			return nil, err
		}
		committed, err := admin.LastCommitted(ctx, c.Group.ID, topic)
		if err != nil {
			return nil, err
		}
		return loadSet(ctx, c, decodeCommit(states[topic].ID, committed[topic][partition]))
	})
}

// progressOf returns the progress of a partition by the commit that the check has read.
func (g *gatherer) progressOf(ctx context.Context, topic string, partition int32) *LazyProgress {
	return newLazyProgress(g.sources.Of(topic), func() (*offset.Set, error) {
		f := g.starts[progress.Source{Topic: topic, Partition: partition}]
		return loadSet(ctx, g.config, decodeCommit(f.TopicID, connection.Committed{Offset: f.Committed, Metadata: f.Metadata}))
	})
}

// decodeCommit returns nil for metadata that cannot be decoded. A scheduler ignores that too.
func decodeCommit(id offset.TopicID, c connection.Committed) *offset.Set {
	set, _ := offset.Decode(c.Metadata, id, c.Offset)
	return set
}

// loadSet reads the progress records to which a commit refers. set may be nil.
func loadSet(ctx context.Context, c *config.Config, set *offset.Set) (*offset.Set, error) {
	if set == nil || !set.NeedsLoad() {
		return set, nil
	}
	reader, err := setup.ProgressReader(c)
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	return set.Load(ctx, reader)
}
