package downtime

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/testing/testkafka"
)

func TestEarliestLimitComesFirst(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Unix(1e9, 0)
	carried := Partition{Topic: "carried", Retention: 10 * day, Pending: true, oldest: now.Add(-4 * day)}
	empty := Partition{Topic: "empty", Retention: 8 * day}
	for name, tt := range map[string]struct {
		stop Stop
		left time.Duration
		why  string
	}{
		"clean stop":        {Stop{Restorable: true, Partitions: []Partition{{Pending: true}}}, 29 * day, "progress topic"},
		"no checkpoint":     {Stop{}, 7 * day, "offsets accept"},
		"schedules":         {Stop{Restorable: true, Schedules: true, keptFor: day}, day, "schedules"},
		"old record":        {Stop{Restorable: true, Partitions: []Partition{empty, carried}}, 6 * day, "of carried deletes"},
		"nothing pending":   {Stop{Restorable: true, Partitions: []Partition{empty}}, 8 * day, "of empty deletes"},
		"unreadable record": {Stop{Partitions: []Partition{{Retention: day, Pending: true}}}, day, "can be sooner"},
	} {
		tt.stop.At = now
		tt.stop.ProgressRetention = 30 * day
		first := tt.stop.limits()[0]
		require.Equal(t, tt.left, first.at.Sub(now), name)
		require.Contains(t, first.why, tt.why, name)
	}
	require.Empty(t, (&Stop{Restorable: true}).limits())
}

func TestLogSaysThatItsDeadlineIsAssumed(t *testing.T) {
	fake := testkafka.Fake(t)
	fake.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{ErrorCode: kerr.ClusterAuthorizationFailed.Code}}
		return resp, nil, true
	})
	admin, err := kafkaadmin.New(connection.Options{Brokers: fake.Addrs()})
	require.NoError(t, err)
	defer admin.Close()
	for _, retention := range []time.Duration{30 * 24 * time.Hour, 0} {
		core, lines := observer.New(zap.InfoLevel)
		stop := Stop{Restorable: true, ProgressRetention: retention, Partitions: []Partition{{}}}
		stop.Log(t.Context(), admin, zap.New(core))
		require.Equal(t, 1, lines.FilterFieldKey("assumed").Len())
		require.Contains(t, lines.All()[0].ContextMap()["assumed"], "DescribeConfigs on the cluster")
	}
}

func TestKnownRetentionIsNotCalledAssumed(t *testing.T) {
	var keys []string
	for _, field := range (&Stop{keptFor: time.Hour}).fields() {
		keys = append(keys, field.Key)
	}
	require.Equal(t, []string{"by", "otherwise", "later"}, keys)
}
