package history

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/state"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/targets"
)

func (f *fixture) timer(name string, after time.Duration, headers ...string) *kgo.Record {
	r := f.delayed(name, "v", after, headers...)
	r.Key = []byte("k")
	return r
}

func (f *fixture) letterOf(source int64, at time.Time, headers ...string) *kgo.Record {
	r := f.record("k", "v", append(headers, "dlq-reason", "EXPIRED", "dlq-time", fmt.Sprint(at.UnixMilli()),
		"original-topic", f.topic, "original-partition", "1", "original-offset", fmt.Sprint(source))...)
	r.Topic = f.dlq
	r.Partition = 0
	r.Timestamp = at
	return r
}

func (f *fixture) completeBelow(at int64) {
	tracker := f.tracker(1)
	tracker.Advance(at)
	f.commit(tracker)
}

// expect checks the kinds of a history's events and gaps. Without a filter it searches for the key k.
func (f *fixture) expect(q Query, events, gaps string) *Timeline {
	f.t.Helper()
	if q.Filter.Key == nil && q.Filter.Name == nil && q.Filter.ID == nil {
		q.Filter.Key = []byte("k")
	}
	h, err := Read(f.t.Context(), f.service(), q, f.lookups, nil)
	require.NoError(f.t, err)
	var got [2]string
	for _, e := range h.Events {
		got[0] = join(" ", got[0], string(e.Kind))
	}
	for _, g := range h.Gaps {
		got[1] = join(" ", got[1], string(g.Kind))
	}
	require.Equal(f.t, [2]string{events, gaps}, got, "%+v", h)
	return h
}

// spaced gives records ascending timestamps of some minutes ago.
func spaced(records ...*kgo.Record) []*kgo.Record {
	for i, r := range records {
		r.Timestamp = time.Now().Add(time.Duration(i-20) * time.Minute)
	}
	return records
}

func (f *fixture) byID(r *kgo.Record) Query {
	return Query{Filter: pending.Filter{ID: &pending.ID{First: f.at(r.Offset), Timestamp: r.Timestamp.UnixMilli()}}}
}

func TestHistoryHasEveryRecordOfKeyWithItsOutcome(t *testing.T) {
	f := newFixture(t)
	records := spaced(f.timer("", 0, "schedule-time", "1"), f.timer("", 0), f.timer("a", time.Hour), f.timer("a", time.Hour),
		f.cancelOf("a"), f.record("k", "", delay.HeaderDelayCancel, "none"), f.delayed("other", "", 0), f.timer("b", time.Hour))
	f.produce(records...)
	f.carry(records[7])
	f.produce(f.letterOf(1, records[1].Timestamp))
	f.completeBelow(7)
	f.b.CreateTopic("orders", 1, nil)
	f.produce(f.forwarded(records[0], 0))

	const want = "run sent scheduled dead-lettered scheduled replaced scheduled cancelled cancel scheduled carried waiting"
	h := f.expect(Query{}, want, "store")
	require.Equal(t, "cancelled; 1 sent earlier; 1 waiting; 1 dead-lettered earlier", h.Summary)
	require.Equal(t, timeOfDue, h.Events[1].TimeOf)
	require.Equal(t, "a, by a record with another key", h.Events[7].Detail)
	require.Equal(t, WaitTime, h.Events[11].WaitsFor)
	f.expect(Query{Filter: byName("b")}, want, "store")
	f.expect(f.byID(records[0]), want, "store")
	f.expect(Query{Filter: byName("absent")}, "", "")

	f.deleteBefore(8)
	for _, deleted := range []*kgo.Record{records[1], records[7]} {
		f.expect(f.byID(deleted), "dead-lettered scheduled waiting", "deleted store")
	}
}

