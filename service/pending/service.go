// Package pending finds, cancels and reschedules the pending records of a scheduler group.
//
// It works from Kafka alone, so it needs no running scheduler. It reads the group's commits, the progress
// records that they refer to, and then each log as a restarted scheduler would. It makes a change by appending
// a record to the log.
//
// A Service has no state beyond its connection and is safe for concurrent use. Each call reads several
// partitions at a time, and one goroutine owns all the state of a partition.
package pending

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/mask"
	"delay-scheduler/service/recordview/schemaregistry"
)

// DefaultCapacity is the default of Options.Capacity. It takes about 200 MB if every record has a delay-name.
const DefaultCapacity = 1 << 20

// Options configure a Service.
type Options struct {
	// Capacity is how many matching records one call keeps in memory. If more match, the call reads
	// the log several times. Default: DefaultCapacity.
	Capacity int
	// Parallel is how many partitions one call reads at a time. Each needs its own fetch buffers. Default: 8.
	Parallel int
	// MaxCandidates, if positive, is the most pending records that one call may search by content. With more, the call is invalid.
	MaxCandidates int64
	// Cache, if not nil, keeps progress records for later calls. Services of one group may share it.
	Cache *Cache
	// Log gets a line before and after every change. It may be nil.
	Log *zap.Logger
}

// Service lists and changes the pending records of one scheduler group.
type Service struct {
	config   *config.Config
	sources  *setup.Sources
	admin    *kafkaadmin.Admin
	loader   Loader
	mask     *mask.Mask
	schemas  *schemaregistry.Client
	capacity int
	parallel int
	log      *zap.Logger

	maxCandidates int64

	newWriter   func(ctx context.Context, topic string) (writer, error)
	stableGroup func(ctx context.Context) (preflight.Group, error)
}

// New returns a service, which connects at its first call.
func New(c *config.Config, o Options) (*Service, error) {
	sources, err := setup.NewSources(c)
	if err != nil {
		return nil, err
	}
	schemas, err := setup.SchemaRegistry(c, cmp.Or(o.Log, zap.NewNop()))
	if err != nil {
		return nil, err
	}
	admin, err := setup.Admin(c)
	if err != nil {
		return nil, err
	}
	return &Service{
		config: c, sources: sources, admin: admin, loader: NewLoader(c, admin, o.Cache), mask: mask.New(c.DeadLetters.Mask), schemas: schemas,
		capacity: cmp.Or(o.Capacity, DefaultCapacity), parallel: cmp.Or(o.Parallel, defaultParallel), log: cmp.Or(o.Log, zap.NewNop()),
		maxCandidates: o.MaxCandidates,
		newWriter:     func(ctx context.Context, topic string) (writer, error) { return newKafkaWriter(ctx, c, topic) },
		stableGroup:   func(ctx context.Context) (preflight.Group, error) { return inspect.StableGroup(ctx, admin, c.Group.ID) },
	}, nil
}

func (s *Service) viewer() recordview.Viewer {
	return recordview.Viewer{Mask: s.mask, Schemas: s.schemas}
}

// Ping checks that a broker answers.
func (s *Service) Ping(ctx context.Context) error {
	_, err := s.admin.ClusterID(ctx)
	return err
}

// Close closes the service's connections.
func (s *Service) Close() { s.admin.Close() }

// InvalidError reports an invalid request. Nothing was changed.
type InvalidError struct{ Reason string }

func (e *InvalidError) Error() string { return e.Reason }

func invalidf(format string, args ...any) error { return &InvalidError{fmt.Sprintf(format, args...)} }

// notDue reports whether a record is certainly not due, for its target or the DLQ, at the local time at, even on a scheduler whose
// clock is ahead.
func (s *Service) notDue(e entry, at time.Time) bool {
	return !e.is(mayEndEarly|otherDue) && at.Add(s.config.Clock.MaxSkew).UnixMilli() < e.due
}
