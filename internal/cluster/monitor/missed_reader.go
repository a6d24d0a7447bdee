package monitor

import (
	"context"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/cluster/inspect"
	"delay-scheduler/internal/cluster/logread"
	"delay-scheduler/internal/cluster/setup"
	"delay-scheduler/internal/cluster/sourcelog"
	"delay-scheduler/kafka"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

// kafkaReader is a sourceReader with its own connections, so that it delays no partition's reads.
type kafkaReader struct {
	config  *config.Config
	admin   *kafka.Admin
	fetcher *kafka.Fetcher
}

func (m *missedMonitor) runOn(ctx context.Context, admin *kafka.Admin, c *config.Config) {
	fetcher, err := setup.Fetcher(c)
	if err != nil {
		m.log.Error("cannot start a monitor", zap.Error(err))
		return
	}
	defer fetcher.Close()
	m.run(ctx, kafkaReader{c, admin, fetcher}, min(missedInterval, max(c.Kafka.MetadataRefresh, time.Second)))
}

func (r kafkaReader) bounds(ctx context.Context, topics []string) (map[string]map[int32]kafka.Bounds, error) {
	all, _, err := r.admin.AllBounds(ctx, topics...)
	return all, err
}

func (r kafkaReader) progress(ctx context.Context, source scheduler.Source, at delay.Position) sourcelog.Progress {
	return inspect.LatestProgress(ctx, r.config, source, at.Topic, at.Partition)
}

func (r kafkaReader) sample(ctx context.Context, topic string, partition int32, from, below int64, yield func(*delay.Record)) error {
	return logread.Sample(ctx, r.fetcher.Recall(topic, partition, offset.TopicID{}, []scheduler.Range{{From: from, Below: below}}), yield)
}
