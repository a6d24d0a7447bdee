package monitor

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/setup"
)

func TestMain(m *testing.M) { testleak.Main(testkafka.Suite(m)) }

// timeout is generous, because only a failing test waits that long.
const timeout = time.Minute

type fakeScheduler struct {
	partition scheduler.PartitionStatus
	decision  atomic.Pointer[offset.Decision]
}

func (s *fakeScheduler) Partitions() []scheduler.PartitionStatus {
	return []scheduler.PartitionStatus{s.partition}
}

func (s *fakeScheduler) EachPartition(yield func(scheduler.PartitionStatus) bool) { yield(s.partition) }

func (s *fakeScheduler) Decide(_ string, _ int32, d offset.Decision) bool {
	s.decision.Store(&d)
	return true
}

// runSet monitors a scheduler whose topic has a retention of one hour.
func runSet(t *testing.T, s *fakeScheduler) (*Set, *kafkaadmin.Admin) {
	t.Helper()
	b := testkafka.Fake(t)
	b.CreateTopic(s.partition.Topic, 1, map[string]string{"retention.ms": "3600000"})
	c := config.Default()
	c.Kafka.Brokers, c.Kafka.MetadataRefresh = b.Addrs(), time.Second
	c.Sources[0].Carry = "false"
	sources, err := setup.NewSources(c)
	require.NoError(t, err)
	admin, err := setup.Admin(c)
	require.NoError(t, err)
	t.Cleanup(admin.Close)
	set := New(Options{
		Config: c, Sources: sources, Retention: NewRetentionCache(), Scheduler: s, DecisionGroup: "decisions",
		Members: NewMembers(c, func() group.Status { return group.Status{} }),
	}, zap.NewNop(), prometheus.NewRegistry())
	t.Cleanup(start(t, func(ctx context.Context) { set.Run(ctx, true) }))
	return set, admin
}

func TestShortRetentionDegradesHealth(t *testing.T) {
	t.Parallel()
	set, admin := runSet(t, &fakeScheduler{partition: scheduler.PartitionStatus{Topic: "a-delay", AtRisk: 2, AtRiskDelay: 7_200_000}})
	require.Eventually(t, func() bool { return len(set.Troubles()) == 1 }, timeout, 10*time.Millisecond)
	require.Contains(t, set.Troubles()[0].Detail, "the longest delay is 2h and retention.ms is 1h: raise retention.ms of the topic, or set sources[].carry: true")

	require.NoError(t, admin.AlterTopic(t.Context(), "a-delay", map[string]string{"retention.ms": "-1"}))
	require.Eventually(t, func() bool { return len(set.Troubles()) == 0 }, timeout, 10*time.Millisecond)
}

func TestOperatorDecisionOnHeldRecordsIsPassedToScheduler(t *testing.T) {
	t.Parallel()
	s := &fakeScheduler{partition: scheduler.PartitionStatus{Topic: "a-delay", Held: &scheduler.Held{}}}
	_, admin := runSet(t, s)
	want := offset.Decision{Below: 5, Due: 2000, Since: 1000}
	require.NoError(t, admin.Commit(t.Context(), "decisions", map[string]map[int32]connection.Committed{"a-delay": {0: {Offset: 5, Metadata: want.String()}}}))
	require.Eventually(t, func() bool { return s.decision.Load() != nil }, timeout, 10*time.Millisecond)
	require.Equal(t, want, *s.decision.Load())
}
