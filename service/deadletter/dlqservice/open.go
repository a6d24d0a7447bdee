package dlqservice

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/store"
	"delay-scheduler/service/recordview/contentfilter"
)

// ErrStoreMissing means that the SQLite file of the incident store does not exist yet.
var ErrStoreMissing = errors.New("there is no incident store")

// OpenStore opens the configured incident store for a command. It never creates the SQLite file. progress and retries may be nil.
func OpenStore(ctx context.Context, c *config.Config, progress func(deadletter.ScanStatus), retries deadletter.RetrySearch, log *zap.Logger) (deadletter.Operations, error) {
	path := sqlitePath(c)
	if _, err := os.Stat(path); path != "" && errors.Is(err, os.ErrNotExist) {
		if abs, err := filepath.Abs(path); err == nil {
			path = abs // Show the absolute path, because the usual cause is a wrong working directory.
		}
		return nil, fmt.Errorf("%w at %s (dead_letters.data_dir): create it with scheduler dlq run, "+
			"name a running service with --server or dead_letters.server, or read the topics directly with --scan (a replay then needs --again)", ErrStoreMissing, path)
	}
	_, ops, err := openOperations(ctx, c, true, progress, retries, log)
	return ops, err
}

// OpenScan reads the dead-letter topics directly, without a store. progress may be nil.
func OpenScan(c *config.Config, progress func(deadletter.ScanStatus), log *zap.Logger) (deadletter.Operations, error) {
	options, err := operationsOptions(c, true, log)
	if err != nil {
		return nil, err
	}
	// Replays with --scan are unknown to the incident store, so they commit their progress in a consumer group of their own.
	cluster, err := replayCluster(c, setup.ReplayGroup(c)+".scan", log)
	if err != nil {
		return nil, err
	}
	closeReplay := cluster.Close
	scan, err := newClients(fetch.Options{Options: setup.Cluster(c, log), MaxBytes: maxFetchBytes, PartitionBytes: maxPartitionBytes}, log)
	if err != nil {
		closeReplay()
		return nil, err
	}
	cluster.Close = func() {
		closeReplay()
		scan.close()
	}
	scanner := deadletter.NewScanner(deadletter.ScanOptions{
		Topics: c.DeadLetters.Topics, Optional: slices.Concat(c.DeadLetterPatterns(), c.DeadLetterTopics()),
		Mask: c.DeadLetters.Mask, Schemas: options.Schemas, Progress: progress,
	}, scan.fetcher, lister{metadata{scan.admin}, c})
	return deadletter.NewScanOperations(options, scanner, cluster, log), nil
}

// openOperations opens the incident store and returns it with the Operations that use it. Closing the Operations closes the store.
func openOperations(
	ctx context.Context, c *config.Config, local bool, progress func(deadletter.ScanStatus), retries deadletter.RetrySearch, log *zap.Logger,
) (*store.Store, deadletter.StoreOperations, error) {
	options, err := operationsOptions(c, local, log)
	if err != nil {
		return nil, nil, err
	}
	options.Progress = progress
	options.FindRetries = retries
	var cacheMiB int
	if local {
		cacheMiB = commandCacheMiB
	}
	s, err := openStore(ctx, c, cacheMiB, log)
	if err != nil {
		return nil, nil, err
	}
	cluster, err := replayCluster(c, setup.ReplayGroup(c), log)
	if err != nil {
		return nil, nil, errors.Join(err, s.Close())
	}
	return s, deadletter.NewOperations(options, s, cluster, log), nil
}

// operationsOptions builds the options for deadletter.Operations. local is true for the command line and false for the HTTP API. Only on
// the command line may a replay run a program that the user names (a precheck), or a filter read any number of records.
func operationsOptions(c *config.Config, local bool, log *zap.Logger) (deadletter.Options, error) {
	sources, err := setup.NewSources(c)
	if err != nil {
		return deadletter.Options{}, err
	}
	schemas, err := setup.SchemaRegistry(c, log)
	var maxCandidates int64
	if !local {
		maxCandidates = contentfilter.MaxCandidates
	}
	return deadletter.Options{
		ReplayerOptions: deadletter.ReplayerOptions{
			Limit: int32(c.DeadLetters.ReplayLimit), Prechecks: local, Edits: c.DeadLetters.AllowEdits, Layouts: c, SourceRules: dueTimeRules(c),
			Retention: c.DeadLetters.Retention, IsSchedules: c.IsScheduleTopic,
		},
		Places: deadletter.Places{
			IsDeadLetter: c.IsDeadLetter, IsSource: sources.IsSource,
			IsRateLimited: func(topic string) bool { return sources.LimitFor(topic) >= 0 },
		},
		Mask: c.DeadLetters.Mask, Schemas: schemas, MaxCandidates: maxCandidates,
	}, err
}

const storeFile = "dead-letters.db"

// commandCacheMiB is a command's page cache for SQLite. It reads most pages once, and the operating system caches them too.
const commandCacheMiB = 4

// sqlitePath returns the store's SQLite file, or "" if the store is PostgreSQL.
func sqlitePath(c *config.Config) string {
	if d := &c.DeadLetters; d.Store == "" && d.StoreFile == "" {
		return filepath.Join(d.DataDir, storeFile)
	}
	return ""
}

func openStore(ctx context.Context, c *config.Config, cacheMiB int, log *zap.Logger) (*store.Store, error) {
	d := &c.DeadLetters
	if path := sqlitePath(c); path != "" {
		if err := os.MkdirAll(d.DataDir, 0o700); err != nil {
			return nil, fmt.Errorf("create the directory of the incident store (dead_letters.data_dir): %w", err)
		}
		return store.Open(ctx, store.Options{URL: path, CacheMiB: cacheMiB, Hide: c.IsForeignDeadLetter, Mask: d.Mask}, log)
	}
	url, err := setup.Secret("dead_letters.store", d.Store, d.StoreFile, log)
	if err != nil {
		return nil, err
	}
	return store.Open(ctx, store.Options{URL: url(), CurrentURL: url, Hide: c.IsForeignDeadLetter, Mask: d.Mask}, log)
}
