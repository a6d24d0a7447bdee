package retry

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/delay"
)

func TestHandlerCannotChangeLaterAttemptsOrTheRetry(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.put(delay.Record{
			Topic: "orders", Key: []byte("k1"), Value: []byte("1000"),
			Headers: []delay.Header{{Key: []byte("currency"), Value: []byte("EUR")}},
		})
		var seen []string
		s := k.start(options(), func(_ context.Context, rec *delay.Record) error {
			seen = append(seen, string(rec.Key)+" "+string(rec.Value)+" "+header(rec.Headers, "currency"))
			rec.Key[1]++
			rec.Value[2] += 5
			copy(rec.Headers[0].Value, "USD")
			rec.Headers[0] = delay.Header{Key: []byte("other")}
			return errDown
		})
		s.join(0)
		after(10 * time.Second)
		s.stop()
		require.Equal(t, []string{"k1 1000 EUR", "k1 1000 EUR"}, seen)
		require.Len(t, k.in("orders-retry"), 1)
		sent := k.in("orders-retry")[0]
		require.Equal(t, "k1 1000 EUR", string(sent.Key)+" "+string(sent.Value)+" "+header(sent.Headers, "currency"))
	})
}

func TestHandlerLearnsBusinessTopicOfRetry(t *testing.T) {
	const redelivery = "refunds-billing-redelivery"
	for inRecord, topic := range map[bool]string{false: redelivery, true: "refunds"} {
		bubble(t, func(t *testing.T, k *cluster) {
			k.append(redelivery, 0, "bad", "good")
			o := options()
			o.Topics = []string{"orders", "refunds"}
			o.BusinessTopicInRecord = inRecord
			o.RedeliveryTopicInRecord = !inRecord
			var seen []string
			s := k.start(o, func(ctx context.Context, rec *delay.Record) error {
				ctx, cancel := context.WithCancel(ctx)
				defer cancel()
				seen = []string{rec.Topic, BusinessTopic(ctx, rec), ReadFrom(ctx, rec)}
				return failing("bad", errDown)(ctx, rec)
			})
			s.join(0)
			after(10 * time.Second)
			s.stop()
			require.Equal(t, []string{topic, "refunds", redelivery}, seen)
			require.Equal(t, redelivery, header(k.in("refunds-retry")[0].Headers, "previous-topic"))
			require.Equal(t, int64(2), k.committed(redelivery, 0))
		})
	}
}

func TestFailureIsLoggedWithItsStackAndOnlyAtDebugLevelWithItsText(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "bad", "bug")
		core, logs := observer.New(zap.DebugLevel)
		s := k.startLogging(options(), func(_ context.Context, rec *delay.Record) error {
			if string(rec.Key) == "bug" {
				panic("no account")
			}
			return errDown
		}, zap.New(core))
		s.join(0)
		after(10 * time.Second)
		s.stop()
		failures := logs.FilterMessageSnippet("the handler").All()
		var got []string
		for _, f := range failures {
			got = append(got, fmt.Sprint(f.Level, ": ", f.ContextMap()["error"]))
		}
		require.Equal(t, []string{
			"debug: <nil>", "debug: the provider is down", "info: <nil>", "debug: the provider is down", "warn: <nil>", "debug: panic: no account",
		}, got)
		require.Contains(t, failures[4].ContextMap()["stack"], "call_test.go")
		require.NotRegexp(t, `\(\{?0x`, failures[4].ContextMap()["stack"], "the values of arguments")
	})
}

func TestConsumerWarnsBeforeItReadsHistory(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "old")
		k.append("orders-billing-redelivery", 0, "retry")
		after(time.Hour)
		core, logs := observer.New(zap.WarnLevel)
		for range 2 { // The second consumer finds a commit.
			s := k.startLogging(options(), nil, zap.New(core))
			k.append("orders", 1, "new")
			s.join(0, 1)
			after(10 * time.Second)
			s.stop()
			k.append("orders", 0, "written during a restart")
			after(time.Hour)
		}
		warnings := logs.FilterMessageSnippet("StartAtEnd").All()
		require.Len(t, warnings, 1)
		require.Equal(t, "orders", warnings[0].ContextMap()["topic"])
		require.EqualValues(t, 0, warnings[0].ContextMap()["partition"])
	})
}
