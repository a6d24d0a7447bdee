package pending

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/pending/pendingtest"
)

func TestRecordsCanBeCancelledWhileNoSchedulerRuns(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		f := newFixture(t, b, nil)
		core, logs := observer.New(zap.InfoLevel)
		f.log = zap.New(core)
		f.produce(f.delayed("", "sent", 0), f.delayed("a", "a", time.Hour), f.delayed("b", "b", time.Hour), f.delayed("c", "due", 0), f.delayed("", "unnamed", time.Hour))
		tracker := f.tracker(1)
		tracker.Advance(1)
		f.commit(tracker)

		require.Equal(t, map[int64]Outcome{1: WouldChange}, f.outcomes(Change{Action: Cancel, Filter: byName("a"), DryRun: true}))
		require.Len(t, f.pending(), 4)
		require.Equal(t, map[int64]Outcome{1: Cancelled}, f.outcomes(Change{Action: Cancel, Filter: byName("a")}))
		require.Equal(t, StateCancel, f.show(5).State)
		require.Equal(t, "a", logs.FilterMessage("changed pending records").All()[0].ContextMap()["name"])

		require.Equal(t, map[int64]Outcome{0: AlreadySent, 1: NotFound, 2: Cancelled, 3: NotConfirmed, 4: NotConfirmed, 5: NotFound, 99: NotFound},
			f.outcomes(Change{Action: Cancel, Positions: []delay.Position{f.at(99), f.at(0), f.at(1), f.at(2), f.at(2), f.at(3), f.at(4), f.at(5)}}))
		require.Empty(t, f.pending())
	})
}

func TestCancelAndReleaseSkipRecordsWrittenAfterPreview(t *testing.T) {
	for _, action := range []Action{Cancel, Release} {
		f := newFixture(t, testkafka.Fake(t), nil)
		f.produce(f.delayed("a", "old", time.Hour))
		plan := f.plan(Change{Action: action, All: true})
		f.own()
		f.produce(f.delayed("a", "new", time.Hour), f.delayed("b", "other", time.Hour))
		before := f.pending()

		results, sum := f.apply(plan)

		require.Equal(t, NotFound, results[0].Outcome)
		require.False(t, sum.Complete)
		require.Equal(t, before, f.pending())
	}
}

func TestCancelKeepsRecordThatProducerJustReplaced(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("a", "old", time.Hour))
	f.race(f.delayed("a", "new", 5*time.Hour))

	outcomes := f.outcomes(Change{Action: Cancel, Filter: Filter{Name: []byte("a"), DueBefore: time.Now().Add(2 * time.Hour)}})

	require.Equal(t, map[int64]Outcome{0: NotFound}, outcomes)
	require.Contains(t, f.pending(), "new")
}

func TestCancelOfDueRecordIsUnconfirmedIfPartitionOwnerChanges(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	commit := func(nonce uint64, outcomes ...offset.Outcome) *offset.Set {
		tracker := f.tracker(nonce)
		if tracker.AddReceipt(offset.NewReceipt(9, outcomes)); len(outcomes) == 0 {
			tracker.DropReceipts()
		}
		set, err := offset.Decode(pendingtest.Encode(t, tracker).Metadata, f.id(), 0)
		require.NoError(t, err)
		return set
	}
	now := time.Now()
	due, far := entry{due: now.UnixMilli()}, entry{due: now.Add(time.Hour).UnixMilli()}
	p := &Partition{set: commit(1)}
	c := &changer{Service: f.Service, p: p, w: newMatchSet(p)}
	for name, tc := range map[string]struct {
		e    entry
		set  *offset.Set
		want Outcome
	}{
		"cancelled":            {due, commit(1, offset.Cancelled), Cancelled},
		"sent":                 {due, commit(1, offset.NotPending), AlreadySent},
		"in flight":            {due, commit(1, offset.InFlight), NotConfirmed},
		"new owner":            {due, commit(2, offset.Cancelled), NotConfirmed},
		"new owner, not due":   {far, commit(2, offset.NotPending), Cancelled},
		"receipt lost":         {due, commit(1), NotConfirmed},
		"receipt lost not due": {far, commit(1), Cancelled},
		"no answer":            {far, nil, NotConfirmed},
	} {
		got, _ := c.outcome(&cancelResult{offset: 9, acked: now, at: now, set: tc.set, listed: []int64{0}}, tc.e)
		require.Equal(t, tc.want, got, name)
	}
}

func TestRescheduleKeepsContentAndRefusesTimeBeyondMaxDelayOrDeadline(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		f := newFixture(t, b, testkafka.LogAppendTime())
		in := func(d time.Duration) string { return strconv.FormatInt(time.Now().Add(d).UnixMilli(), 10) }
		f.produce(
			f.delayed("a", "a", time.Hour, "trace", "1", delay.HeaderNextRetryTime, in(2*time.Hour)),
			f.delayed("expires", "expires", time.Hour, delay.HeaderDelayExpiresAt, in(3*time.Hour)),
		)
		f.own()
		due := time.UnixMilli(time.Now().Add(5 * time.Hour).UnixMilli())
		want := f.pending()
		want["a"] = due

		tooFar := f.outcomes(Change{Action: Reschedule, Filter: byName("a"), Due: due.Add(3 * day)})
		outcomes := f.outcomes(Change{Action: Reschedule, All: true, Due: due})

		require.Equal(t, map[int64]Outcome{0: Refused}, tooFar)
		require.Equal(t, map[int64]Outcome{0: Rescheduled, 1: Refused}, outcomes)
		require.Equal(t, want, f.pending())
		d := f.show(0)
		require.Equal(t, "key-a", *d.Key)
		require.Equal(t, "trace", d.Content.Headers[0].Name)
	})
}

