package deadletter

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/deadletter/internal/refetch"
)

// A replay's Producer returns these errors, or a RefusedError.
var (
	// ErrReplaced means that another process has taken over. It finds out what was written.
	ErrReplaced = errors.New("another process has taken over the replay of this topic")
	// ErrInDoubt means that records without a position may be written. To find out, call Producer.Own, and then Producer.Find if
	// the checkpoint has an intent.
	ErrInDoubt = errors.New("the outcome of the last batch is unknown")
	// ErrStuck means that retries will fail until an operator acts.
	ErrStuck = errors.New("the brokers reject the records")
	// ErrNoTopic means that the dead-letter topic was deleted, so the replay cannot commit its progress as an offset of that topic.
	ErrNoTopic = errors.New("the dead-letter topic does not exist any more")
	// ErrUnverifiable means that a search may have missed records that were written.
	ErrUnverifiable = errors.New("the targets no longer show what the last batch wrote")
)

// RefusedError lists the records of a Producer.Send call that the brokers rejected permanently.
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
	// Partitioner returns the partitioner for a replay's target topic. It fails only if ctx ends. The default is delay.Murmur2.
	Partitioner func(ctx context.Context, target string) (delay.Partitioner, error)
	// Transactional returns why a replay writes to a topic in transactions, or "". It may be nil.
	Transactional func(ctx context.Context, topic string) (why string, err error)
	// SizeLimit returns the size from which a topic may abort a transaction, or 0. An error is retriable. It may be nil.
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

// Producers opens the producer that replays a given dead-letter topic.
type Producers interface {
	Open(topic string) (Producer, error)
	// KeptFor returns how long the brokers keep a checkpoint (offsets.retention.minutes), or 0 if they do not tell.
	KeptFor(ctx context.Context) (time.Duration, error)
}

// Producer replays one dead-letter topic. One process at a time owns the topic.
type Producer interface {
	// Fence ends the transaction that an earlier owner may have left open, and keeps it from beginning another.
	Fence(ctx context.Context) error
	// Own takes the topic over, and returns the checkpoint of each partition. A later call returns ErrReplaced if another process
	// has taken over since.
	Own(ctx context.Context) ([]Checkpoint, error)
	// Send writes records and then commits their checkpoint. Each Tag is a *delay.Position, which Send sets once the record is
	// written, even if it then fails. It leaves out the records that have a position. The offset is negative if it is unknown.
	// An error is retriable unless it is a RefusedError, ErrReplaced, ErrInDoubt, ErrStuck or ErrNoTopic.
	Send(ctx context.Context, records []delay.Outgoing, m Checkpoint) error
	// Find waits until no write of the intent in m can be in flight, and returns where the targets have its records, by the offset of
	// the dead letter. With ErrUnverifiable the result may be incomplete. Other errors are retriable, except ErrStuck.
	Find(ctx context.Context, m Checkpoint) (map[int64]delay.Position, error)
	// EndIntent removes the intent, if any, that the replay of m has in the partition of m. It leaves the progress as it is.
	EndIntent(ctx context.Context, m Checkpoint) error
	Close(ctx context.Context) error
}

// Checkpoint is a replay's progress in one partition of a dead-letter topic. It is stored as an offset commit.
type Checkpoint struct {
	Partition int32
	Below     int64 // the replay has sent or skipped every selected dead letter below this offset
	Replay    string
	TopicID   offset.TopicID // the id of the dead-letter topic
	// Intent is set while any of the dead letters from Below to Until may be sent. It tells the Producer where to search, and has no spaces.
	Intent string
	Until  int64
}

const (
	checkpointPrefix = "replay="
	// intentPrefix follows the replay's id. Release 1.1.0 takes the two for another store's replay, so it refuses to send and shows this.
	intentPrefix = " needs-1.2.0 until="
)

var errNotCheckpoint = errors.New("is not a replay checkpoint")

// Text encodes the checkpoint as offset commit metadata.
func (m Checkpoint) Text() string {
	text := checkpointPrefix + m.Replay
	if m.Intent != "" {
		text += intentPrefix + strconv.FormatInt(m.Until, 10) + " " + m.Intent
	}
	return text + " topic=" + m.TopicID.String()
}

// ParseCheckpoint decodes a replay's progress from a committed offset and its metadata. It fails if the metadata is not a replay's.
func ParseCheckpoint(partition int32, below int64, text string) (Checkpoint, error) {
	m := Checkpoint{Partition: partition, Below: below}
	invalid := fmt.Errorf("%q %w", text, errNotCheckpoint)
	replay, topic, ok := strings.Cut(strings.TrimPrefix(text, checkpointPrefix), " topic=")
	if !ok || !strings.HasPrefix(text, checkpointPrefix) {
		return Checkpoint{}, invalid
	}
	id, err := base64.RawURLEncoding.DecodeString(topic)
	if err != nil || len(id) != len(m.TopicID) {
		return Checkpoint{}, invalid
	}
	copy(m.TopicID[:], id)
	replay, intent, open := strings.Cut(replay, intentPrefix)
	m.Replay = replay
	if !open {
		return m, nil
	}
	until, intent, _ := strings.Cut(intent, " ")
	m.Intent = intent
	if m.Until, err = strconv.ParseInt(until, 10, 64); err != nil || intent == "" {
		return Checkpoint{}, invalid
	}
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
