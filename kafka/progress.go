package kafka

import (
	"context"
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"delay-scheduler/internal/kafkaio/progresslog"
	"delay-scheduler/internal/offset"
)

// ProgressOptions configure a ProgressLog.
type ProgressOptions struct {
	Options
	// Topic is the progress topic that is written to.
	Topic string
	// DefaultTopic is the topic that is read when an offset.Address has no topic name.
	DefaultTopic string
}

// ProgressLog reads and writes a group's progress topic, which stores the completed offsets that do not fit into an offset
// commit. It is safe for concurrent use. Test its errors for
// ErrForbidden and ErrUnknownTopic with errors.Is.
type ProgressLog progresslog.Log

var _ offset.ProgressLog = (*ProgressLog)(nil)

// NewProgressLog returns a progress log that is not connected yet. reg may be nil.
func NewProgressLog(o ProgressOptions, reg prometheus.Registerer) (*ProgressLog, error) {
	l, err := progresslog.New(progresslog.Options{Options: o.forConnection(), Topic: o.Topic, DefaultTopic: o.DefaultTopic}, reg)
	return (*ProgressLog)(l), err
}

// ReadProgress implements offset.ProgressReader. One broker's view of a topic may be stale, so it reports a record
// as lost (offset.ErrProgressGone) only if the brokers agree on the topic's metadata.
func (l *ProgressLog) ReadProgress(ctx context.Context, at offset.Address) ([]byte, error) {
	return (*progresslog.Log)(l).Read(ctx, at)
}

// AppendProgress implements offset.ProgressLog. It may write a record more than once, even if it returns an error.
func (l *ProgressLog) AppendProgress(ctx context.Context, source string, partition int32, key, value []byte) (offset.Address, error) {
	return (*progresslog.Log)(l).Append(ctx, source, partition, key, value)
}

// Close fails the calls in progress and all later ones.
func (l *ProgressLog) Close() { (*progresslog.Log)(l).Close() }

// Refused reports whether an error of a ProgressLog or of Admin.CreateTopic is permanent: unlike an outage,
// it lasts until an operator acts.
func Refused(err error) bool { return progresslog.Refused(err) || errors.Is(err, ErrConfigRefused) }