func TestRescheduleAcceptsTimeBeyondRetentionByDefault(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), map[string]string{"retention.ms": "7200000"})
	f.produce(f.delayed("a", "a", time.Hour))
	f.own()
	require.Equal(t, map[int64]Outcome{0: Rescheduled}, f.outcomes(Change{Action: Reschedule, All: true, Due: time.Now().Add(3 * time.Hour)}))
}

func TestRescheduleRefusesTimeBeyondRetention(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		f := newSourceFixture(t, b, map[string]string{"retention.ms": "7200000"}, "carry: false")
		f.produce(f.delayed("a", "a", time.Hour))
		f.own()

		require.Equal(t, map[int64]Outcome{0: Refused}, f.outcomes(Change{Action: Reschedule, All: true, Due: time.Now().Add(3 * time.Hour)}))
		require.Equal(t, map[int64]Outcome{0: Rescheduled}, f.outcomes(Change{Action: Reschedule, All: true, Due: time.Now().Add(90 * time.Minute)}))
	})
}

func TestRescheduleLosesToConcurrentCancelOrReplacement(t *testing.T) {
	for name, tc := range map[string]struct {
		rivals func(*fixture) []*kgo.Record
		want   []string
	}{
		"cancel":         {func(f *fixture) []*kgo.Record { return []*kgo.Record{f.cancelOf("a")} }, nil},
		"control record": {func(f *fixture) []*kgo.Record { return []*kgo.Record{f.controlOf(0)} }, nil},
		"replacement":    {func(f *fixture) []*kgo.Record { return []*kgo.Record{f.delayed("a", "new", time.Hour)} }, []string{"new"}},
		"replacement, then cancel": {func(f *fixture) []*kgo.Record {
			return []*kgo.Record{f.delayed("a", "new", time.Hour), f.cancelOf("a")}
		}, nil},
		"two replacements": {func(f *fixture) []*kgo.Record {
			return []*kgo.Record{f.delayed("a", "new", time.Hour), f.delayed("a", "newer", time.Hour)}
		}, []string{"newer"}},
		"cancel, then a new record": {func(f *fixture) []*kgo.Record {
			return []*kgo.Record{f.cancelOf("a"), f.delayed("a", "new", time.Hour)}
		}, []string{"new"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, testkafka.Fake(t), nil)
			f.produce(f.delayed("a", "old", time.Hour), f.delayed("b", "b", time.Hour))
			f.own().beforeCopies = func() { f.produce(tc.rivals(f)...) }
			due := time.Now().Add(day)

			outcomes := f.outcomes(Change{Action: Reschedule, All: true, Due: due})

			require.Equal(t, map[int64]Outcome{0: NotFound, 1: Rescheduled}, outcomes)
			pending := f.pending()
			require.Equal(t, append([]string{"b"}, tc.want...), slices.Sorted(maps.Keys(pending)))
			for _, value := range tc.want {
				require.True(t, pending[value].Before(due.Add(-time.Hour)), "the producer's due time is kept")
			}
		})
	}
}

func TestRescheduleAndCancelReachMoreRecordsThanFitInMemory(t *testing.T) {
	const n = 2500
	f := newFixture(t, testkafka.Fake(t), nil)
	f.capacity = 1100
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = f.delayed(strconv.Itoa(i), strings.Repeat("x", 5000), time.Hour)
	}
	f.produce(records...)
	f.own()
	pendingFrom := func(t time.Time) int64 {
		stats, err := f.Stats(f.t.Context(), StatsQuery{Filter: Filter{DueFrom: t}}, nil)
		require.NoError(f.t, err)
		return stats.Pending
	}
	later := time.Now().Add(day)

	_, sum := f.apply(f.plan(Change{Action: Reschedule, All: true, Due: later}))
	require.Equal(t, map[Outcome]int64{Rescheduled: n}, sum.Outcomes)
	require.EqualValues(t, n, pendingFrom(later))

	_, sum = f.apply(f.plan(Change{Action: Cancel, All: true}))
	require.Equal(t, map[Outcome]int64{Cancelled: n}, sum.Outcomes)
	require.True(t, sum.Complete)
	require.Zero(t, pendingFrom(time.Time{}))
}

func TestCancelWaitsForFirstCommitOfNewGroup(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		f := newFixture(t, b, nil)
		f.produce(f.delayed("", "due", 0))
		f.stableGroup = func(context.Context) (preflight.Group, error) {
			f.own() // It commits after the plan has looked for a commit.
			return f.stableGroup(t.Context())
		}
		require.Equal(t, map[int64]Outcome{0: Cancelled}, f.outcomes(Change{Action: Cancel, All: true}))
	})
}
