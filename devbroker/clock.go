package devbroker

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// Clock has the settings of a broker for a test clock. Such a broker does not sync its writes to disk, so they survive
// kill -9 but not a power failure.
type Clock struct {
	// Now returns the timestamp of new records.
	Now func() time.Time
	// Stamps selects the topics in which Now replaces the producer's timestamp.
	Stamps func(topic string) bool
}

// LogEnd is the end of a partition.
type LogEnd struct {
	Topic     string
	Partition int32
	Start     int64 // the log start offset
	Stable    int64 // the last stable offset, where an open transaction begins
	End       int64 // the high watermark
}

// stamper gives produced records the time of a Clock.
type stamper struct {
	*Clock

	mu     sync.Mutex      // guards topics
	topics map[string]bool // the stamped topics that existed at the start or were written to since
}

// restamp installs the Produce hook. It changes the request, and leaves the answer to kfake.
func (b *Broker) restamp(clock *Clock) error {
	b.stamper = &stamper{Clock: clock, topics: map[string]bool{}}
	names, err := b.topicNames()
	if err != nil {
		return err
	}
	for _, name := range names {
		b.stamper.selects(name)
	}
	b.cluster.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		for _, topic := range req.(*kmsg.ProduceRequest).Topics {
			if info := b.infoOf(topic); info != nil && b.stamper.selects(info.Topic) {
				b.restampTopic(topic, info.Topic, clock.Now().UnixMilli(), 0)
			}
		}
		return nil, nil, false
	})
	return nil
}

// infoOf returns nil if the topic does not exist.
func (b *Broker) infoOf(topic kmsg.ProduceRequestTopic) *kfake.TopicInfo {
	if topic.Topic == "" {
		return b.cluster.TopicIDInfo(topic.TopicID)
	}
	return b.cluster.TopicInfo(topic.Topic)
}

func (b *Broker) restampTopic(topic kmsg.ProduceRequestTopic, name string, now int64, attributes int16) {
	for i := range topic.Partitions {
		p := &topic.Partitions[i]
		stamped, err := restampBatch(p.Records, now, attributes)
		if err != nil {
			b.log.Warn("a batch is refused as corrupt", zap.String("topic", name), zap.Error(err))
		}
		p.Records = stamped // nil after an error, so that no record keeps the producer's time
	}
}

// selects reports whether a topic is stamped, and if so remembers it.
func (s *stamper) selects(topic string) bool {
	if !s.Stamps(topic) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.topics[topic] = true
	return true
}

// LogEnds returns the ends of the stamped topics' partitions, in order. It may leave out empty topics. It needs Options.Clock.
func (b *Broker) LogEnds() (ends []LogEnd) {
	b.stamper.mu.Lock()
	topics := slices.Sorted(maps.Keys(b.stamper.topics))
	b.stamper.mu.Unlock()
	for _, topic := range topics {
		for _, p := range b.cluster.PartitionInfos(topic) {
			ends = append(ends, LogEnd{Topic: topic, Partition: p.Partition, Start: p.LogStartOffset, Stable: p.LastStableOffset, End: p.HighWatermark})
		}
	}
	return ends
}

func (b *Broker) topicNames() (names []string, err error) {
	ctx, cancel := b.untilClose()
	defer cancel()
	client, err := b.client()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("list the topics of the embedded broker: %w", err)
	}
	for _, topic := range resp.Topics {
		names = append(names, *topic.Topic)
	}
	return names, nil
}
