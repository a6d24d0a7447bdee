package setup

import (
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/progresslog"
	"delay-scheduler/internal/offset"
)

// ProgressLog returns the client of the group's progress topic. reg may be nil.
func ProgressLog(c *config.Config, cluster connection.Options, reg prometheus.Registerer) (*progresslog.Log, error) {
	return progresslog.New(progresslog.Options{Options: cluster, Topic: c.ProgressTopic(), DefaultTopic: c.DefaultProgressTopic()}, reg)
}

// ProgressReadCloser is a reader of the progress topic that must be closed.
type ProgressReadCloser interface {
	offset.ProgressReader
	Close()
}

// ProgressReader returns a reader of the progress topic for the command-line tools. It connects at the first read.
func ProgressReader(c *config.Config) (ProgressReadCloser, error) {
	l, err := ProgressLog(c, Cluster(c, zap.NewNop()), nil)
	if err != nil {
		return nil, err
	}
	return l, nil
}
