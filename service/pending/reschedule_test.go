package pending

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/pending/pendingtest"
)

// fakeOwner is a scheduler that reads the fixture's partition after each of a change's writes, judges its copies and commits.
type fakeOwner struct {
	writer
	pendingtest.Partition

	f            *fixture
	beforeCopies func() // called just before a change appends copies
	silent       bool
}

func oneMember(context.Context) (preflight.Group, error) {
	return preflight.Group{Members: []preflight.Member{{ClientID: "a"}}}, nil
}

func noMember(context.Context) (preflight.Group, error) { return preflight.Group{}, nil }

func (f *fixture) own() *fakeOwner { return f.ownWith(f.tracker(1)) }

func (f *fixture) ownWith(tracker *offset.Tracker) *fakeOwner {
	o := &fakeOwner{f: f, Partition: pendingtest.Partition{Source: f.sources.Of(f.topic), TopicID: f.id(), Tracker: tracker}}
	f.stableGroup = oneMember
	connect := f.newWriter
	f.newWriter = func(ctx context.Context, topic string) (_ writer, err error) {
		o.writer, err = connect(ctx, topic)
		return o, err
	}
	o.read()
	return o
}

func (o *fakeOwner) write(ctx context.Context, partition int32, records []delay.Outgoing) []produce.Written {
	if before := o.beforeCopies; before != nil && delay.IsRescheduled(&delay.Record{Headers: records[0].Headers}) {
		o.beforeCopies = nil
		before()
	}
	written := o.writer.write(ctx, partition, records)
	if !o.silent {
		o.read()
	}
	return written
}

func (o *fakeOwner) read() {
	f := o.f
	snap, _, err := f.locate(f.t.Context(), []delay.Position{f.at(0)})
	require.NoError(f.t, err)
	p := snap.partitions[0]
	require.NoError(f.t, f.withLog(func(log Log) error {
		_, err := p.read(f.t.Context(), log, o.Tracker.Next(), p.end, func(records []delay.Record, _ int64) bool {
			for i := range records {
				o.Read(&records[i])
			}
			return true
		})
		return err
	}))
	f.commit(o.Tracker)
}

func tomorrow() time.Time { return time.UnixMilli(time.Now().Add(day).UnixMilli()) }

func TestUnnamedAndOverdueRecordsCanBeRescheduled(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("", "unnamed", time.Hour), f.delayed("near", "near", time.Second), f.delayed("", "overdue", 0))
	f.own()
	before, due := f.records(Filter{}), tomorrow()
	change := Change{Action: Reschedule, All: true, Due: due, DryRun: true}
	require.Equal(t, map[int64]Outcome{0: WouldChange, 1: WouldChange, 2: WouldChange}, f.outcomes(change))
	require.Equal(t, before, f.records(Filter{}))

	change.DryRun = false
	results, sum := f.apply(f.plan(change))

	require.True(t, sum.Complete)
	after := f.records(Filter{})
	require.Len(t, after, 3)
	for i, r := range after {
		require.Equal(t, []any{before[i].DelayID, results[i].Written, true}, []any{r.DelayID, r.Position, r.Rescheduled})
		require.True(t, due.Equal(r.Due))
		require.Equal(t, r, f.show(before[i].Position.Offset).Record)
	}
	require.Contains(t, f.show(3).Detail, "ask the scheduler for a commit")
}

func TestRescheduleLosesRaceToSendOrCancelButNotToCarry(t *testing.T) {
	for name, tc := range map[string]struct {
		rival func(*fakeOwner, *kgo.Record)
		want  Outcome
	}{
		"carry":  {func(o *fakeOwner, r *kgo.Record) { o.f.carry(r) }, Rescheduled},
		"cancel": {func(o *fakeOwner, _ *kgo.Record) { o.f.produce(o.f.controlOf(0)) }, NotFound},
		"send":   {func(o *fakeOwner, _ *kgo.Record) { o.Send(0) }, AlreadySent},
	} {
		t.Run(name, func(t *testing.T) {
			f := newCarryFixture(t, nil)
			first := f.delayed("", "first", time.Hour)
			f.produce(first, f.delayed("", "second", 2*time.Hour))
			o, due := f.own(), tomorrow()
			o.beforeCopies = func() { tc.rival(o, first) }

			results, _ := f.apply(f.plan(Change{Action: Reschedule, All: true, Due: due}))

			require.Equal(t, []Outcome{Rescheduled, tc.want}, []Outcome{results[0].Outcome, results[1].Outcome})
			pending := f.pending()
			require.True(t, due.Equal(pending["second"]))
			firstDue, isPending := pending["first"]
			require.Equal(t, tc.want == Rescheduled, isPending)
			require.Equal(t, isPending, due.Equal(firstDue))
		})
	}
}

func TestEarlyReleaseKeepsDueOrderIfRecordIsCarriedMeanwhile(t *testing.T) {
	f := newCarryFixture(t, nil)
	first := f.delayed("first", "", time.Hour)
	f.produce(f.delayed("second", "", 2*time.Hour), first)
	f.own()
	plan := f.plan(Change{Action: Release, All: true})
	f.carry(first)

	_, sum := f.apply(plan)

	require.Equal(t, map[Outcome]int64{Rescheduled: 2}, sum.Outcomes)
	require.Equal(t, []string{"first", "second"}, f.listed(Filter{DueBefore: time.Now().Add(time.Minute)}))
}

