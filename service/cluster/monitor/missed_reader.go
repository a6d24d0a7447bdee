package monitor

import (
	"context"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/logread"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/sourcelog"
)

// sourceReader reads source topics for the missedMonitor.
type sourceReader interface {
	// bounds omits the topics whose bounds cannot be read. Unless since is zero, Start is the first offset from that time on.
	bounds(ctx context.Context, since time.Time, topics []string) (map[string]map[int32]kafkaadmin.Bounds, error)
	// sample calls yield with the first records at offsets [from, below).
	sample(ctx context.Context, topic string, partition int32, from, below int64, yield func(*delay.Record)) error
	// read calls yield with the records in ranges, until it returns false.
	read(ctx context.Context, topic string, partition int32, ranges []kafkaio.Range, yield func(*delay.Record) bool) error
	// progress returns the progress of a record's partition.
	progress(ctx context.Context, source scheduler.Source, at delay.Position) sourcelog.EarlierRules
	access(ctx context.Context, topic string) (access, error)
}

// access is what a repair must know of a topic.
type access struct {
	topicID offset.TopicID
	denied  bool // this process may not write to it
}

// kafkaReader is a sourceReader with its own connections, so that it delays no partition's reads.
type kafkaReader struct {
	config  *config.Config
	admin   *kafkaadmin.Admin
	fetcher *fetch.Fetcher
}

func (m *missedMonitor) runOn(ctx context.Context, admin *kafkaadmin.Admin, c *config.Config) {
	fetcher, err := setup.SmallFetcher(c)
	if err != nil {
		m.log.Error("cannot start a monitor", zap.Error(err))
		return
	}
	defer fetcher.Close()
	m.run(ctx, kafkaReader{c, admin, fetcher}, min(missedInterval, max(c.Kafka.MetadataRefresh, time.Second)+missedSettle))
}

func (r kafkaReader) bounds(ctx context.Context, since time.Time, topics []string) (map[string]map[int32]kafkaadmin.Bounds, error) {
	all, _, err := r.admin.BoundsSince(ctx, since, topics...)
	return all, err
}

func (r kafkaReader) access(ctx context.Context, topic string) (access, error) {
	states, err := r.admin.DescribeTopics(ctx, topic)
	if err != nil {
		return access{}, err
	}
	state := states[topic]
	return access{topicID: state.ID, denied: state.Operations.Denies("WRITE")}, state.Err
}

func (r kafkaReader) progress(ctx context.Context, source scheduler.Source, at delay.Position) sourcelog.EarlierRules {
	return inspect.LatestProgress(ctx, r.config, source, at.Topic, at.Partition)
}

func (r kafkaReader) sample(ctx context.Context, topic string, partition int32, from, below int64, yield func(*delay.Record)) error {
	return logread.Sample(ctx, r.fetcher.Recall(topic, partition, offset.TopicID{}, []kafkaio.Range{{From: from, Below: below}}), yield)
}

func (r kafkaReader) read(ctx context.Context, topic string, partition int32, ranges []kafkaio.Range, yield func(*delay.Record) bool) error {
	for b, err := range logread.Batches(ctx, r.fetcher.Recall(topic, partition, offset.TopicID{}, ranges)) {
		if err != nil {
			return err
		}
		if b.Err != nil {
			return b.Err
		}
		for i := range b.Records {
			if !yield(&b.Records[i]) {
				return nil
			}
		}
	}
	return nil
}
