package app

import (
	"context"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/dev/measure"
)

// Measure runs a benchmark on the configured cluster. With o.Self, it starts a scheduler in this process.
func Measure(ctx, hurry context.Context, c *config.Config, o admin.MeasureOptions, log *zap.Logger) (measure.Result, error) {
	return admin.Measure(ctx, hurry, c, o, func(c *config.Config) (admin.Scheduler, error) {
		a, err := (&App{config: c, version: o.Version, log: log, skipPreflight: true}).open()
		if err != nil {
			return admin.Scheduler{}, err
		}
		return admin.Scheduler{Run: a.Run, Metrics: a.registry}, nil
	})
}