func TestRescheduleIsUnconfirmedWithoutSchedulerReply(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("a", "a", 0))
	o, due := f.own(), tomorrow()
	plan := f.plan(Change{Action: Reschedule, All: true, Due: due})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	o.beforeCopies = func() { o.silent = true; stop() }

	sum, err := f.Apply(ctx, plan, func(Result) {}, nil)

	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, map[Outcome]int64{NotConfirmed: 1}, sum.Outcomes)
	require.True(t, due.Equal(f.pending()["a"]))
	stats, err := f.Stats(t.Context(), StatsQuery{}, nil)
	require.NoError(t, err)
	require.EqualValues(t, 1, stats.Pending)

	// The owner may be sending the original, so the new time proves nothing.
	f.stableGroup = noMember
	require.Equal(t, map[int64]Outcome{2: NotConfirmed}, f.outcomes(Change{Action: Cancel, Filter: byName("a")}))
}

func TestRescheduleIsRefusedIfNoCopyIsAccepted(t *testing.T) {
	for name, tc := range map[string]struct {
		obstacle     func(*fakeOwner)
		age, timeout time.Duration
		says         string
	}{
		"no scheduler": {func(o *fakeOwner) { o.f.stableGroup = noMember }, 0, time.Nanosecond, "start one"},
		"max_delay":    {func(*fakeOwner) {}, 30 * time.Hour, 0, "max_delay (2d) after the record was first produced: choose an earlier time"},
		"all rejected": {func(o *fakeOwner) { o.InFlight = true }, 0, 0, "keeps rejecting"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, testkafka.Fake(t), nil)
			records := []*kgo.Record{f.delayed("a", "named", 40*time.Hour), f.delayed("", "unnamed", 41*time.Hour)}
			for _, r := range records {
				r.Timestamp = time.Now().Add(-tc.age)
			}
			f.produce(records...)
			tc.obstacle(f.own())
			before := f.records(Filter{})

			results, sum := f.apply(f.plan(Change{Action: Reschedule, All: true, Due: tomorrow(), Timeout: tc.timeout}))

			require.Equal(t, map[Outcome]int64{Refused: 2}, sum.Outcomes)
			require.Contains(t, results[0].Detail, tc.says)
			require.Equal(t, before, f.records(Filter{}))
		})
	}
}

func TestRescheduleWaitsForSchedulerThatRestarts(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("a", "named", time.Hour), f.delayed("", "unnamed", time.Hour))
	f.own()
	f.stableGroup = noMember
	plan := f.plan(Change{Action: Reschedule, All: true, Due: tomorrow()})
	require.Contains(t, plan.Basis.Notes, "no scheduler is running: the change waits up to 30s for one, and is refused without it")
	f.stableGroup = func(ctx context.Context) (preflight.Group, error) {
		f.stableGroup = oneMember
		return noMember(ctx)
	}

	_, sum := f.apply(plan)

	require.Equal(t, map[Outcome]int64{Rescheduled: 2}, sum.Outcomes)
}

func TestOldestRecordCanBeRescheduledIfCommitIsFullOfRejectedCopies(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.config.Commit.MetadataLimit = 4
	oldest := f.delayed("oldest", "oldest", time.Hour)
	f.produce(oldest, f.delayed("other", "other", time.Hour))
	o := f.own()
	o.InFlight = true
	f.carry(oldest)
	o.read()
	o.InFlight = false

	results, _ := f.apply(f.plan(Change{Action: Release, Filter: byName("other")}))

	require.Equal(t, Refused, results[0].Outcome)
	require.Contains(t, results[0].Detail, "reschedule that one first")
	require.Equal(t, map[int64]Outcome{0: Rescheduled}, f.outcomes(Change{Action: Release, Filter: byName("oldest")}))
}

func TestReschedulingDueRecordIsUnconfirmedIfOwnerChanges(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("", "overdue", 0), f.delayed("", "far", time.Hour))
	o := f.own()
	plan := f.plan(Change{Action: Reschedule, All: true, Due: tomorrow()})
	o.Tracker = f.tracker(2)

	results, _ := f.apply(plan)

	require.Equal(t, []Outcome{NotConfirmed, Rescheduled}, []Outcome{results[0].Outcome, results[1].Outcome})
}

func TestEarlyReleaseOfManyRecordsKeepsTheirDueOrder(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	want := f.scrambled(2*offset.MaxCopiesPerRequest+1, 1)
	f.own()

	results, sum := f.apply(f.plan(Change{Action: Release, All: true}))

	require.True(t, sum.Complete)
	require.Equal(t, want, f.listed(Filter{DueBefore: results[0].NewDue.Add(time.Millisecond)}))
}

func TestSendingExpiredRecordAheadOfDueTimeIsRefused(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	r := f.delayed("", "expired", 0, delay.HeaderDelayExpiresAt, strconv.FormatInt(time.Now().Add(-time.Minute).UnixMilli(), 10))
	r.Timestamp = time.Now().Add(-time.Hour)
	f.produce(r)
	f.own()

	results, _ := f.apply(f.plan(Change{Action: Release, All: true}))

	require.Equal(t, Refused, results[0].Outcome)
	require.Contains(t, results[0].Detail, "expired at")
}
