package setup

import (
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/offset"
	"delay-scheduler/kafka"
)

// ProgressLog returns the client of the group's progress topic. reg may be nil.
func ProgressLog(c *config.Config, cluster kafka.Options, reg prometheus.Registerer) (*kafka.ProgressLog, error) {
	return kafka.NewProgressLog(kafka.ProgressOptions{Options: cluster, Topic: c.ProgressTopic(), DefaultTopic: c.DefaultProgressTopic()}, reg)
}

// ProgressReadCloser is a reader of the progress topic that must be closed.
type ProgressReadCloser interface {
	offset.ProgressReader
	Close()
}

// ProgressReader returns a reader of the progress topic for the command-line tools. It works even if
// progress.enabled is false, and connects at the first read.
func ProgressReader(c *config.Config) (ProgressReadCloser, error) {
	l, err := ProgressLog(c, Cluster(c, zap.NewNop()), nil)
	if err != nil {
		return nil, err
	}
	return l, nil
}
