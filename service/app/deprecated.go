package app

import (
	"go.uber.org/zap"

	"delay-scheduler/config"
)

// NewDesk creates a process that runs only the DLQ service.
//
// Deprecated: Use [NewDLQService].
func NewDesk(c *config.Config, version string, log *zap.Logger) (*App, error) {
	return NewDLQService(c, version, log)
}
