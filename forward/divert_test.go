package forward

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestRecordWithConflictingOriginalTopicsIsDeadLettered(t *testing.T) {
	for dlq, deadLettered := range map[string]int{"a-dlq": 3, "missing": 0} {
		inBubble(t, Options{}, []string{"orders", dlq}, func(w *world) {
			es := entries(0, 10, 10)
			for _, i := range []int{0, 4, 9} {
				es[i].Message = delay.Pack(&delay.Record{}, &delay.Request{Conflict: &delay.Refusal{Reason: delay.ReasonMalformedHeader}}, nil)
			}
			o := w.owner("a-delay", 0)
			o.send("orders", es...)
			synctest.Wait()
			require.Equal(t, 7, o.outcome(delay.Sent))
			require.Equal(t, 7, w.cluster.produced("orders"))
			require.Equal(t, deadLettered, o.outcome(delay.DeadLettered))
		})
	}
}
