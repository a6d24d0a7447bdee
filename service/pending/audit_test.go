package pending

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/internal/testing/testkafka"
)

func who(entries []audit.Entry) (all []string) {
	for _, e := range entries {
		all = append(all, strings.TrimSpace(e.Action+" "+e.By+" "+e.Reason))
	}
	return all
}

func TestCancelAndRescheduleStoreOperatorAndReason(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("a", "a", time.Hour))
	f.own()
	first, began := []delay.Position{f.at(0)}, time.Now().Truncate(time.Millisecond)
	f.apply(f.plan(Change{Action: Reschedule, Positions: first, Due: tomorrow(), By: "ann", Reason: "holiday"}))
	f.apply(f.plan(Change{Action: Reschedule, Positions: first, Due: tomorrow(), By: "bob"}))
	f.apply(f.plan(Change{Action: Cancel, Positions: first, By: "cy", Reason: "paid"}))

	d, want := f.show(0), []string{"reschedule ann holiday", "reschedule bob", "cancel cy paid"}
	require.Equal(t, want, who(d.Changes))
	require.WithinRange(t, d.Changes[0].At, began, time.Now())
	require.Equal(t, want[2:], who(f.show(d.EndedBy.Offset).Changes))
	l, err := f.List(t.Context(), Query{Filter: byName("a")}, nil)
	require.NoError(t, err)
	require.Equal(t, want, who(l.Miss.Records[0].Changes))

	_, err = f.Plan(t.Context(), Change{Action: Cancel, All: true, By: "ann", Reason: strings.Repeat("x", 501)}, nil)
	require.ErrorContains(t, err, "the reason has 501 bytes")
}

// Up to release 1.1.0, a reschedule could write a new record with the same name.
func TestStoredReplacementSaysWhoRescheduled(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	change := `{"action":"reschedule","by":"ann","at":"2026-12-24T09:00:00.123Z"}`
	f.produce(f.delayed("a", "a", time.Hour), f.delayed("a", "a", day, delay.HeaderDelayChange, change))
	require.Equal(t, map[int64]State{1: StatePending}, f.states())

	f.apply(f.plan(Change{Action: Cancel, Filter: byName("a"), By: "bob"}))

	require.Equal(t, StateReplaced, f.show(0).State)
	require.Equal(t, []string{"reschedule ann"}, who(f.show(0).Changes))
	require.Equal(t, []string{"reschedule ann", "cancel bob"}, who(f.show(1).Changes))
}

// smallTopic refuses records of more than limit bytes.
type smallTopic struct {
	writer

	limit   int
	written []delay.Outgoing
}

func (w *smallTopic) write(_ context.Context, _ int32, records []delay.Outgoing) []produce.Written {
	results := make([]produce.Written, len(records))
	for i, r := range records {
		if memoryOf(&delay.Record{Value: r.Value, Headers: r.Headers}) > w.limit {
			results[i].Err = &kafkaio.Error{Class: kafkaio.TooLarge}
		} else {
			w.written = append(w.written, r)
		}
	}
	return results
}

func TestOperatorAndReasonAreDroppedIfRecordWouldBeTooLarge(t *testing.T) {
	w := &smallTopic{limit: 20_000}
	c := &changer{Change: &Change{Action: Release, By: "ann", Reason: strings.Repeat("x", 500)}, p: &Partition{}, writer: w, began: time.Now()}
	var records []delay.Outgoing
	for _, room := range []int{19_000, 300, 19_000, 0, 19_000, -1} {
		records = append(records, delay.Outgoing{Value: make([]byte, w.limit-recordOverhead-room)})
	}
	results := c.writeAudited(t.Context(), records...)

	whole := []string{"release ann " + c.Reason}
	for i, want := range [][]string{whole, {"release ann"}, whole, nil, whole} {
		require.NoError(t, results[i].Err)
		require.Len(t, w.written[i].Value, len(records[i].Value))
		require.Equal(t, want, who(audit.Of(w.written[i].Headers)))
	}
	require.Contains(t, results[1].omitted, "no reason")
	require.Contains(t, results[3].omitted, "does not say who")
	require.True(t, isTooLarge(results[5].Err))
}
