package dlqservice

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/recordview/contentfilter"
)

func TestOnlyTheServiceLimitsTheCandidatesOfAFilterByContent(t *testing.T) {
	c := config.Default()
	for local, want := range map[bool]int64{true: 0, false: 100_000} {
		options, err := operationsOptions(c, local, zap.NewNop())
		require.NoError(t, err)
		require.Equal(t, want, options.MaxCandidates)
	}
}

func TestSearchObeysItsLimitReportsProgressAndStops(t *testing.T) {
	b, c := testkafka.Fake(t), config.Default()
	c.Kafka.Brokers, c.DeadLetters.DataDir = b.Addrs(), t.TempDir()
	b.CreateTopic("a-dlq", 1, nil)
	page := deadletter.Page{Log: deadletter.Log{Topic: "a-dlq"}, From: -1, Next: 3}
	for n, key := range []string{"x", "x", "y"} {
		testkafka.Produce(t, b, &kgo.Record{Topic: "a-dlq", Key: []byte(key), Value: []byte(`{"a":1}`)})
		page.Incidents = append(page.Incidents, deadletter.NewIncident(page.Log, &delay.Record{Offset: int64(n), Key: []byte(key)}))
	}
	s, err := openStore(t.Context(), c, 0, zap.NewNop())
	require.NoError(t, err)
	cluster, err := replayCluster(c, "group", zap.NewNop())
	require.NoError(t, err)
	var last deadletter.ScanStatus
	ops := deadletter.NewOperations(deadletter.Options{MaxCandidates: 2, Progress: func(p deadletter.ScanStatus) { last = p }}, s, cluster, zap.NewNop())
	defer ops.Close()
	_, err = s.Add(t.Context(), []deadletter.Page{page})
	require.NoError(t, err)

	f := deadletter.Filter{Fields: []string{"a=1"}}
	_, listErr := ops.List(t.Context(), f, deadletter.Order{})
	_, changeErr := ops.Change(t.Context(), deadletter.Change{Action: deadletter.Discard, Filter: f})
	_, replayErr := ops.Replay(t.Context(), deadletter.Request{Filter: f}, nil)
	for _, err := range []error{listErr, changeErr, replayErr} {
		require.ErrorIs(t, err, deadletter.ErrRequest)
		require.ErrorIs(t, err, contentfilter.ErrTooMany)
		require.ErrorContains(t, err, "Narrow it by topic")
	}
	require.Zero(t, last, "nothing was read")

	f.Key = new("x")
	stopped, stop := context.WithCancel(t.Context())
	stop()
	_, err = ops.Change(stopped, deadletter.Change{Action: deadletter.Discard, Filter: f})
	require.ErrorIs(t, err, context.Canceled)
	changed, err := ops.Change(t.Context(), deadletter.Change{Action: deadletter.Discard, Filter: f})
	require.NoError(t, err)
	require.EqualValues(t, 2, changed.Incidents)
	require.Equal(t, deadletter.ScanStatus{Records: 2, Share: 1}, last)
}
