package pending

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/pending/pendingtest"
)

func (f *fixture) reminder(key string) *kgo.Record {
	r := f.delayed("reminder", key, time.Hour)
	r.Key = []byte(key)
	return r
}

func (f *fixture) pendingValues() []string { return slices.Sorted(maps.Keys(f.pending())) }

func TestRescheduleIgnoresCancelOfSameNameUnderOtherRecordKey(t *testing.T) {
	f := newSourceFixture(t, testkafka.Fake(t), nil, "names: key")
	f.produce(f.reminder("ann"), f.reminder("bob"), f.cancelOf("reminder"))
	tracker := f.tracker(1)
	tracker.ScopeNames(true, -1)
	f.ownWith(tracker).beforeCopies = func() { f.produce(f.record("bob", "", delay.HeaderDelayCancel, "reminder")) }

	outcomes := f.outcomes(Change{Action: Reschedule, All: true, Due: time.Now().Add(day)})

	require.Equal(t, map[int64]Outcome{0: Rescheduled, 1: NotFound}, outcomes)
	require.Equal(t, []string{"ann"}, f.pendingValues())
}

func TestExistingDelayNamesStayPerRecordKeyAfterConfigChange(t *testing.T) {
	f := newSourceFixture(t, testkafka.Fake(t), nil, "names: partition")
	f.produce(f.reminder("ann"), f.reminder("bob"), f.reminder("replaced"), f.reminder("stranger"))
	tracker := f.tracker(1)
	tracker.ScopeNames(true, -1)
	tracker.PinReadings(1)
	f.commit(tracker)

	require.Equal(t, []string{"ann", "bob", "stranger"}, f.pendingValues())
	next := f.tracker(2)
	set, err := offset.Decode(pendingtest.Encode(t, tracker).Metadata, f.id(), 0)
	require.NoError(t, err)
	next.Restore(set)
	next.ScopeNames(false, 4)
	f.ownWith(next)
	outcomes := f.outcomes(Change{Action: Reschedule, All: true, Due: time.Now().Add(day)})
	require.Equal(t, map[int64]Outcome{0: Rescheduled, 1: Rescheduled, 3: Rescheduled}, outcomes)
	require.Equal(t, []string{"ann", "bob", "stranger"}, f.pendingValues())
}

func TestRecordStaysPendingIfOlderReleaseDeadLetteredItsCancel(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	cancel := func(name string) *kgo.Record {
		r := f.cancelOf(name)
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: delay.HeaderDelayName})
		return r
	}
	f.produce(f.delayed("one", "survivor", time.Hour), cancel("one"), f.delayed("two", "cancelled", time.Hour), cancel("two"))
	old := f.tracker(1) // Its commit has no Readings.
	old.Read(0, time.Now().Add(time.Hour).UnixMilli(), offset.LaneOf("orders"), false)
	old.MarkExtended()
	old.Read(1, offset.Refused, 0, true)
	old.Complete(1, offset.Refused)
	f.commit(old)

	require.Equal(t, []string{"survivor"}, f.pendingValues())
}
