package retry

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestConsumerDoesNotRetryLocallyPastRecordsDeadline(t *testing.T) {
	now := time.UnixMilli(1_790_000_000_000)
	for name, c := range map[string]struct {
		opts   ConsumerOptions
		topic  string
		left   time.Duration
		want   action
		reason delay.Reason
	}{
		"quick, in time":     {ConsumerOptions{QuickAttempts: 3, QuickPause: time.Second}, "orders", time.Second, retryQuickly, ""},
		"quick, too late":    {ConsumerOptions{QuickAttempts: 3, QuickPause: time.Second}, "orders", time.Second - time.Millisecond, toRetryTopic, ""},
		"in place, in time":  {ConsumerOptions{KeepOrder: true}, "orders", time.Minute, retryInPlace, ""},
		"in place, too late": {ConsumerOptions{KeepOrder: true}, "orders", time.Minute - time.Millisecond, toDLQ, delay.ReasonExpired},
		"inherited":          {ConsumerOptions{KeepOrder: true}, "invoices", 0, retryInPlace, ""},
	} {
		backoff, err := New(Policy{MaxAttempts: 5, Steps: []time.Duration{time.Minute}})
		require.NoError(t, err)
		rec := &delay.Record{Topic: c.topic, Headers: []delay.Header{
			{Key: []byte("delay-deadline"), Value: strconv.AppendInt(nil, now.Add(c.left).UnixMilli(), 10)},
			{Key: []byte("delay-deadline-for"), Value: []byte("orders/00000000")},
		}}
		r := retrier{opts: &c.opts, backoff: backoff, route: c.opts.route(c.topic)}

		got := r.decide(&task{rec: rec, calls: 1}, &fault{kind: KindTemporary}, now, false)

		require.Equal(t, c.want, got.action, name)
		require.Equal(t, c.reason, got.reason, name)
	}
}
