package kafkaadmin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
)

const (
	// A sample has two windows of windowOffsets in a partition: at the log's end, and in its middle, because the newest records
	// may be another client's backfill. It takes partitions until it has sampleOffsets, so more of them if they are short.
	windowOffsets, sampleOffsets = 64, 512
	// maxSampledBatch leaves out batches that are larger when decompressed, because no memory is set aside for them.
	maxSampledBatch = 8 << 20
	// leaderTimeout keeps a broker that does not answer from using up the time of the others.
	leaderTimeout = time.Second
)

// Sampled says how a topic's sample went.
type Sampled struct {
	Partitions int32
	// Err is why the topic or a part of it was left out.
	Err error
	// Answered is true if the brokers returned some records, or said that there are none.
	Answered bool
}

// Sample calls each for up to about 500 committed records of each topic. The topics share requests. Where records are large, it
// reads on only while each returns true. A record is valid only during the call.
func (a *Admin) Sample(ctx context.Context, topics []string, each func(*delay.Record) (more bool)) map[string]*Sampled {
	s := sample{Admin: a, results: map[string]*Sampled{}}
	readable := s.describe(ctx, topics)
	if len(readable) == 0 {
		return s.results
	}
	bounds := s.bounds(ctx, readable)
	ends := map[connection.TopicPartition]fetch.Window{}
	middles := map[connection.TopicPartition]fetch.Window{}
	taken := map[string]int64{}
	for _, p := range readable {
		b, known := bounds[p]
		length := b.Stable - b.Start
		if known && taken[p.Topic] == 0 {
			s.results[p.Topic].Answered = length <= 0
		}
		middle := b.Start + length/2
		switch {
		case length <= 0 || taken[p.Topic] >= sampleOffsets:
			continue
		case length <= 2*windowOffsets:
			ends[p] = fetch.Window{TopicPartition: p, From: b.Start, Below: b.Stable}
		default:
			ends[p] = fetch.Window{TopicPartition: p, From: b.Stable - windowOffsets, Below: b.Stable}
			middles[p] = fetch.Window{TopicPartition: p, From: middle - windowOffsets, Below: middle}
		}
		taken[p.Topic] += min(length, 2*windowOffsets)
	}
	s.read(ctx, ends, each)
	s.read(ctx, middles, each) // These come last, because they may be in tiered storage.
	return s.results
}

type sample struct {
	*Admin
	metadata *connection.Metadata
	results  map[string]*Sampled
}

func (s *sample) fail(p connection.TopicPartition, err error) {
	r := s.results[p.Topic]
	r.Err = cmp.Or(r.Err, fmt.Errorf("read %s/%d: %w", p.Topic, p.Partition, connection.Needs(err, acl.Read, acl.Topic, p.Topic)))
}

// describe returns the partitions that may be read, in order. It asks for the topics' operations, because a denied fetch would be
// in the broker's authorizer log.
func (s *sample) describe(ctx context.Context, topics []string) (readable []connection.TopicPartition) {
	states, resp, err := s.describeTopics(ctx, topics)
	for _, topic := range topics {
		state := states[topic]
		r := &Sampled{Partitions: int32(len(state.Partitions)), Err: cmp.Or(err, connection.Needs(state.Err, acl.Read, acl.Topic, topic))}
		if state.Operations.Denies("READ") {
			r.Err = acl.Missing(acl.Read, acl.Topic, topic)
		}
		s.results[topic] = r
		if r.Err != nil {
			continue
		}
		for _, p := range state.Partitions {
			readable = append(readable, connection.TopicPartition{Topic: topic, Partition: p.ID})
		}
	}
	if resp != nil {
		s.metadata = connection.ReadMetadata(resp)
	}
	return readable
}

// bounds asks all leaders at once, which also opens the connections for the reads.
func (s *sample) bounds(ctx context.Context, partitions []connection.TopicPartition) map[connection.TopicPartition]connection.Bounds {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	all := map[connection.TopicPartition]connection.Bounds{}
	var mu sync.Mutex // guards all and the results
	var asking sync.WaitGroup
	for addr, led := range byLeader(s.metadata, partitions, s.fail) {
		asking.Go(func() {
			var found map[connection.TopicPartition]connection.Bounds
			var failed map[connection.TopicPartition]error
			err := s.handle.Borrow(ctx, addr, connection.RequestTimeout, func(ctx context.Context, c *connection.Conn) (err error) {
				found, failed, err = c.ListBounds(ctx, sarama.OffsetOldest, led)
				return err
			})
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(all, found)
			for _, p := range led {
				if err := cmp.Or(err, failed[p]); err != nil {
					s.fail(p, err)
				}
			}
		})
	}
	asking.Wait()
	return all
}

// read asks one leader after the other, so that the memory does not grow with their number.
func (s *sample) read(ctx context.Context, windows map[connection.TopicPartition]fetch.Window, each func(*delay.Record) bool) {
	limit := min(cmp.Or(s.options.MaxDecompressedBatch, maxSampledBatch), maxSampledBatch)
	answered := func(rec *delay.Record) bool {
		s.results[rec.Topic].Answered = true
		return each(rec)
	}
	s.atLeaders(ctx, s.metadata, slices.Collect(maps.Keys(windows)), func(ctx context.Context, c *connection.Conn, led []connection.TopicPartition) error {
		var own []fetch.Window
		for _, p := range led {
			own = append(own, windows[p])
		}
		return fetch.Conn{Conn: c}.Sample(ctx, own, limit, answered, s.fail)
	}, s.fail)
}
