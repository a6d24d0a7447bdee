package pendingservice

import (
	"cmp"
	"context"

	"go.uber.org/zap"

	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/targets"
)

// TargetPreview is the answer to a dry run of a pause or a resume.
type TargetPreview struct {
	WouldChange bool
	Warnings    []string
	Redelivery  []targets.Target // the state that the target's redelivery topics would have after the change
}

func (s *Service) openTargets(log *zap.Logger) (*targets.Service, error) {
	return targets.NewService(s.config, log)
}

// Targets reads the targets and their pauses from Kafka.
func (s *Service) Targets(ctx context.Context, c Caller) (targets.List, error) {
	return s.listTargets(ctx, c, func(ctx context.Context, service *targets.Service) (targets.List, error) { return service.List(ctx) })
}

// TargetsWith is like Targets, but adds each target's backlog and failures from v, the merged status reports of
// the group's members.
func (s *Service) TargetsWith(ctx context.Context, c Caller, v *status.View) (targets.List, error) {
	return s.listTargets(ctx, c, func(ctx context.Context, service *targets.Service) (targets.List, error) {
		return service.ListWith(ctx, v, c.Trusted)
	})
}

func (s *Service) listTargets(ctx context.Context, c Caller, use func(context.Context, *targets.Service) (targets.List, error)) (targets.List, error) {
	return call[*targets.Service, targets.List]{Caller: c, slots: s.targetReads, log: s.log, open: s.openTargets, use: use}.run(ctx, s)
}

// SetPaused pauses or resumes a target, and waits for the members to confirm it.
func (s *Service) SetPaused(ctx context.Context, c Caller, r targets.Request, paused bool) (targets.Change, error) {
	use := func(ctx context.Context, service *targets.Service) (targets.Change, error) {
		if paused {
			return service.Pause(ctx, r)
		}
		return service.Resume(ctx, r)
	}
	return changeTarget(ctx, s, c, &r, false, use, func(log *zap.Logger, a targets.Change) {
		log.Info(finishedMessage, zap.String("target", a.Target.Name), zap.Bool("changed", a.Changed), zap.Bool("in_effect", a.InEffect), zap.Strings("unconfirmed", a.Unconfirmed))
	})
}

// PreviewPaused is a dry run of SetPaused.
func (s *Service) PreviewPaused(ctx context.Context, c Caller, r targets.Request, paused bool) (TargetPreview, error) {
	use := func(ctx context.Context, service *targets.Service) (TargetPreview, error) {
		change, err := service.Preview(ctx, r, paused)
		return TargetPreview{WouldChange: change.Changed, Warnings: change.Warnings, Redelivery: change.Redelivery}, err
	}
	return changeTarget(ctx, s, c, &r, true, use, func(log *zap.Logger, _ TargetPreview) { log.Info(finishedMessage) })
}

func changeTarget[T any](ctx context.Context, s *Service, c Caller, r *targets.Request, dryRun bool,
	use func(context.Context, *targets.Service) (T, error), audit func(*zap.Logger, T),
) (T, error) {
	return call[*targets.Service, T]{
		Caller: c, slots: s.targetChanges, log: s.changeLog(c, r.By, dryRun), open: s.openTargets, audit: audit,
		use: func(ctx context.Context, service *targets.Service) (T, error) {
			ctx, cancel := context.WithTimeout(ctx, targetsTimeout+2*cmp.Or(r.Wait, targets.DefaultWait)) // The command line uses the same timeout.
			defer cancel()
			return use(ctx, service)
		},
	}.run(ctx, s)
}
