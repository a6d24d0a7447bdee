package devbroker

import (
	"encoding/binary"
	"hash/crc32"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// stampedBit is an attribute that Kafka does not use. In a stored batch it stands for appendTimeBit, because kfake would write
// its own time into a batch with that bit, and leave a CRC that fails the next start.
const stampedBit = 0x4000

// appendTimes has the timestamps of batches under LogAppendTime, until their Produce responses are sent.
type appendTimes struct{ byBatch sync.Map }

// batchID has the topic's name or its id, as the request and the response do.
type batchID struct {
	topic     string
	topicID   [16]byte
	partition int32
	offset    int64
}

// honourAppendTime installs the Produce hook that stamps the topics with LogAppendTime. kfake ignores that setting.
func (b *Broker) honourAppendTime() {
	b.cluster.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		req := r.(*kmsg.ProduceRequest)
		for _, topic := range req.Topics {
			info := b.infoOf(topic)
			if info == nil || !usesAppendTime(info.Configs) {
				continue
			}
			now := time.Now().UnixMilli()
			b.restampTopic(topic, info.Topic, now, stampedBit)
			for _, p := range topic.Partitions {
				if log := b.cluster.PartitionInfo(info.Topic, p.Partition); log != nil && req.Acks != 0 {
					b.listener.appendTimes.byBatch.Store(batchID{topic.Topic, topic.TopicID, p.Partition, log.HighWatermark}, now)
				}
			}
		}
		return nil, nil, false
	})
}

func usesAppendTime(configs map[string]*string) bool {
	kind := configs["message.timestamp.type"]
	return kind != nil && *kind == "LogAppendTime"
}

func (a *appendTimes) report(response *kmsg.ProduceResponse) {
	for _, topic := range response.Topics {
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			if p.ErrorCode != 0 {
				continue
			}
			if at, found := a.byBatch.LoadAndDelete(batchID{topic.Topic, topic.TopicID, p.Partition, p.BaseOffset}); found {
				p.LogAppendTime = at.(int64)
			}
		}
	}
}

// showAppendTime replaces stampedBit by appendTimeBit in whole batches.
func showAppendTime(batches []byte) {
	for len(batches) >= crcFrom+2 {
		size := lengthFrom + int(binary.BigEndian.Uint32(batches[lengthAt:]))
		if size < crcFrom+2 || size > len(batches) {
			return
		}
		if attributes := binary.BigEndian.Uint16(batches[crcFrom:]); attributes&stampedBit != 0 {
			binary.BigEndian.PutUint16(batches[crcFrom:], attributes&^stampedBit|appendTimeBit)
			binary.BigEndian.PutUint32(batches[crcAt:], crc32.Checksum(batches[crcFrom:size], castagnoli))
		}
		batches = batches[size:]
	}
}
