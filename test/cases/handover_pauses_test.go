package cases

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
)

func TestPausedBacklogOfStoppedGroupIsNotSentWhateverItsStateTopic(t *testing.T) {
	t.Parallel()
	for name, shared := range map[string]bool{"its own": false, "shared": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newTestEnv(t, testkafka.Need(t))
			old, renamed := w.install("old", justOrders), w.install("renamed", justOrders)
			stateTopic := "\ntargets:\n  state_topic: " + w.topic("pauses") + "\n"
			old.edit("\ntargets:", stateTopic)
			if shared {
				renamed.edit("\ntargets:", stateTopic)
			}
			out, err := old.createTopics()
			require.NoError(t, err, out)
			first := old.member()
			w.requireTimersOnce(20)
			out, err = old.do("targets", "pause", w.topic("orders"))
			require.NoError(t, err, out)
			w.timers(20, soon)
			first.awaitPending(20, waitTimeout)
			first.stop()

			second := renamed.member()
			if !shared {
				require.Eventually(t, func() bool { return second.degraded("held") || w.recordsIn("orders") > 20 }, waitTimeout, 100*time.Millisecond)
				w.exactly("orders", 20, waitTimeout, time.Second)
				return
			}
			second.awaitPending(20, waitTimeout)
			w.exactly("orders", 20, waitTimeout, time.Second)
			out, err = renamed.do("targets", "resume", w.topic("orders"))
			require.NoError(t, err, out)
			w.exactly("orders", 40, waitTimeout, time.Second)
		})
	}
}
