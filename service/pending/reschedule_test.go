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
)

// fakeOwner is a scheduler that reads the fixture's partition after each of a change's writes, judges its copies and commits.
type fakeOwner struct {
	writer

	f       *fixture
	tracker *offset.Tracker
	member  preflight.Subscription
	dues    map[int64]int64 // the pending records, by offset
	// beforeCopies is called just before a change appends copies. While inFlight is true, every copy is rejected.
	beforeCopies     func()
	inFlight, silent bool
}

func (f *fixture) own() *fakeOwner {
	o := &fakeOwner{f: f, tracker: f.tracker(1), member: preflight.Subscription{Upgraded: true, Progress: true}, dues: map[int64]int64{}}
	f.stableGroup = func(context.Context) (preflight.Group, error) {
		return preflight.Group{Members: []preflight.Member{{ClientID: "a", Subscription: &o.member}}}, nil
	}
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
	f, t, lane := o.f, o.tracker, offset.LaneOf("orders")
	snap, _, err := f.locate(f.t.Context(), []delay.Position{f.at(0)})
	require.NoError(f.t, err)
	p := snap.partitions[0]
	t.ObserveLog(0, p.end)
	take := func(rec *delay.Record) {
		effect := p.effectOf(rec)
		_, isPending := o.dues[effect.Of]
		switch {
		case delay.IsVerdictRequest(rec):
			t.AnswerRequest(rec.Offset)
		case effect.Copy && (!isPending || o.inFlight):
			t.RejectCopyAhead(rec.Offset)
			t.Advance(rec.Offset + 1)
		case effect.IsCommand():
			var outcomes []offset.Outcome
			for _, at := range effect.Cancelled {
				outcome := offset.NotPending
				if _, found := o.dues[at]; found {
					outcome = offset.Cancelled
				}
				outcomes = append(outcomes, outcome)
				t.Cancel(at)
				delete(o.dues, at)
			}
			if len(outcomes) > 0 {
				t.AddReceipt(offset.NewReceipt(rec.Offset, outcomes))
			}
		default:
			req, _ := p.source.Judge(delay.NewParser(f.topic, p.source.Rules), rec)
			t.Read(rec.Offset, req.Due, lane, false)
			if o.dues[rec.Offset] = req.Due; effect.Copy {
				t.AcceptCopy(rec.Offset, effect.Of)
				t.Cancel(effect.Of)
				delete(o.dues, effect.Of)
			}
		}
		t.Advance(rec.Offset + 1)
	}
	require.NoError(f.t, f.withLog(func(log Log) error {
		_, err := p.read(f.t.Context(), log, t.Next(), p.end, func(records []delay.Record, _ int64) bool {
			for i := range records {
				take(&records[i])
			}
			return true
		})
		return err
	}))
	f.commit(t)
}

func (o *fakeOwner) send(at int64) {
	o.tracker.Due(at, o.dues[at], offset.LaneOf("orders"))
	o.tracker.Complete(at, o.dues[at], offset.LaneOf("orders"))
	delete(o.dues, at)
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
		require.Equal(t, []any{before[i].DelayID, results[i].Written, true, false}, []any{r.DelayID, r.Position, r.Rescheduled, results[i].Replaced})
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
		"send":   {func(o *fakeOwner, _ *kgo.Record) { o.send(0) }, AlreadySent},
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
	f.stableGroup = func(context.Context) (preflight.Group, error) { return preflight.Group{}, nil }
	require.Equal(t, map[int64]Outcome{2: Refused}, f.outcomes(Change{Action: Release, All: true}))
	require.Equal(t, map[int64]Outcome{2: NotConfirmed}, f.outcomes(Change{Action: Cancel, Filter: byName("a")}))
}

func TestRescheduleReplacesNamedRecordIfCopyCannotBeUsed(t *testing.T) {
	for name, tc := range map[string]struct {
		obstacle func(*fakeOwner)
		age      time.Duration
		says     string
	}{
		"old member":   {func(o *fakeOwner) { o.member.Progress = false }, 0, "does not use the progress topic"},
		"max_delay":    {func(*fakeOwner) {}, 30 * time.Hour, "max_delay (48h0m0s) after the record was first produced"},
		"all rejected": {func(o *fakeOwner) { o.inFlight = true }, 0, "keeps rejecting"},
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
			due := tomorrow()

			results, _ := f.apply(f.plan(Change{Action: Reschedule, All: true, Due: due}))

			require.Equal(t, []any{Refused, Rescheduled, true}, []any{results[0].Outcome, results[1].Outcome, results[1].Replaced})
			require.Contains(t, results[0].Detail, tc.says)
			pending := f.pending()
			require.True(t, due.Equal(pending["named"]))
			require.False(t, due.Equal(pending["unnamed"]))
		})
	}
}

func TestReschedulingDueRecordIsUnconfirmedIfOwnerChanges(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("", "overdue", 0), f.delayed("", "far", time.Hour))
	o := f.own()
	plan := f.plan(Change{Action: Reschedule, All: true, Due: tomorrow()})
	o.tracker = f.tracker(2)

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
