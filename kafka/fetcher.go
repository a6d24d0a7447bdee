package kafka

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/forward"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler"
)

// DefaultHangingAfter is how long a transaction may stay open before a Fetcher reports it as hanging, by default.
const DefaultHangingAfter = fetch.DefaultHangingAfter

// FetchOptions configure a Fetcher.
type FetchOptions struct {
	Options
	// MaxWait is how long a broker holds a request for records to arrive. Default: 500 ms.
	MaxWait time.Duration
	// MaxBytes limits one response. Default: 16 MiB.
	MaxBytes int32
	// PartitionBytes limits one partition's share of a response. A larger batch is fetched
	// alone. Default: 1 MiB.
	PartitionBytes int32
	// HangingAfter is how long a transaction may stay open before the fetcher reports it as hanging. Default: 30 s.
	HangingAfter time.Duration
	// IdleInterval is how often a stream without new records delivers an empty batch. The batch may come up
	// to MaxWait later. Default and minimum: 3 s.
	IdleInterval time.Duration
	// PollInterval allows one long poll of a broker in each such interval of the clock. A longer one saves CPU time, but delays new
	// records by up to that long. It does not apply to partitions that are catching up, and a call of HighWatermark starts the
	// next poll at once. Default: none.
	PollInterval time.Duration
	// BufferBytes limits the memory of fetch responses for lagging partitions, summed over all brokers. A response counts from
	// its request until its batches are released (Batch.Release), but for at most half a second. Responses for Recall have a
	// separate limit of the same size, but of two to three times RecallBytes if that is set. Default: no limit.
	BufferBytes int64
	// RecallBytes limits one response for Recall. Default: MaxBytes.
	RecallBytes int32
}

func (o FetchOptions) forFetcher() fetch.Options {
	return fetch.Options{
		Options: o.forConnection(), MaxWait: o.MaxWait, MaxBytes: o.MaxBytes,
		PartitionBytes: o.PartitionBytes, HangingAfter: o.HangingAfter, IdleInterval: o.IdleInterval, PollInterval: o.PollInterval,
		BufferBytes: o.BufferBytes, RecallBytes: o.RecallBytes,
	}
}

// Fetcher reads partitions with read_committed isolation. Each stream (an open partition) fetches one batch ahead
// of its reader, within FetchOptions.BufferBytes.
type Fetcher fetch.Fetcher

var (
	_ scheduler.Log         = (*Fetcher)(nil)
	_ scheduler.Resumer     = (*Fetcher)(nil)
	_ scheduler.Recaller    = (*Fetcher)(nil)
	_ scheduler.Watermarker = (*Fetcher)(nil)
)

// NewFetcher returns a fetcher, which connects when a partition is opened.
func NewFetcher(o FetchOptions, log *zap.Logger, reg prometheus.Registerer) (*Fetcher, error) {
	f, err := fetch.New(o.forFetcher(), log, reg)
	return (*Fetcher)(f), err
}

// Open starts reading a partition at an offset. Failures arrive as batches with an Err. The stream fetches
// more only after the caller has received its last batch.
func (f *Fetcher) Open(topic string, partition int32, from int64) scheduler.Stream {
	return f.OpenLog(topic, partition, offset.TopicID{}, from)
}

// OpenLog is like Open, but reads nothing if the topic's id differs from id, as it does after the topic was
// recreated.
func (f *Fetcher) OpenLog(topic string, partition int32, id offset.TopicID, from int64) scheduler.Stream {
	return f.Resume(topic, partition, id, from, offset.Position{})
}

// Resume continues reading a partition, like OpenLog.
// It also checks that the log was not truncated below the furthest position that the caller has read (reached).
func (f *Fetcher) Resume(topic string, partition int32, id offset.TopicID, from int64, reached offset.Position) scheduler.Stream {
	return (*fetch.Fetcher)(f).Resume(topic, partition, id, from, reached)
}

// ResumeSparse is like Resume, but leaves out unwanted offsets below reached, and fetches few of them. skipTo returns the first
// wanted offset from a given one on, and is called on the stream's goroutine. Nothing is left out if skipTo is nil, if reached
// has no leader epoch, or after a truncation.
func (f *Fetcher) ResumeSparse(topic string, partition int32, id offset.TopicID, from int64, reached offset.Position,
	skipTo func(offset int64) int64,
) scheduler.Stream {
	return (*fetch.Fetcher)(f).ResumeSparse(topic, partition, id, from, reached, skipTo)
}

// Recall reads offset ranges of a partition again, on a separate connection. It implements
// scheduler.Recaller.
func (f *Fetcher) Recall(topic string, partition int32, id offset.TopicID, ranges []scheduler.Range) scheduler.Stream {
	return (*fetch.Fetcher)(f).Recall(topic, partition, id, ranges)
}

// HighWatermark asks a partition's leader for its high watermark. Concurrent calls share one request per broker.
// It implements scheduler.Watermarker.
func (f *Fetcher) HighWatermark(ctx context.Context, topic string, partition int32, id offset.TopicID) (int64, error) {
	return (*fetch.Fetcher)(f).HighWatermark(ctx, topic, partition, id)
}

// Troubles lists the brokers that throttle the fetcher because of a quota.
func (f *Fetcher) Troubles() []forward.Trouble { return (*fetch.Fetcher)(f).Troubles() }

// Close ends all streams and connections and waits for their goroutines.
func (f *Fetcher) Close() { (*fetch.Fetcher)(f).Close() }
