package scheduler

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

const (
	countedValue  = 1000 // bytes of a record's value
	countedRecord = 1050 // bytes of a record in the log
	// fetchedRecords is about how many records fit in a fetch of 1 MiB.
	fetchedRecords = 1000
	fetchedBytes   = fetchedRecords * countedRecord
)

// countedLog is the log of one partition, without gaps.
type countedLog interface {
	logEnd() int64
	record(offset int64) delay.Record
}

// countingBroker is a Recaller that counts refetched bytes. Like Kafka, it sends only whole batches, and all partitions
// share its bandwidth. It reads every range in full, which is the most that the real fetcher does.
type countingBroker struct {
	logOf        func(topic string, partition int32) countedLog
	recordBytes  int64
	batchRecords int64
	roundTrip    time.Duration
	bandwidth    float64 // of refetches, in bytes a second

	mu        sync.Mutex // guards the fields below
	busyUntil time.Time
	fetched   int64
	passes    map[int32]int // by partition
}

// generatedLogs is a Log and Session for records that are made when they are read.
type generatedLogs struct {
	dues    [][]int64 // by partition and offset, in epoch ms
	written time.Time // the logs are empty until then
}

type generatedLog struct {
	*generatedLogs

	partition int32
}

type countedStream struct {
	ctx     context.Context
	cancel  context.CancelFunc
	batches chan kafkaio.Batch
}

func startCountedStream(feed func(*countedStream)) kafkaio.Stream {
	s := &countedStream{batches: make(chan kafkaio.Batch)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	go feed(s)
	return s
}

func (s *countedStream) Batches() <-chan kafkaio.Batch { return s.batches }
func (s *countedStream) Close()                        { s.cancel() }

func (s *countedStream) give(after time.Duration, b kafkaio.Batch) bool {
	if after > 0 && !wait.Sleep(s.ctx, after) {
		return false
	}
	select {
	case s.batches <- b:
		return true
	case <-s.ctx.Done():
		return false
	}
}

var countedPayload = make([]byte, countedValue)

func (c *generatedLogs) logOf(_ string, partition int32) countedLog {
	return generatedLog{c, partition}
}

func (c generatedLog) logEnd() int64 { return int64(len(c.dues[c.partition])) }

func (c generatedLog) record(at int64) delay.Record {
	return delay.Record{
		Topic: "a-delay", Partition: c.partition, Offset: at, Timestamp: c.written.UnixMilli(), AppendTime: true, Value: countedPayload,
		Headers: []delay.Header{header("target-topic", "a"), header("delay-ms", strconv.FormatInt(c.dues[c.partition][at]-c.written.UnixMilli(), 10))},
	}
}

// Resume implements Log. The logs are never truncated.
func (c *generatedLogs) Resume(topic string, partition int32, _ offset.TopicID, from int64, _ offset.Position) kafkaio.Stream {
	return startCountedStream(func(s *countedStream) {
		if time.Now().Before(c.written) && !s.give(0, kafkaio.Batch{}) {
			return
		}
		log := c.logOf(topic, partition)
		end := log.logEnd()
		for at := max(from, 0); at < end; {
			b := kafkaio.Batch{Next: min(at+fetchedRecords, end), LogEnd: end}
			for ; at < b.Next; at++ {
				b.Records = append(b.Records, log.record(at))
			}
			if !s.give(max(time.Until(c.written), 50*time.Millisecond), b) {
				return
			}
		}
	})
}

func (c *generatedLogs) ResumeSparse(topic string, partition int32, id offset.TopicID, from int64, reached offset.Position, _ func(int64) int64) kafkaio.Stream {
	return c.Resume(topic, partition, id, from, reached)
}

func (c *generatedLogs) HighWatermark(_ context.Context, topic string, partition int32, _ offset.TopicID) (int64, error) {
	return c.logOf(topic, partition).logEnd(), nil
}

// Recall implements Recaller.
func (c *countingBroker) Recall(topic string, partition int32, _ offset.TopicID, ranges []kafkaio.Range) kafkaio.Stream {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.passes[partition]++
	return startCountedStream(func(s *countedStream) {
		for next := int64(0); len(ranges) > 0; {
			b := c.fetch(c.logOf(topic, partition), max(next, ranges[0].From), ranges)
			if !s.give(c.transfer(int64(b.Passed)*c.recordBytes), b) {
				return
			}
			next = b.Next
			for len(ranges) > 0 && ranges[0].Below <= next {
				ranges = ranges[1:]
			}
		}
		close(s.batches)
	})
}

// fetch reads whole batches towards the end of the first range, and keeps the wanted records of all ranges.
func (c *countingBroker) fetch(log countedLog, from int64, ranges []kafkaio.Range) kafkaio.Batch {
	start := from - from%c.batchRecords
	batches := min((ranges[0].Below-start-1)/c.batchRecords+1, max(fetchedBytes/c.recordBytes/c.batchRecords, 1))
	b := kafkaio.Batch{From: from, LogEnd: log.logEnd()}
	b.Next = min(start+batches*c.batchRecords, b.LogEnd)
	b.Passed = int(b.Next - start)
	for _, r := range ranges {
		if r.From >= b.Next {
			break
		}
		for at := max(r.From, from); at < min(r.Below, b.Next); at++ {
			if _, wanted := slices.BinarySearch(r.Only, at); wanted || r.Only == nil {
				b.Records = append(b.Records, log.record(at))
			}
		}
	}
	return b
}

// transfer counts a response and returns how long it takes.
func (c *countingBroker) transfer(bytes int64) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fetched += bytes
	takes := max(time.Until(c.busyUntil), 0) + time.Duration(float64(bytes)/c.bandwidth*float64(time.Second))
	c.busyUntil = time.Now().Add(takes)
	return takes + c.roundTrip
}

// ID implements Session.
func (*generatedLogs) ID() string { return "1" }

// Commit implements Session.
func (*generatedLogs) Commit(commits []kafkaio.Commit) {
	for _, commit := range commits {
		commit.Done(nil)
	}
}
