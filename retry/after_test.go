package retry

import (
	"errors"
	"fmt"
	"io"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestHandlerSaysWhenToRetry(t *testing.T) {
	require.NoError(t, After(nil, time.Minute))
	limited := After(errDown, 2*time.Minute)
	require.ErrorIs(t, limited, errDown)
	for name, tt := range map[string]struct {
		err          error
		calls        int
		topic, delay string
	}{
		"plain":             {limited, 1, "orders-retry", "120000"},
		"wrapped":           {Temporary(fmt.Errorf("charge: %w", limited)), 1, "orders-retry", "120000"},
		"joined":            {errors.Join(After(errDown, time.Second), limited, errDown), 1, "orders-retry", "120000"},
		"absurd":            {After(errDown, math.MaxInt64), 1, "orders-retry", "9223372036855"},
		"zero":              {After(errDown, 0), 2, "orders-retry", ""},
		"negative":          {After(errDown, math.MinInt64), 2, "orders-retry", ""},
		"permanent outside": {Permanent(limited), 1, "orders-dlq", ""},
		"permanent inside":  {After(Permanent(errDown), time.Minute), 1, "orders-dlq", ""},
		"permanent by rule": {After(io.EOF, time.Minute), 1, "orders-dlq", ""},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, k *cluster) {
				o := options()
				o.Rules = []Rule{When(io.EOF, KindPermanent)}
				s := k.start(o, failing("x", tt.err))
				defer s.stop()
				k.append("orders", 0, "x")
				s.join(0)
				after(5 * time.Second)
				require.Len(t, s.called(), tt.calls)
				require.Len(t, k.in(tt.topic), 1)
				sent := k.in(tt.topic)[0].Headers
				require.Equal(t, tt.delay, header(sent, "delay-ms"))
				require.Equal(t, "1", header(sent, "retry-count"))
				require.Equal(t, "error", header(sent, "last-error-class"))
			})
		})
	}
}

func TestKeepOrderWaitsForHandlersDelayUpToLimit(t *testing.T) {
	for name, tt := range map[string]struct{ policy, asked, want time.Duration }{
		"longer than the policy":  {time.Second, 2 * time.Minute, 2 * time.Minute},
		"shorter than the policy": {time.Hour, time.Minute, time.Minute},
		"absurd":                  {time.Second, math.MaxInt64, time.Hour},
		"absurd, long policy":     {2 * time.Hour, math.MaxInt64, 2 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, k *cluster) {
				o := options()
				o.KeepOrder = true
				o.Backoff = &Policy{Steps: []time.Duration{tt.policy}, MaxAttempts: 1}
				s := k.start(o, failing("x", After(errDown, tt.asked)))
				defer s.stop()
				k.append("orders", 0, "x", "x")
				s.join(0)
				after(tt.want - time.Millisecond)
				require.Len(t, s.called(), 1)
				after(time.Second)
				require.Equal(t, []string{"orders/0/0", "orders/0/0", "orders/0/1"}, s.called())
				require.Len(t, k.in("orders-dlq"), 1, "the retry counts")
			})
		})
	}
}