func TestHistorySaysSentOnlyIfDeadLettersOfThatTimeWereRead(t *testing.T) {
	deleteOneOfTwo := func(age time.Duration) func(*fixture) {
		return func(f *fixture) {
			for range 2 {
				r := f.letterOf(9, time.Now().Add(-age))
				r.Key = []byte("other")
				f.produce(r)
			}
			testkafka.DeleteRecords(f.t, f.b, f.dlq, 1)
		}
	}
	for name, c := range map[string]struct {
		prepare       func(*fixture)
		outcome, gaps string
	}{
		"deleted earlier": {deleteOneOfTwo(time.Hour), "sent", "deleted store"},
		"deleted since":   {deleteOneOfTwo(0), "unknown", "deleted store"},
		"missing":         {func(f *fixture) { f.b.DeleteTopic(f.dlq) }, "unknown", "missing store"},
		"mirrored":        {func(f *fixture) { f.produce(f.letterOf(70, time.Now())) }, "unknown dead-lettered", "store"},
		"compacted":       {func(f *fixture) { testkafka.SetTopicConfig(f.t, f.b, f.dlq, "cleanup.policy", "compact") }, "unknown", "compacted store"},
		"forbidden": {func(f *fixture) {
			f.produce(f.letterOf(0, time.Now()))
			f.b.(*testkafka.FakeCluster).Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: f.dlq, Err: kerr.TopicAuthorizationFailed, Count: -1})
		}, "unknown", "forbidden store"},
		"oversized, without its key": {func(f *fixture) {
			r := f.letterOf(0, time.Now(), "dlq-pointer", f.at(0).String())
			r.Key = nil
			r.Value = nil
			f.produce(r)
		}, "dead-lettered", "store"},
		"open transaction": {func(f *fixture) {
			w := testkafka.NewTxnWriter(f.t, f.b, f.dlq)
			w.Begin()
			w.Write(1)
			f.produce(f.letterOf(0, time.Now()))
		}, "unknown", "transaction"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.produce(spaced(f.timer("", 0))...)
			f.completeBelow(1)
			c.prepare(f)
			f.expect(Query{}, "scheduled "+c.outcome, c.gaps)
		})
	}
}

func TestHistoryLeadsWithUnknownIfSourceCannotBeRead(t *testing.T) {
	for gaps, c := range map[string]struct {
		err  *kerr.Error
		says string
	}{
		"store unreadable": {kerr.RequestTimedOut, "unknown, because %s/1 could not be read"},
		"forbidden store":  {kerr.TopicAuthorizationFailed, "unknown, because the ACLs forbid reading %s"},
	} {
		t.Run(gaps, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.produce(f.timer("", time.Hour))
			f.b.(*testkafka.FakeCluster).Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: f.topic, Err: c.err, Count: -1})
			want := fmt.Sprintf(c.says, f.topic)
			require.Equal(t, want, f.expect(Query{}, "", gaps).Summary)

			f.produce(f.letterOf(9, time.Now()))
			h := f.expect(Query{}, "dead-lettered", gaps)
			require.Equal(t, want+"; in the rest: dead-lettered", h.Summary)
		})
	}
}

func TestHistoryDoesNotCallSkippedOrRacedRecordsSent(t *testing.T) {
	f := newFixture(t)
	records := spaced(f.timer("", time.Hour), f.record("k", "", "delay-ms", "tomorrow?"), f.timer("late", 0), f.cancelOf("late"))
	f.produce(records...)
	f.completeBelow(4)
	f.expect(Query{}, "scheduled unknown scheduled unknown scheduled unknown", "")

	f.produce(f.timer("", time.Hour, delay.HeaderDelayID, f.byID(records[2]).Filter.ID.String()))
	f.expect(Query{}, "scheduled unknown scheduled unknown scheduled sent scheduled waiting", "")
}

func TestHistoryStatesItsLimitWindowAndSkippedPartitions(t *testing.T) {
	f := newFixture(t)
	records := spaced(f.timer("", 0), f.timer("", 0), f.timer("", 0), f.timer("", 0))
	for _, r := range records {
		f.produce(r)
	}
	f.completeBelow(4)

	h := f.expect(Query{limit: 2}, "scheduled sent scheduled sent", "limit")
	require.Equal(t, f.at(2), h.Events[0].Position)
	f.expect(Query{Since: records[3].Timestamp}, "scheduled sent", "window")
	f.expect(Query{Filter: pending.Filter{KeyPartitionOnly: true, Sources: []string{f.topic}}}, "", "partitions sources")

	f.produce(f.letterOf(3, records[3].Timestamp), f.letterOf(0, time.Now()), f.letterOf(1, time.Now()))
	f.expect(Query{limit: 1}, "scheduled unknown dead-lettered", "limit store")
}

