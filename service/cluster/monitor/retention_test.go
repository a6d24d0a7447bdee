package monitor

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// carrying returns a monitor for the topic a-delay, which has carry enabled. Store a string in the returned atomic.Value
// to set the retention.ms that the broker reports. While the string is empty, the broker refuses to report it.
func carrying(t *testing.T, st scheduler.PartitionStatus) (*retentionMonitor, *atomic.Value) {
	t.Helper()
	c := config.Default()
	c.Sources[0].Carry = "true"
	sources, err := setup.NewSources(c)
	require.NoError(t, err)
	st.Topic = "a-delay"
	m := &retentionMonitor{sources: sources, carries: true, cache: NewRetentionCache(), partitions: (&fakeScheduler{partition: st}).EachPartition, log: zap.NewNop()}
	var reported atomic.Value
	reported.Store("")
	t.Cleanup(start(t, func(ctx context.Context) {
		m.cache.follow(ctx, c, func([]string) (map[string]map[string]string, map[string]string) {
			if ms := reported.Load().(string); ms != "" {
				return map[string]map[string]string{st.Topic: {"retention.ms": ms}}, nil
			}
			return nil, map[string]string{st.Topic: "not authorized"}
		})
	}))
	return m, &reported
}

func pass(d time.Duration) {
	time.Sleep(d) //nolint:forbidigo // the time of a bubble passes at once
	synctest.Wait()
}

func TestRetentionCachePicksUpChangedRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, reported := carrying(t, scheduler.PartitionStatus{})
		require.Zero(t, m.cache.Of("a-delay"))
		pass(100 * time.Millisecond)
		require.Empty(t, m.troubles(time.Now()), "the first failure is expected of a new topic")
		reported.Store("15000")
		pass(time.Second)
		require.Equal(t, 15*time.Second, m.cache.Of("a-delay"))
		reported.Store("60000")
		pass(carryRefresh)
		require.Equal(t, time.Minute, m.cache.Of("a-delay"))
	})
}

func TestFailedRetentionLookupDegradesHealthIfCarryIsOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, reported := carrying(t, scheduler.PartitionStatus{})
		degraded := func(detail string) {
			troubles := m.troubles(time.Now())
			require.Len(t, troubles, 1)
			require.Equal(t, "carry", troubles[0].Reason)
			require.Contains(t, troubles[0].Detail, detail+": not authorized: grant DescribeConfigs")
		}
		m.cache.Of("a-delay")
		pass(unknownGrace + time.Second)
		degraded("nothing is carried while retention.ms cannot be read")

		reported.Store("-1")
		pass(carryRefresh)
		require.Empty(t, m.troubles(time.Now()), "an unlimited retention is known")

		reported.Store("")
		pass(staleGrace + carryRefresh)
		degraded("would miss a change")
	})
}

func TestRetentionWarnsOnlyIfCarryFallsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, reported := carrying(t, scheduler.PartitionStatus{AtRisk: 5, AtRiskDelay: 90_000})
		reported.Store("15000")
		m.cache.Of("a-delay")
		synctest.Wait()
		written := time.Now()
		m.oldest = map[topicPartition]oldestRecord{{"a-delay", 0}: {record: preflight.Pending{Timestamp: written, Due: written.Add(90 * time.Second)}}}
		require.Empty(t, m.troubles(written.Add(11*time.Second)))
		troubles := m.troubles(written.Add(12 * time.Second))
		require.Len(t, troubles, 1)
		require.Equal(t, "retention", troubles[0].Reason)
		require.Contains(t, troubles[0].Detail, "carrying is behind")
	})
}

func TestProtectedSourceIsWarnedOfOnlyIfAnOverdueRecordStays(t *testing.T) {
	const day = 24 * time.Hour
	sources, err := setup.NewSources(config.Default())
	require.NoError(t, err)
	written := time.Now()
	m := &retentionMonitor{sources: sources, cache: NewRetentionCache()}
	m.cache.topics["a-delay"] = &cachedRetention{retention: 16 * day, protected: true}
	m.oldest = map[topicPartition]oldestRecord{{"a-delay", 0}: {record: preflight.Pending{Timestamp: written, Due: written.Add(14 * day)}}}
	st := &scheduler.PartitionStatus{Topic: "a-delay"}
	require.Empty(t, m.risk(st, false, 16*day, written.Add(14*day+time.Hour)))
	require.Contains(t, m.risk(st, false, 16*day, written.Add(15*day+time.Hour)), "carrying is behind")
	st.Watermark = 1
	require.Empty(t, m.risk(st, false, 16*day, written.Add(16*day)), "the record has left since the last poll")
}

