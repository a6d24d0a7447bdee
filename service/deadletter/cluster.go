package deadletter

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/deadletter/internal/refetch"
)

// A replay's Producer returns these errors, or a RefusedError.
var (
	// ErrReplaced means that another process has fenced this producer. Nothing was written.
	ErrReplaced = errors.New("another process has taken over the replay of this topic")
	// ErrInDoubt means that the transaction may or may not have committed. To find out, call Producer.Own, which
	// returns the committed progress.
	ErrInDoubt = errors.New("the outcome of the last transaction is unknown")
	// ErrStuck means that nothing was written, and that retries will fail until an operator acts.
	ErrStuck = errors.New("the brokers reject the records")
	// ErrNoTopic means that the dead-letter topic was deleted, so the replay cannot commit its progress as an offset of that
	// topic. Nothing was written.
	ErrNoTopic = errors.New("the dead-letter topic does not exist any more")
)

// RefusedError lists the records of a Producer.Send call that the brokers rejected permanently. The
// transaction wrote nothing.
type RefusedError struct {
	Why map[int]string // the reason, by index of the record
}

// Error implements error.
func (e *RefusedError) Error() string { return fmt.Sprintf("%d records were refused", len(e.Why)) }

// Cluster holds the Kafka clients that Operations and Replayer need.
type Cluster struct {
	Records kafkaio.Recaller
	Outlets Producers
	Topics  Topics
	// Chart lists topics and their offsets. A query uses it to return an error if its filter names a topic that is misspelt or
	// not yet read into the store. If Chart is nil, such a query returns an empty result.
	Chart OffsetLister
	// Checkpoints reads a topic's committed checkpoints. Unlike Producer.Own, it fences no running replay. An error is retriable
	// unless it is ErrStuck. If Checkpoints is nil, a new replay can repeat what a restored store has forgotten.
	Checkpoints func(ctx context.Context, topic string) ([]Checkpoint, error)
	// Partitioner returns the partitioner for a replay's target topic. The default is delay.Murmur2.
	Partitioner func(target string) delay.Partitioner
	// SizeLimit returns the size from which a topic may refuse a batch. An error is retriable. It may be nil.
	SizeLimit func(ctx context.Context, topic string) (int, error)
	// Controls makes replays obey the pauses and rate limits of their target topics. If it is nil, replays ignore both.
	Controls Controls
	// Close closes the connections. If it is nil, the caller must close them.
	Close func()
}

func (c Cluster) close() {
	if c.Close != nil {
		c.Close()
	}
}

// Topics provides topic metadata.
type Topics interface {
	// Look returns the metadata of the named topics.
	Look(ctx context.Context, names ...string) (map[string]TopicFacts, error)
}

// TopicFacts is the metadata of one topic.
type TopicFacts struct {
	ID      offset.TopicID // zero on brokers without topic ids
	Missing bool
	Closed  string // why the topic is not writable; empty if it is
}

// Producers opens the transactional producer that replays a given dead-letter topic.
type Producers interface {
	Open(topic string) (Producer, error)
}

// Producer is the transactional producer that replays one dead-letter topic. One process at a time owns its
// transactional id.
type Producer interface {
	// Own takes over the transactional id, and waits for any open transaction to end. It returns the committed replay
	// progress of each partition, or ErrReplaced if another process has fenced this producer.
	Own(ctx context.Context) ([]Checkpoint, error)
	// Send commits records and their checkpoint in one transaction. An error is retriable unless it is a RefusedError,
	// ErrReplaced, ErrInDoubt, ErrStuck or ErrNoTopic. If ctx ends, Send aborts the transaction if it still can. If a
	// record's Tag is a *delay.Position, Send may set it to the position at which the record was written.
	Send(ctx context.Context, records []delay.Outgoing, m Checkpoint) error
	Close(ctx context.Context) error
}

// Checkpoint is a replay's progress in one partition of a dead-letter topic. It is stored as an offset commit
// in the same transaction as the replayed records.
type Checkpoint struct {
	Partition int32
	Below     int64 // the replay has sent or skipped every selected dead letter below this offset
	Replay    string
	TopicID   offset.TopicID // the id of the dead-letter topic
}

const checkpointPrefix = "replay="

var errNotCheckpoint = errors.New("is not a replay checkpoint")

// Text encodes the checkpoint as offset commit metadata.
func (m Checkpoint) Text() string {
	return checkpointPrefix + m.Replay + " topic=" + m.TopicID.String()
}

// ParseCheckpoint decodes a replay's progress from a committed offset and its metadata. It fails if the metadata is not a replay's.
func ParseCheckpoint(partition int32, below int64, text string) (Checkpoint, error) {
	m := Checkpoint{Partition: partition, Below: below}
	replay, topic, ok := strings.Cut(strings.TrimPrefix(text, checkpointPrefix), " topic=")
	if !ok || !strings.HasPrefix(text, checkpointPrefix) {
		return Checkpoint{}, fmt.Errorf("%q %w", text, errNotCheckpoint)
	}
	id, err := base64.RawURLEncoding.DecodeString(topic)
	if err != nil || len(id) != len(m.TopicID) {
		return Checkpoint{}, fmt.Errorf("%q %w", text, errNotCheckpoint)
	}
	m.Replay = replay
	copy(m.TopicID[:], id)
	return m, nil
}

// recreated reports whether the topic was deleted or recreated. Recreation is undetectable without
// topic ids.
func (c Cluster) recreated(ctx context.Context, log Log) (bool, error) {
	facts, err := c.Topics.Look(ctx, log.Topic)
	return facts[log.Topic].replaces(log), err
}

// replaces reports whether the topic that log belongs to has been deleted or recreated.
func (f TopicFacts) replaces(log Log) bool { return f.Missing || !f.ID.Matches(log.TopicID) }

// refetcher returns a reader that fetches a partition's records by offset. The caller must set the reader's Found
// and Missing callbacks.
func (c Cluster) refetcher(log Log, timeout time.Duration) *refetch.Reader {
	return &refetch.Reader{
		Records: c.Records, Topic: log.Topic, Partition: log.Partition, TopicID: log.TopicID,
		Timeout: timeout, ErrNoResponse: ErrBrokers,
		Recreated: func(ctx context.Context) (bool, error) { return c.recreated(ctx, log) },
	}
}
