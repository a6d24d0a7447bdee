package deadletter

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

// How an Outlet refuses, beside a RefusedError.
var (
	// ErrReplaced: another process has taken the topic over. Nothing was written.
	ErrReplaced = errors.New("another process has taken over the replay of this topic")
	// ErrInDoubt: all is written or nothing. Own says which.
	ErrInDoubt = errors.New("the outcome of the last transaction is unknown")
	// ErrStuck: nothing was written, and it does not help to try again before somebody acts.
	ErrStuck = errors.New("the brokers reject the records")
	// ErrNoTopic: the dead-letter topic is deleted, so nothing can be marked there, and nothing
	// was written.
	ErrNoTopic = errors.New("the dead-letter topic does not exist any more")
)

// RefusedError names the records of a Send that can never be written. Nothing was.
type RefusedError struct {
	Why map[int]string // by index
}

// Error implements error.
func (e *RefusedError) Error() string { return fmt.Sprintf("%d records were refused", len(e.Why)) }

// Cluster is what a replay needs of the brokers.
type Cluster struct {
	Records scheduler.Recaller
	Outlets Outlets
	Topics  Topics
	// Chart lets a desk refuse misspelt and unread topics. Nil: they select nothing.
	Chart Chart
	// Close ends the connections. Nil: that is not the desk's business.
	Close func()
}

func (c Cluster) close() {
	if c.Close != nil {
		c.Close()
	}
}

// Topics says what topics there are.
type Topics interface {
	// Look describes topics by name.
	Look(ctx context.Context, names ...string) (map[string]TopicFacts, error)
}

// TopicFacts are what matters of a topic.
type TopicFacts struct {
	ID      offset.TopicID // zero where the brokers are too old to have them
	Missing bool
	Closed  string // why we may not write to it; empty: we may
}

// Outlets opens the way out for the dead letters of one topic.
type Outlets interface {
	Open(topic string) (Outlet, error)
}

// Outlet writes the records of one dead-letter topic in transactions, under a name that one
// process has at a time.
type Outlet interface {
	// Own takes the name, unless somebody has taken it from us, which is ErrReplaced. It waits
	// until what was left open under it has ended, and says how far the partitions are done.
	Own(ctx context.Context) ([]Mark, error)
	// Send writes records and how far their partition is done with them, all or nothing. Any
	// error but those above may pass. Once ctx has ended it is given up, if it still can be.
	// It may report where a record was written through a Tag that is a *delay.Position.
	Send(ctx context.Context, records []delay.Outgoing, m Mark) error
	Close(ctx context.Context) error
}

// Mark is how far a replay is done with a partition. It is in the same transaction as the
// records that were sent.
type Mark struct {
	Partition int32
	Below     int64 // whatever the replay has taken below it is done
	Replay    string
	TopicID   offset.TopicID // of the dead-letter topic
}

const markPrefix = "replay="

var errMark = errors.New("is not a replay checkpoint")

// Text is the mark without partition and offset, for the metadata of a commit.
func (m Mark) Text() string { return markPrefix + m.Replay + " topic=" + m.TopicID.String() }

// ParseMark reads a commit. One that is no replay's is an error.
func ParseMark(partition int32, below int64, text string) (Mark, error) {
	m := Mark{Partition: partition, Below: below}
	replay, topic, ok := strings.Cut(strings.TrimPrefix(text, markPrefix), " topic=")
	if !ok || !strings.HasPrefix(text, markPrefix) {
		return Mark{}, fmt.Errorf("%q %w", text, errMark)
	}
	id, err := base64.RawURLEncoding.DecodeString(topic)
	if err != nil || len(id) != len(m.TopicID) {
		return Mark{}, fmt.Errorf("%q %w", text, errMark)
	}
	m.Replay = replay
	copy(m.TopicID[:], id)
	return m, nil
}
