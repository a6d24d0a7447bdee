package pendingservice

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/pending"
)

const (
	// countTimeout limits CountHeld, so that a slow count does not keep an operator from deciding to send or drop the records.
	countTimeout = 30 * time.Second
	// applyWait is how long Decide waits for the schedulers to apply a decision. It is well below the usual timeouts
	// of HTTP proxies.
	applyWait = 10 * time.Second
)

// ErrHoldsChanged is returned by Decide if the held records have changed, or were already decided, since the
// operator saw them.
var ErrHoldsChanged = errors.New("the holds have changed or were decided since the preview")

func (s *Service) openHolds(log *zap.Logger) (*pending.Service, error) {
	return pending.New(s.config, pending.Options{Capacity: scanCapacity, Parallel: scanParallel, Log: log})
}

// Holds returns the partitions whose records wait for an operator's decision (holds), and the decisions already made. Empty
// topics means all sources. An untrusted caller is not told who made a decision.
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

// HeldCounts has the counts of held records by partition. A key is a position with offset 0.
type HeldCounts = map[delay.Position]pending.HeldCount

// CountHeld previews a decision about the records that wait for an operator: it counts how many the choice would send and drop.
// With an error, it still returns the partitions counted so far.
func (s *Service) CountHeld(ctx context.Context, c Caller, held []admin.HeldPartition, choice admin.Choice) (HeldCounts, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, countTimeout, fmt.Errorf("no result within %v", countTimeout))
	defer cancel()
	use := func(ctx context.Context, service *pending.Service) (HeldCounts, error) {
		return service.CountHeld(ctx, admin.DropTimes(held, choice))
	}
	return call[*pending.Service, HeldCounts]{Caller: c, slots: s.scans, log: s.log, open: s.openHolds, use: use}.run(ctx, s)
}

// Decided is the result of Decide, once the decision to send or drop held records is stored.
type Decided struct {
	Partitions int
	Waiting    int   // how many partitions have not yet confirmed that they applied the decision
	Unrecorded error // why the operator's name was not stored
}

// Decide stores an operator's decision to send or drop the topics' held records, and waits a few seconds for the schedulers
// to apply it. It returns ErrHoldsChanged if admin.Holds.Version no longer equals version.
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
		left, _ := admin.AwaitAccepted(ctx, s.config, holds.Held, func(int) {}) // Ignore the error: the decision is already stored.
		done.Partitions = len(holds.Held)
		done.Waiting = len(left)
		return done, nil
	}
	log := s.changeLog(c, choice.By, false).With(zap.Strings("sources", topics), zap.Int64("since", choice.Since), zap.String("reason", choice.Reason))
	return call[*pending.Service, Decided]{Caller: c, slots: s.decisions, log: log, open: s.openHolds, use: use, audit: func(log *zap.Logger, d Decided) {
		log.Info(finishedMessage, zap.Int("partitions", d.Partitions), zap.Int("waiting", d.Waiting), zap.Error(d.Unrecorded))
	}}.run(ctx, s)
}