func TestHistoryFollowsRecordWithoutKeyByItsID(t *testing.T) {
	f := newFixture(t)
	records := append(spaced(f.timer("", 0), f.timer("", 0)), f.letterOf(0, time.Now()), f.letterOf(1, time.Now()))
	for _, r := range records {
		r.Key = nil
	}
	f.produce(records...)
	f.expect(f.byID(records[1]), "scheduled dead-lettered", "no_key store")
}

func TestHistoryMasksKeysAndErrorsAndRefusesAmbiguousName(t *testing.T) {
	f := newFixture(t)
	f.config.DeadLetters.Mask = []string{"card"}
	records := append(spaced(f.timer("n", 0)), f.letterOf(0, time.Now(), "dlq-detail", "card=visa"))
	for _, r := range records {
		r.Key = []byte(`{"card":"visa"}`)
	}
	f.produce(records...)
	text, err := json.Marshal(f.expect(Query{Filter: byName("n")}, "scheduled dead-lettered", "store"))
	require.NoError(t, err)
	require.NotContains(t, string(text), "visa")

	f.produce(f.timer("n", 0))
	_, err = Read(t.Context(), f.service(), Query{Filter: byName("n")}, f.lookups, nil)
	require.ErrorContains(t, err, "several keys have this name, such as <masked>, k")
}

// remoteStore is an incident store with one incident, as the HTTP API shows it.
type remoteStore struct{ incident deadletter.Incident }

func (s *remoteStore) List(context.Context, deadletter.Filter, deadletter.Order) (deadletter.Listing, error) {
	return deadletter.Listing{Incidents: []deadletter.Incident{s.incident}}, nil
}

func (s *remoteStore) Get(context.Context, delay.Position) (deadletter.Incident, error) {
	return s.incident, nil
}

func (s *remoteStore) ReplayOf(context.Context, string) (deadletter.Replay, error) {
	return deadletter.Replay{Began: time.Now(), Request: deadletter.Request{By: "ops", Note: "OPS-1204"}}, nil
}

func TestHistoryTakesDeletedDeadLettersAndDecisionsFromStore(t *testing.T) {
	f := newFixture(t)
	records := spaced(f.timer("", 0), f.timer("", 5*time.Minute))
	f.produce(append(records, f.letterOf(0, records[0].Timestamp))...)
	f.completeBelow(2)
	f.b.CreateTopic("orders", 1, nil)
	f.produce(f.forwarded(records[1], 0))
	testkafka.DeleteRecords(t, f.b, f.dlq, 1)
	store := &remoteStore{deadletter.Incident{
		Position: delay.Position{Topic: f.dlq}, Born: f.at(0), Died: records[0].Timestamp, Reason: delay.ReasonExpired, State: deadletter.Replayed, Replay: "r",
	}}
	f.lookups.Store = func(_ context.Context, use func(Incidents) error) error { return use(store) }

	h := f.expect(Query{}, "scheduled dead-lettered scheduled sent replayed", "deleted")
	require.Equal(t, "dead-lettered, then replayed", h.Summary)
	require.Equal(t, "by ops, OPS-1204", h.Events[4].Detail)
	store.incident.State = deadletter.Discarded
	require.Zero(t, f.expect(Query{}, "scheduled dead-lettered discarded scheduled sent", "deleted").Events[2].Time)
}

func TestHistoryFindsReplayInHeadersWithoutStore(t *testing.T) {
	f := newFixture(t)
	at := time.Now().Add(-time.Minute)
	replayed := []string{delay.HeaderReplayedFrom, f.dlq + "/0/0", delay.HeaderReplayTime, fmt.Sprint(at.UnixMilli())}
	f.produce(f.letterOf(0, at.Add(-time.Minute)), f.letterOf(0, time.Now(), replayed...), f.letterOf(0, time.Now(), replayed...))
	f.expect(Query{}, "dead-lettered replayed dead-lettered dead-lettered", "store")
}

func TestCancelledHistoryIsAnErrorAndNoGap(t *testing.T) {
	f := newFixture(t)
	f.produce(f.letterOf(0, time.Now()))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	f.lookups.Store = func(context.Context, func(Incidents) error) error {
		cancel()
		return ctx.Err()
	}
	_, err := Read(ctx, f.service(), Query{Filter: pending.Filter{Key: []byte("k")}}, f.lookups, nil)
	require.ErrorIs(t, err, context.Canceled)
}

