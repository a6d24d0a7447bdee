package scheduler

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
)

// A large fetch is processed over many loop turns, and its first records are sent meanwhile.
func TestStopWhileProcessingFirstFetchCausesNoDuplicates(t *testing.T) {
	slow(t)
	const n = 40 * readChunk
	for name, reason := range map[string]drainReason{"stop": forStop, "rebalance": forRebalance} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.topic.fetchSize = n
				for range n {
					w.topic.add("a", 0)
				}
				released := make(chan struct{})
				release := sync.OnceFunc(func() {
					w.s.all()[0].do(func(p *partition) {
						p.release(reason, func() {
							p.quiesce()
							close(released)
						})
					})
				})
				w.out.arrive = func(string, bucket.Entry) { release() }
				w.start()
				<-released
				require.Less(t, len(w.out.all()), n)
				w.crashAndRestart(time.Minute)
				require.Equal(t, n, len(w.out.all()))
			})
		})
	}
}
