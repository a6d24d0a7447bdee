// Package setup derives client options, source rules and memory limits from the configuration. It
// opens no connection.
package setup

import (
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
)

// Cluster returns the Kafka options for commands and background work. Reloads of credential files are logged to log.
func Cluster(c *config.Config, log *zap.Logger) connection.Options {
	o := Delivery(c, log)
	o.Background = true
	return o
}

// Delivery is like Cluster, for components that records wait for. Both share the process's connection.Client.
func Delivery(c *config.Config, log *zap.Logger) connection.Options {
	o := connection.Options{
		Brokers: c.Kafka.Brokers, ClientID: c.Kafka.ClientID, Version: c.Kafka.Version,
		MetadataRefresh: c.Kafka.MetadataRefresh, Security: security(c.Kafka, log),
		MaxDecompressedBatch: int64(c.Kafka.MaxDecompressedBatch),
		ProduceTimeout:       c.Forward.RequestTimeout, MaxRequestBytes: int(c.Forward.MaxRequestSize),
		ConnectTimeout: c.Kafka.ConnectTimeout,
	}
	o.Client = sharedClient(o)
	return o
}

// Admin returns an admin client that does not log.
func Admin(c *config.Config) (*kafkaadmin.Admin, error) {
	return kafkaadmin.New(Cluster(c, zap.NewNop()))
}

// Fetcher returns a fetcher without logs or metrics.
func Fetcher(c *config.Config) (*fetch.Fetcher, error) {
	return fetch.New(fetch.Options{Options: Cluster(c, zap.NewNop())}, zap.NewNop(), nil)
}

// SmallFetcher is like Fetcher, for reads that run beside the scheduler and outside memory.budget. Together they decode 4 MiB at a time.
func SmallFetcher(c *config.Config) (*fetch.Fetcher, error) {
	return fetch.New(fetch.Options{Options: Cluster(c, zap.NewNop()), MaxBytes: efficientFetch}, zap.NewNop(), nil)
}

// DLQGroup is the consumer group of the DLQ service.
func DLQGroup(c *config.Config) string { return c.Group.ID + ".dead-letters" }

// ReplayGroup returns the consumer group whose offsets record the progress of dead-letter replays. It has no
// members.
func ReplayGroup(c *config.Config) string { return c.Group.ID + ".replay" }

// ReplayOwnerGroup returns the consumer group whose commits say which process may replay a dead-letter topic.
func ReplayOwnerGroup(c *config.Config) string { return ReplayGroup(c) + ".owner" }
