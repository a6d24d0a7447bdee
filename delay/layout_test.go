package delay_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func ladderRules() *delay.Rules {
	r := retryRules()
	r.BusinessTopic, r.HasDelay, r.Dialect = "pay.v1", true, delay.Dotted
	r.Ladder = map[string]time.Duration{"pay.retry.30s": 30 * time.Second, "pay.slow": time.Hour}
	return r
}

func TestLadderTopicAppliesItsFixedDelay(t *testing.T) {
	r := ladderRules()
	for topic, wait := range r.Ladder {
		q := accept(t, r, record(topic, headers("retry.count", "1")))
		require.Equal(t, base+wait.Milliseconds(), q.Due, topic)
		require.Equal(t, "pay.v1", q.Target, topic)
		require.True(t, q.FromRules)
		require.Equal(t, "pay.v1-dlq", r.DeadLetter(topic))
	}
}

func TestDeadLetterSaysOriginalAndPreviousTopicHeadersDiffer(t *testing.T) {
	r := ladderRules()
	require.Nil(t, accept(t, r, record("pay.retry.30s", headers("original.topic", "pay.v1", "previous.topic", "pay.v1"))).Conflict)

	rec := record("pay.retry.30s", headers("original.topic", "orders.v1", "previous.topic", "pay.v1"))
	q := accept(t, r, rec)
	require.NotNil(t, q.Conflict)
	dead := delay.Pack(rec, &q, nil).DeadLetter(r, delay.Origin{Topic: rec.Topic}, "pay.dlq", *q.Conflict, base, nil)
	require.Equal(t, `original.topic "orders.v1" conflicts with previous.topic "pay.v1"`, delay.ReadLetter(record(dead.Topic, dead.Headers)).Route.Doubt)
}

func TestAnnotateAddsFailureHeadersInOtherFrameworksFormat(t *testing.T) {
	native := []string{"trace", "t", "original-topic", "pay.v1", "original-partition", "3", "retry-count", "2", "last-error-class", "Timeout"}
	stale := headers(append([]string{"retry.count", "1", "error.message", "old", "original.topic", "orders.v1"}, native...)...)
	require.Equal(t, stale, delay.NoDialect.Annotate(stale))
	require.Equal(t, headers(append(native, "original.topic", "pay.v1", "original.partition", "3", "retry.count", "2", "error.class", "Timeout")...),
		delay.Dotted.Annotate(stale))

	spring := delay.SpringKafka.Annotate(headers(native...))
	require.Equal(t, be32(3), string(delay.Find(spring, "kafka_dlt-original-partition")))
	require.Equal(t, be32(3), string(delay.Find(spring, "retry_topic-attempts")), "Spring counts the next attempt")
}

func TestErrorClassIsReadFromAnyFramework(t *testing.T) {
	require.Nil(t, delay.ErrorClass(headers("trace", "t")))
	require.Equal(t, "Old", string(delay.ErrorClass(headers("error.class", "Old"))))
	require.Equal(t, "New", string(delay.ErrorClass(headers("last-error-class", "New", "error.class", "Old"))))
}
