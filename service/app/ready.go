package app

import (
	"context"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
)

const (
	readyPoll = 200 * time.Millisecond
	// settleTimeout limits how long the line "ready" waits for the other lines of a start. /readyz does not wait for them.
	settleTimeout = 10 * time.Second
)

// logReady logs "ready" once, as the last line of a healthy start.
func (a *App) logReady(ctx context.Context) {
	var readyFor time.Duration
	for wait.Sleep(ctx, readyPoll) {
		if !a.health.now().Ready {
			continue
		}
		readyFor += readyPoll
		if a.settled() || readyFor >= settleTimeout {
			a.log.Info("ready", a.readyFields()...)
			return
		}
	}
}

// settled reports whether the first status report and the first check of the cluster have ended.
func (a *App) settled() bool {
	if !a.reporter.writer.Attempted() {
		return false
	}
	if a.dlqOnly || a.skipPreflight {
		return true
	}
	return a.parts.Load().monitors.Checked()
}

func (a *App) readyFields() []zap.Field {
	if a.dlqOnly {
		return nil
	}
	var partitions, pending, rebuilding int
	for st := range a.parts.Load().scheduler.EachPartition {
		partitions++
		pending += st.Pending
		if st.Rebuilding {
			rebuilding++
		}
	}
	return []zap.Field{zap.Int("partitions", partitions), zap.Int("pending", pending), zap.Int("rebuilding", rebuilding)}
}
