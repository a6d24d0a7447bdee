package state

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/logread"
	"delay-scheduler/internal/offset"
)

// ErrHidden means that the DESCRIBE ACL on the state topic is missing, so it is unknown whether the topic
// exists.
var ErrHidden = fmt.Errorf("%w: grant READ and WRITE on it (scheduler topics acls --pause)", connection.ErrForbidden)

// ErrLayout means that the state topic has several partitions, so its records have no total order.
var ErrLayout = errors.New("delete it, and create it again with one (scheduler topics create --pause)")

// Topic is the state topic's name with the clients that reach it.
type Topic struct {
	Name    string
	Cluster connection.Options
	Admin   *kafkaadmin.Admin
	Log     *zap.Logger // gets warnings about invalid records
}

// Reader loads the state topic and then follows it. Call Load first. It is not safe for concurrent use.
type Reader struct {
	topic   Topic
	id      offset.TopicID    // zero if the brokers report none; checkpoints are then not used
	bounds  kafkaadmin.Bounds // when the reader was opened
	fetcher *fetch.Fetcher
	stream  kafkaio.Stream
	// Position is the offset after the last record read.
	Position int64

	changes      changes
	resumes      map[string]Resume // derived from changes; nil if it is out of date
	checkpointed int64             // the offset up to which the topic's last checkpoint reaches
	offered      json.RawMessage   // the last result of Checkpoint
	offeredAt    int64             // the Position at which it was made
}

// Bounds returns the topic's start and end offsets, and checks that it has one partition. The error wraps
// connection.ErrUnknownTopic if the topic is missing, and ErrHidden if it may not be described.
func (t Topic) Bounds(ctx context.Context) (kafkaadmin.Bounds, error) {
	bounds, err := t.Admin.Bounds(ctx, t.Name)
	switch {
	case errors.Is(err, connection.ErrForbidden):
		err = fmt.Errorf("read the state topic %s: %w", t.Name, ErrHidden)
	case err == nil && len(bounds) != 1:
		err = fmt.Errorf("the state topic %s has %d partitions: %w", t.Name, len(bounds), ErrLayout)
	}
	return bounds[0], err
}

// Open returns a Reader. It fails as Bounds does.
func (t Topic) Open(ctx context.Context) (*Reader, error) {
	bounds, err := t.Bounds(ctx)
	if err != nil {
		return nil, err
	}
	states, err := t.Admin.DescribeTopics(ctx, t.Name)
	if err != nil {
		return nil, err
	}
	return &Reader{topic: t, id: states[t.Name].ID, bounds: bounds}, nil
}

// Decisions returns the paused targets and tenants, and the resumes. Its errors include those of Bounds.
func (t Topic) Decisions(ctx context.Context) (Decisions, error) {
	d := NewDecisions()
	r, err := t.Open(ctx)
	if err != nil {
		return d, err
	}
	defer r.Close()
	err = r.load(ctx, 0, d.Apply)
	d.Resumes = r.Resumes()
	return d, err
}

// seek starts reading at an offset. It uses a new connection, because the previous one may be in a long poll.
func (r *Reader) seek(from int64) (err error) {
	r.Close()
	if r.fetcher, err = fetch.New(fetch.Options{Options: r.topic.Cluster}, zap.NewNop(), nil); err != nil {
		return err
	}
	r.stream = r.fetcher.Open(r.topic.Name, 0, from)
	r.Position = from
	return nil
}

// Next waits for one batch, which may be empty, and calls the function each for every pause, resume and report in it.
// After an error the reader may have missed records, so the caller must load the topic again.
func (r *Reader) Next(ctx context.Context, each func(Entry)) error {
	var bad *badRecord // Warn once per batch, so that a topic full of invalid records does not flood the log.
	err := r.nextBatch(ctx, func(rec *delay.Record) {
		e, err := Parse(rec)
		switch {
		case err != nil:
			bad = cmp.Or(bad, &badRecord{rec.Offset, err})
			return
		case e.Report == nil:
			r.changes.add(rec, e)
			if !e.IsTenant() || e.Pause == nil { // Pausing thousands of tenants must not rebuild the resumes each time.
				r.resumes = nil
			}
		case e.Report.Checkpoint != nil:
			last, _, _ := parseCheckpoint(e, r.id)
			r.checkpointed = max(r.checkpointed, last.Below)
		}
		if e.Resumed.IsZero() {
			each(e)
		}
	})
	r.warn(bad)
	return err
}

func (r *Reader) nextBatch(ctx context.Context, each func(*delay.Record)) error {
	b, err := logread.Next(ctx, r.stream, nil)
	defer b.GiveBack()
	err = cmp.Or(err, b.Err)
	if err == nil && (b.Truncated || b.Lost > 0) {
		err = errors.New("records were truncated or deleted")
	}
	if err != nil {
		return fmt.Errorf("read the state topic %s: %w", r.topic.Name, err)
	}
	for i := range b.Records {
		each(&b.Records[i])
	}
	r.Position = b.Next
	return nil
}

type badRecord struct {
	offset int64
	err    error
}

func (r *Reader) warn(bad *badRecord) {
	if bad != nil {
		r.topic.Log.Warn("ignoring a bad record in the state topic", zap.String("topic", r.topic.Name), zap.Int64("offset", bad.offset), zap.Error(bad.err))
	}
}

// Close ends the reader's connections.
func (r *Reader) Close() {
	if r.stream != nil {
		r.stream.Close()
		r.fetcher.Close()
		r.stream = nil
	}
}
