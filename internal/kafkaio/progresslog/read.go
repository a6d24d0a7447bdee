package progresslog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/offset"
)

// batchLimit bounds a decompressed batch. A larger one cannot be a progress record.
const batchLimit = 4 * offset.MaxProgressRecord

// ReadProgress returns the value of the progress record at an address. See progresslog.Log.ReadProgress.
func (l *Log) ReadProgress(ctx context.Context, at offset.Address) ([]byte, error) {
	ctx, cancel := l.scope(ctx)
	defer cancel()
	at.Topic = cmp.Or(at.Topic, l.opts.DefaultTopic)
	record, err := l.read(ctx, at)
	if err == nil {
		l.metrics.recordsRead.Inc()
		l.metrics.bytesRead.Add(float64(len(record.Key) + len(record.Value)))
		return record.Value, nil
	}
	countError(l.metrics.readErrors, err)
	if !errors.Is(err, offset.ErrProgressGone) {
		err = withFix(err, "Read")
	}
	return nil, fmt.Errorf("read progress at %v: %w", at, err)
}

// read reads the progress record at an address. The first attempt uses cached metadata, which may name a stale leader.
// The record is therefore reported as lost only after a retry with metadata on which the brokers agree.
func (l *Log) read(ctx context.Context, at offset.Address) (record delay.Record, err error) {
	if !delay.ValidTopic(at.Topic) || at.Partition < 0 || at.Offset < 0 {
		return record, gone(errors.New("there can be no such record"))
	}
	v, err := l.metadata.get(ctx, at.Topic, time.Time{}, false)
	if err != nil {
		return record, err
	}
	if record, err = l.readAt(ctx, v, at, false); err == nil {
		return record, nil
	}
	for _, pause := range retryPauses {
		after := time.Now()
		if !wait.Sleep(ctx, pause) {
			break
		}
		record, again := l.readConfirmed(ctx, at, after)
		if again == nil || errors.Is(again, offset.ErrProgressGone) || Refused(again) {
			return record, again
		}
		if ctx.Err() == nil {
			err = again
		}
	}
	return record, interrupted(ctx, err)
}

// interrupted combines the error of an ended ctx with the last real failure, which is more informative.
func interrupted(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		return fmt.Errorf("%w, after: %v", cause, err) //nolint:errorlint // the failure is not final, so it must not match
	}
	return err
}

func (l *Log) readConfirmed(ctx context.Context, at offset.Address, after time.Time) (delay.Record, error) {
	v, doubt := l.metadata.confirmed(ctx, at.Topic, after)
	if doubt != nil {
		// The brokers did not confirm who the leader is. Try the read anyway: their agreement is needed only to report a
		// record as lost.
		if v, err := l.metadata.get(ctx, at.Topic, after, false); err == nil {
			if record, err := l.readAt(ctx, v, at, false); err == nil {
				return record, nil
			}
		}
		return delay.Record{}, doubt
	}
	_, exists := v.topic.Partitions[at.Partition]
	switch {
	case v.missing():
		return delay.Record{}, gone(connection.ErrUnknownTopic)
	case v.topic.Err == nil && len(v.topic.Partitions) > 0 && !exists:
		return delay.Record{}, gone(fmt.Errorf("the topic has only %d partitions, so it was recreated", len(v.topic.Partitions)))
	}
	return l.readAt(ctx, v, at, true)
}

func (l *Log) readAt(ctx context.Context, v *view, at offset.Address, confirmed bool) (record delay.Record, err error) {
	if err := v.usable(); err != nil {
		return record, err
	}
	addr, ok := v.leader(at.Partition)
	if !ok {
		return record, connection.ErrNoLeader
	}
	err = l.readers.Borrow(ctx, addr, connection.RequestTimeout, func(ctx context.Context, conn *connection.Conn) (err error) {
		c := fetch.Conn{Conn: conn}
		record, err = c.UncommittedAt(ctx, at.Topic, at.Partition, at.Offset, batchLimit)
		switch {
		case !confirmed:
		case errors.Is(err, fetch.ErrNoRecord):
			return gone(err)
		case errors.Is(err, fetch.ErrOutOfRange), errors.Is(err, fetch.ErrNotVisible):
			return outsideLog(ctx, c, at)
		}
		return err
	})
	return record, err
}

// outsideLog finds out why the leader returned no record for an offset: the record is lost, or not visible yet.
// The high watermark cannot decide that, because on a new leader it lags behind the log. So outsideLog also fetches the next
// offset, which is out of range only if the log really ends before the record.
func outsideLog(ctx context.Context, c fetch.Conn, at offset.Address) error {
	_, next := c.UncommittedAt(ctx, at.Topic, at.Partition, at.Offset+1, batchLimit)
	// Only a leader answers ListOffsets; a follower may answer a fetch.
	b, err := c.Bounds(ctx, connection.TopicPartition{Topic: at.Topic, Partition: at.Partition})
	switch {
	case err != nil:
		return err
	case at.Offset < b.Start:
		return gone(fmt.Errorf("the log starts at offset %d, after retention or DeleteRecords", b.Start))
	case at.Offset >= b.End && errors.Is(next, fetch.ErrOutOfRange):
		return gone(fmt.Errorf("the log ends at offset %d, so it was truncated or the topic was recreated", b.End))
	}
	return fetch.ErrNotVisible
}

func gone(why error) error { return fmt.Errorf("%w: %w", offset.ErrProgressGone, why) }
