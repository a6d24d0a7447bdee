package group

import (
	"context"
	"fmt"

	"delay-scheduler/internal/base/wait"
)

// fencedGrace is how long a member with a fenced commit waits for a heartbeat to end its generation, as one normally does.
const fencedGrace = 2 * heartbeatEvery

// rejoinIfFenced ends a generation whose commits are fenced although its heartbeats succeed. The session commits no more, so the
// member would keep its partitions and send nothing. The cause has the broker's error: a duplicate instance id is still fatal.
func (g *Group) rejoinIfFenced(generation context.Context, s *Session) {
	select {
	case <-generation.Done():
	case cause := <-s.rejected:
		if wait.Sleep(generation, fencedGrace) {
			g.committer.coordinator.Invalidate() // The commits may have gone to another broker than the heartbeats.
			g.consumeEnd(fmt.Errorf("commits are fenced, although no heartbeat is: %w", cause))
		}
	}
}