func TestHistorySaysWhatDueRecordsWaitFor(t *testing.T) {
	f := newFixture(t)
	f.produce(spaced(f.timer("", 0), f.timer("", 0))...)
	tracker := f.tracker(1)
	tracker.Advance(1)
	tracker.SetHold(&offset.Hold{Below: 1, Due: offset.Everything})
	f.commit(tracker)
	h := f.expect(Query{}, "scheduled scheduled waiting waiting", "")
	require.Equal(t, []Wait{WaitHold, WaitScheduler}, []Wait{h.Events[2].WaitsFor, h.Events[3].WaitsFor})

	breaker := targets.Target{Status: &targets.Status{Failure: targets.FailureBreaker}}
	for want, target := range map[Wait]targets.Target{
		WaitPause:   {Paused: true, Pause: &state.Pause{}, Limit: "1/s"},
		WaitTarget:  {Status: &targets.Status{Failure: targets.FailureAll}, Limit: "1/s"},
		WaitBreaker: breaker,
		WaitLimit:   {Status: &targets.Status{Limited: 1}, Limit: "1/s"},
		WaitUnknown: {},
	} {
		got, _ := WaitOfDue(target, true, 1)
		require.Equal(t, want, got)
	}
	got, _ := WaitOfDue(breaker, false, 1)
	require.Equal(t, WaitUnknown, got, "a circuit breaker stops only retries")
}

// Below the committed offset, nothing says whether the copy or the cancel of its original took effect.
func TestHistoryDoesNotCallCopySentIfItsOriginalWasCancelledLater(t *testing.T) {
	f := newFixture(t)
	records := spaced(f.timer("", 0))
	f.produce(records...)
	f.carry(records...)
	f.produce(f.controlOf(0))
	f.completeBelow(3)
	f.expect(Query{}, "scheduled carried unknown", "")
}

func TestSummaryNamesSendAndLaterCancel(t *testing.T) {
	f := newTargetFixture(t)
	cancel := func() { f.produce(f.record("k", "", delay.HeaderDelayCancel, "close")) }
	first := spaced(f.timer("close", 0))[0]
	f.produce(first)
	f.produce(f.forwarded(first, 0))
	cancel()
	f.completeBelow(2)
	late := f.expect(Query{}, "scheduled sent cancel", "").Summary

	f.produce(f.timer("close", time.Hour))
	cancel()
	timely := f.expect(Query{}, "scheduled sent cancel scheduled cancelled", "").Summary

	require.Equal(t, []string{"sent; 1 later cancel", "cancelled; 1 sent earlier"}, []string{late, timely})
}

func TestSummaryNamesEachTimer(t *testing.T) {
	event := func(name string, kind EventKind) Event { return Event{Kind: kind, name: name} }
	cancelled, sent := event("close", EventCancelled), event("remind", EventSent)
	for want, events := range map[string][]Event{
		"close cancelled; remind sent":                 {cancelled, sent},
		"remind sent; close cancelled":                 {sent, cancelled},
		"close cancelled; remind sent; 1 sent earlier": {sent, cancelled, sent},
		"sent; 1 cancelled earlier":                    {cancelled, event("", EventSent)},
		"dead-lettered":                                {sent, event("", EventDeadLettered)},
		"a sent; b sent; c sent; remind sent; 1 cancelled earlier": {
			cancelled, event("a", EventSent), event("b", EventSent), event("c", EventSent), sent,
		},
	} {
		require.Equal(t, want, summarize(events))
	}
}

func TestSnoozeIsNoFailureInHistory(t *testing.T) {
	f := newRetryFixture(t)
	f.produce(spaced(
		f.retry("retry-count 0 retry-snooze true retry-snoozes 1 target-group billing"),
		f.retry("retry-count 1 retry-attempt 0 retry-snoozes 1 last-error-class Declined"),
		f.retry("retry-count 1 retry-attempt 1 retry-snooze true retry-snoozes 2 last-error-class Declined"),
	)...)

	h := f.expect(Query{}, "snoozed failed snoozed waiting waiting waiting", "")
	require.Equal(t, "billing: snoozed once", h.Events[0].Detail)
	require.Zero(t, h.Events[0].Attempt)
	require.Equal(t, "snoozed 2 times", h.Events[2].Detail)
	require.Equal(t, 2, h.Events[2].Snoozes)
	require.Equal(t, "a record (snoozed once) waits for its due time", h.Events[3].Sentence())
}