func TestCancelledOldestRecordIsNotAtRiskUntilNextPoll(t *testing.T) {
	const week = 7 * 24 * time.Hour
	now := time.Now()
	m := &retentionMonitor{oldest: map[topicPartition]oldestRecord{{"a-delay", 0}: {record: preflight.Pending{Timestamp: now, Due: now.Add(8 * week)}}}}
	m.cache = NewRetentionCache()
	var err error
	m.sources, err = setup.NewSources(config.Default())
	require.NoError(t, err)
	st := &scheduler.PartitionStatus{Topic: "a-delay"}
	require.Contains(t, m.risk(st, false, week, now), "may be deleted")
	st.Watermark = 1
	require.Empty(t, m.risk(st, false, week, now))
}

func TestRetentionWarningClearsSoonAfterCarry(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.CreateTopic("a-delay", 1, nil)
	testkafka.Produce(t, b, &kgo.Record{Topic: "a-delay", Timestamp: time.Now().Add(-12 * time.Second)}, &kgo.Record{Topic: "a-delay", Timestamp: time.Now().Add(10 * time.Minute)})
	m, reported := carrying(t, scheduler.PartitionStatus{})
	reported.Store("15000")
	var watermark atomic.Int64
	m.partitions = func(yield func(scheduler.PartitionStatus) bool) {
		yield(scheduler.PartitionStatus{Topic: "a-delay", Pending: 1, Watermark: watermark.Load()})
	}
	admin, err := kafkaadmin.New(connection.Options{Brokers: b.Addrs()})
	require.NoError(t, err)
	t.Cleanup(admin.Close)
	t.Cleanup(start(t, func(ctx context.Context) { m.run(ctx, admin) }))
	behind := func() bool {
		return slices.ContainsFunc(m.troubles(time.Now()), func(t kafkaio.Trouble) bool { return t.Reason == reasonRetention })
	}

	require.Eventually(t, behind, timeout, 10*time.Millisecond)
	watermark.Store(1)
	require.Eventually(t, func() bool { return !behind() }, retentionInterval*3/4, 10*time.Millisecond)
}

func TestRecordDeletedBeforeCarryDegradesHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, reported := carrying(t, scheduler.PartitionStatus{Pending: 3, Watermark: 4, LogStart: 9})
		reported.Store("15000")
		m.cache.Of("a-delay")
		synctest.Wait()
		troubles := m.troubles(time.Now())
		require.Len(t, troubles, 1)
		require.Contains(t, troubles[0].Detail, "offsets 4 to 8")
	})
}

func TestMetricShowsTimeUntilDeletionIfCarryFallsBehind(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.CreateTopic("a-delay", 1, nil)
	old := time.Now().Add(-90 * time.Hour)
	testkafka.Produce(t, b, &kgo.Record{Topic: "a-delay", Timestamp: old}, &kgo.Record{Topic: "a-delay", Timestamp: time.Now().Add(-60 * time.Hour)})
	admin, err := kafkaadmin.New(connection.Options{Brokers: b.Addrs()})
	require.NoError(t, err)
	t.Cleanup(admin.Close)
	for name, c := range map[string]struct {
		status scheduler.PartitionStatus
		late   bool
	}{
		"pending":             {scheduler.PartitionStatus{Pending: 1, Position: 2, LogEnd: 2}, true},
		"unread":              {scheduler.PartitionStatus{LogEnd: 2}, true},
		"whole log held":      {scheduler.PartitionStatus{Watermark: 2, Position: 2, LogEnd: 2, Held: &scheduler.Held{Below: 2, Due: offset.Everything}}, true},
		"hanging transaction": {scheduler.PartitionStatus{UnreadSince: old.UnixMilli()}, true},
		"being carried":       {scheduler.PartitionStatus{Pending: 1, Watermark: 1, Position: 2, LogEnd: 2}, false},
	} {
		t.Run(name, func(t *testing.T) {
			m, reported := carrying(t, c.status)
			reported.Store("360000000") // 100 hours
			require.Eventually(t, func() bool { return m.cache.Of("a-delay") > 0 }, timeout, 10*time.Millisecond)
			m.poll(t.Context(), admin, func(string) bool { return true })
			registry := prometheus.NewRegistry()
			registry.MustRegister(m)
			families, err := registry.Gather()
			require.NoError(t, err)
			last := families[len(families)-1]
			require.Equal(t, c.late, last.GetName() == "delay_scheduler_uncarried_seconds_left")
			require.Equal(t, c.late, len(m.troubles(time.Now())) == 1)
			if c.late {
				require.InEpsilon(t, (10 * time.Hour).Seconds(), last.GetMetric()[0].GetGauge().GetValue(), 0.05)
			}
		})
	}
}

func TestDeletedSourceNeedsNoRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := carrying(t, scheduler.PartitionStatus{Phase: "gone"})
		m.cache.Of("a-delay")
		pass(2 * staleGrace)
		require.Empty(t, m.troubles(time.Now()))
	})
}
