package kafka

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
)

func TestRetryConsumerKeepsRetryIntactIfHandlerChangesIt(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		unique := testkafka.UniqueName(t)
		topic := "payments-" + unique[len(unique)-8:]
		o := serviceOptions(t, b, topic)
		o.StartAtEnd = true
		o.BusinessTopicInRecord = true
		redelivery := delay.RedeliveryTopic(topic, o.Group)
		for _, name := range append(o.Reads(), o.Writes()...) {
			b.CreateTopic(name, 1, nil)
		}
		testkafka.Produce(t, b, &kgo.Record{Topic: topic, Value: []byte("history")}, &kgo.Record{Topic: redelivery, Value: []byte("1000")})

		s := startService(t, o, func(_ context.Context, rec *delay.Record) error {
			rec.Value[2] += 5
			return errors.New(rec.Topic)
		})
		retried := testkafka.ReadAll(t, b, delay.RetryTopic(topic), 1, time.Minute)[0]
		s.stop()

		require.Equal(t, "1000", string(retried.Value))
		require.Equal(t, topic, headerOf(retried, "last-error-msg"))
		require.Equal(t, redelivery, headerOf(retried, "previous-topic"))
		require.Equal(t, 2, s.called("1000"))
		require.Equal(t, 1, s.values())
	})
}
