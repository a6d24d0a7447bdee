package pendingservice

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/admin"
	"delay-scheduler/internal/pending"
)

const (
	// countTimeout limits the counting of held records, which must not keep an operator from deciding.
	countTimeout = 30 * time.Second
	// applyWait is how long Decide waits for the schedulers. It is well below the usual timeouts of proxies.
	applyWait = 10 * time.Second
)

// ErrHoldsChanged refuses a decision about holds that are no longer as the operator saw them.
var ErrHoldsChanged = errors.New("the holds have changed or were decided since the preview")

func (s *Service) openHolds(log *zap.Logger) (*pending.Service, error) {
	return pending.New(s.config, pending.Options{Capacity: scanCapacity, Parallel: scanParallel, Log: log})
}

// Holds returns the holds and decisions of the topics, or of all sources. An untrusted caller does not get who decided.
func (s *Service) Holds(ctx context.Context, c Caller, topics []string) (*admin.Holds, error) {
	use := func(ctx context.Context, _ *pending.Service) (*admin.Holds, error) {
		holds, err := admin.ReadHolds(ctx, s.config, topics)
		if err == nil && !c.Trusted {
			for i := range holds.Decisions {
				holds.Decisions[i].By = nil
			}
		}
		return holds, err
	}
	return call[*pending.Service, *admin.Holds]{Caller: c, slots: s.holdReads, log: s.log, open: s.openHolds, use: use}.run(ctx, s)
}

// HeldCounts has the counts of partitions, by position with offset 0.
type HeldCounts = map[delay.Position]pending.HeldCount

// CountHeld counts the records that a choice would send and drop. With an error, it returns the partitions that it has counted.
func (s *Service) CountHeld(ctx context.Context, c Caller, held []admin.HeldPartition, choice admin.Choice) (HeldCounts, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, countTimeout, fmt.Errorf("no result within %v", countTimeout))
	defer cancel()
	dropBefore := map[delay.Position]int64{}
	for _, h := range held {
		dropBefore[delay.Position{Topic: h.Topic, Partition: h.Partition}] = h.DropBefore(choice)
	}
	use := func(ctx context.Context, service *pending.Service) (HeldCounts, error) {
		return service.CountHeld(ctx, dropBefore)
	}
	return call[*pending.Service, HeldCounts]{Caller: c, slots: s.scans, log: s.log, open: s.openHolds, use: use}.run(ctx, s)
}

// Decided is the outcome of a decision that was stored.
type Decided struct {
	Partitions int
	Waiting    int   // the partitions that are not known to have applied it
	Unrecorded error // why the operator's name was not stored
}

// Decide stores a decision about the holds of the topics, if those still have the given admin.Holds.Version. It then waits a few
// seconds for the schedulers to apply it.
func (s *Service) Decide(ctx context.Context, c Caller, topics []string, version string, choice admin.Choice) (Decided, error) {
	use := func(ctx context.Context, _ *pending.Service) (done Decided, err error) {
		holds, err := admin.ReadHolds(ctx, s.config, topics)
		if err != nil {
			return done, err
		}
		if len(holds.Held) == 0 || holds.Version() != version {
			return done, ErrHoldsChanged
		}
		if err := admin.Accept(ctx, s.config, holds.Held, choice); errors.Is(err, admin.ErrUnrecorded) {
			done.Unrecorded = err
		} else if err != nil {
			return done, err
		}
		ctx, cancel := context.WithTimeout(ctx, applyWait)
		defer cancel()
		left, _ := admin.AwaitAccepted(ctx, s.config, holds.Held, func(int) {}) // The decision is stored, whatever this read says.
		done.Partitions, done.Waiting = len(holds.Held), len(left)
		return done, nil
	}
	log := s.changeLog(c, choice.By, false).With(zap.Strings("sources", topics), zap.Int64("since", choice.Since), zap.String("reason", choice.Reason))
	return call[*pending.Service, Decided]{Caller: c, slots: s.decisions, log: log, open: s.openHolds, use: use, audit: func(log *zap.Logger, d Decided) {
		log.Info(finishedMessage, zap.Int("partitions", d.Partitions), zap.Int("waiting", d.Waiting), zap.Error(d.Unrecorded))
	}}.run(ctx, s)
}
