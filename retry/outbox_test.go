package retry

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestRejectedDLQWriteIsRepeatedWithFullRecordValue(t *testing.T) {
	for _, exactlyOnce := range []bool{false, true} {
		bubble(t, func(t *testing.T, k *cluster) {
			k.refuse = func(delay.Outgoing) error { return ErrRejected }
			k.append("orders", 0, "bad", "good")
			o := options()
			o.ExactlyOnce = exactlyOnce
			s := k.start(o, failing("bad", errDown))
			defer s.stop()
			s.join(0)
			after(time.Minute)
			require.Zero(t, k.committed("orders", 0))
			k.set(func(k *cluster) { k.refuse = nil })
			after(time.Minute)
			require.Len(t, k.in("orders-dlq"), 1)
			require.Equal(t, "v0", string(k.in("orders-dlq")[0].Value))
			require.Equal(t, int64(2), k.committed("orders", 0))
		})
	}
}
