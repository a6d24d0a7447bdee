package main

import (
	"context"
	"fmt"

	"github.com/IBM/sarama"
)

const offsetsTopic = "__consumer_offsets"

// progressBytes compares the size of the progress topic with that of the source after steady traffic.
func (b *bench) progressBytes(ctx context.Context) {
	b.say("progress: %d/s for %v, random delays of %v to %v", b.o.rate, b.o.length, b.o.leastDelay, b.o.mostDelay)
	f := b.fixture(ctx)
	defer f.close()
	before := b.cluster.sizes()
	p := f.start(ctx, settings{})
	r := b.usualTraffic(ctx, p, "progress", f.target)
	p.stop()
	after, progress := b.cluster.sizes(), progressTopic(f.source)
	if after[progress] == 0 || after[f.source] == 0 {
		check(fmt.Errorf("the brokers report no size for %s or %s", progress, f.source))
	}
	name := "progress " + short(b.o.rate) + "/s"
	share := func(what, topic string) figure {
		grown, source := after[topic]-before[topic], after[f.source]
		return valueFigure(name+": "+what+" / source", percent, 100*float64(grown)/float64(source)).
			detail("%d KiB of %d KiB, %.1f B a record", grown>>10, source>>10, float64(grown)/float64(r.sent))
	}
	b.report.judge(goalProgressBytes, share("size of the progress topic", progress))
	b.report.add(share("growth of "+offsetsTopic, offsetsTopic))
	r.check(b.cluster.read(ctx, f.target))
	reportFaults(b.report, name, r)
}

// sizes returns the bytes of each topic on disk, counting one replica of each partition.
func (c *cluster) sizes() map[string]int64 {
	conf := sarama.NewConfig()
	conf.Version = sarama.V3_9_0_0
	admin := must(sarama.NewClusterAdmin(c.brokers, conf))
	defer func() { _ = admin.Close() }()
	brokers, _, err := admin.DescribeCluster()
	check(err)
	type partition struct {
		topic string
		id    int32
	}
	sizes, seen := map[string]int64{}, map[partition]bool{}
	for _, dirs := range must(admin.DescribeLogDirs(per(brokers, (*sarama.Broker).ID))) {
		for _, dir := range dirs {
			for _, topic := range dir.Topics {
				for _, p := range topic.Partitions {
					if key := (partition{topic.Topic, p.PartitionID}); !seen[key] {
						seen[key], sizes[topic.Topic] = true, sizes[topic.Topic]+p.Size
					}
				}
			}
		}
	}
	return sizes
}
