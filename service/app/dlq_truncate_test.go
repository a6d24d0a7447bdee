package app

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter/api"
	"delay-scheduler/service/deadletter/dlqservice"
)

func TestDLQServiceForgetsDeadLettersLostToLogTruncation(t *testing.T) {
	b := testkafka.Start(t)
	b.CreateTopic("a-dlq", 1, nil)
	write := func(key string, n int) {
		records := make([]*kgo.Record, n)
		for i := range records {
			records[i] = &kgo.Record{Topic: "a-dlq", Key: []byte(key)}
		}
		testkafka.Produce(t, b, records...)
	}
	write("kept", 50)
	write("lost", 50)
	c := dlqConfig(t, b.Addrs()...)
	r := runDLQ(t, c)
	r.awaitDead(100)
	r.stop()
	require.NoError(t, r.ended())

	b.TruncateLogs(map[string]int64{"a-dlq": 50})
	write("new", 80)
	r = runDLQ(t, c)
	r.awaitDead(130)
	for key, want := range map[string]int64{"kept": 50, "lost": 0, "new": 80} {
		var got api.Count
		require.Equal(t, http.StatusOK, r.ask(dlqservice.Path+"/count?key="+key, &got))
		require.Equal(t, want, got.Count, key)
	}
	r.stop()
	require.NoError(t, r.ended())
}
