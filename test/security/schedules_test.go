package security

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
)

// scheduleAccess runs a schedule under exactly-once, which needs the most ACLs.
func scheduleAccess(t *testing.T, b *testkafka.Cluster) {
	w := newWorld(t, b, user)
	topic := w.name + "-schedule"
	b.CreateTopic(topic, 1, map[string]string{
		"cleanup.policy": "compact", "message.timestamp.type": "LogAppendTime", "min.compaction.lag.ms": "604800000",
	})
	c := w.settings(logins)
	c.Delivery, c.Schedules.Topics, c.Targets.Allow = "exactly-once", []string{topic}, []string{w.target()}
	rules, _, err := admin.Access(t.Context(), c, admin.AccessOptions{})
	require.NoError(t, err)
	var printed []testkafka.Access
	for _, r := range rules {
		printed = append(printed, access(t, r))
	}
	b.Grant(printed...)
	require.Empty(t, failed(t, c))

	testkafka.Produce(t, b, &kgo.Record{Topic: topic, Key: []byte("tick"), Value: []byte("v"), Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte(w.target())}, {Key: "schedule-every", Value: []byte("1s")},
	}})
	p := w.run(c)
	runs := testkafka.ReadOn(t, b, w.target(), 1, patience, 0, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	require.NotEmpty(t, runs)
	require.Equal(t, "tick", string(runs[0].Key))

	// Without Write, an invalid change stops nothing, and the valid version is written again once Write is back.
	write := testkafka.Access{User: user, Topic: topic, Operation: kadm.OpWrite}
	require.Contains(t, printed, write)
	b.Revoke(write)
	typo := testkafka.Produce(t, b, &kgo.Record{Topic: topic, Key: []byte("tick"), Value: []byte("typo")})[0]
	p.degraded(topic, "cannot be written again")
	more := int(time.Since(runs[0].Timestamp).Seconds()) + 3
	require.GreaterOrEqual(t, len(testkafka.ReadOn(t, b, w.target(), more, patience, 0, kgo.FetchIsolationLevel(kgo.ReadCommitted()))), more)
	b.Grant(write)
	log := testkafka.ReadAll(t, b, topic, int(typo.Offset)+2, patience)
	require.Equal(t, "v", string(log[len(log)-1].Value))
}
