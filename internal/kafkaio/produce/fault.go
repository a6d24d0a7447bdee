//go:build fault

package produce

import (
	"context"
	"os"
	"time"

	"delay-scheduler/internal/base/wait"
)

// faultBeforeWrite delays every produce request if SCHEDULER_FAULT=commit-before-ack. That setting makes the scheduler commit
// offsets before their records are written, a deliberate bug that test/checker must detect. The delay widens the gap in which
// killing the process loses records.
func faultBeforeWrite(ctx context.Context) {
	if os.Getenv("SCHEDULER_FAULT") == "commit-before-ack" {
		wait.Sleep(ctx, 500*time.Millisecond)
	}
}
