package forward

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestUnpackedHeadersCountAsBytesInFlight(t *testing.T) {
	inBubble(t, Options{MaxInFlight: 1 << 20}, []string{"orders"}, func(w *world) {
		p := w.open("a-delay", 0)
		defer p.Close()
		p.Expect("orders")
		pass(time.Second)
		es := entries(0, 40, 0)
		for i := range es {
			es[i].Message = delay.Pack(&delay.Record{Headers: make([]delay.Header, 4000)}, nil, nil)
		}

		require.Equal(t, 2, p.Send("orders", es), "each unpacks to about 200 kB, and a lane may take half of the limit")
	})
}
