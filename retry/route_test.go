package retry

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func layout(l delay.Layout) func(string) delay.Layout {
	return func(string) delay.Layout { return l }
}

func TestFailingRecordGoesThroughCustomLadderTopicsToDLQ(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		o := options()
		o.Layout = layout(delay.Layout{Retry: []string{"unused"}, Ladder: []string{"fast", "slow"}, DeadLetter: "dead", Dialect: delay.Dotted})
		o.NoRedelivery, o.QuickAttempts = true, 1
		require.Equal(t, []string{"orders"}, o.Reads())
		s := k.start(o, failing("x", errDown))
		k.append("orders", 0, "x")
		s.join(0)
		for i, topic := range []string{"fast", "slow", "dead"} {
			after(time.Second)
			require.Len(t, k.in(topic), 1, topic)
			sent := k.in(topic)[0]
			for name, want := range map[string]string{"retry.count": itoa(i + 1), "original.topic": "orders", "original.offset": "0", "error.message": header(sent.Headers, "last-error-msg")} {
				require.Equal(t, want, header(sent.Headers, name), "%s in %s", name, topic)
			}
			require.Nil(t, delay.Find(sent.Headers, delay.HeaderTargetGroup))
			if topic != "dead" {
				at := delay.Header{Key: []byte("at"), Value: []byte(itoa(i + 1))}
				k.put(delay.Record{Topic: "orders", Key: sent.Key, Value: sent.Value, Headers: append(sent.Headers, at)})
			}
		}
		s.stop()
	})
}

func TestConsumerRejectsMissingInvalidOrLoopingRetryTopics(t *testing.T) {
	for want, l := range map[string]delay.Layout{
		`the layout of "orders" has no retry topic`:             {},
		`has "a b", which is not a valid topic name`:            {Retry: []string{"a b"}},
		`sends failures to "orders", which this consumer reads`: {Retry: []string{"again"}, DeadLetter: "orders"},
	} {
		o := options()
		o.Layout = layout(l)
		require.ErrorContains(t, o.Validate(), want)
	}
	o := options()
	o.Layout, o.KeepOrder = layout(delay.Layout{}), true
	require.NoError(t, o.Validate(), "KeepOrder needs no retry topic")
	require.Equal(t, []string{"orders-dlq"}, o.Writes())
	o.KeepOrder, o.Ladder = false, []string{"30s"}
	require.ErrorContains(t, o.Validate(), "both Layout and Ladder are set")
}
