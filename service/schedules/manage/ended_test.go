package manage

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio/connection"
)

func endsIn(d time.Duration) string {
	return fmt.Sprint("schedule-end=", time.Now().Add(d).UnixMilli())
}

func (f *fixture) names() (names []string) {
	for _, s := range f.list(Query{}).Schedules {
		names = append(names, s.Name)
	}
	return names
}

func TestDeletingEndedSchedulesKeepsThoseWithARunLeft(t *testing.T) {
	f := setUp(t, 2)
	elsewhere := record("twice", "")
	elsewhere.Partition = 1
	f.produce(elsewhere, record("twice", "", endsIn(-48*time.Hour)), record("ended", "", endsIn(-48*time.Hour)),
		record("owed", "", endsIn(-time.Hour)), record("active", "", endsIn(48*time.Hour)), record("paused", "", "schedule-paused=true"))
	info, _, err := f.oneTopic(t.Context(), "")
	require.NoError(t, err)
	stopped := spec.WrittenRuns{TopicID: info.ID.String(), Began: 1, Time: time.Now().Add(-24 * time.Hour).UnixMilli()}
	require.NoError(t, f.admin.Commit(t.Context(), f.config.ScheduleGroup(), map[string]map[int32]connection.Committed{testTopic: {0: {Metadata: stopped.Encode()}}}))

	p := f.must(Request{Action: DeleteEnded})
	require.Contains(t, fmt.Sprint(p.Warnings), "1 ended schedule is kept")
	require.Equal(t, []string{"active", "owed", "paused", "twice"}, f.names())
}

func TestDeletingEndedSchedulesDoesNotUndoRenewal(t *testing.T) {
	f := setUp(t, 1)
	ended := endsIn(-time.Hour)
	f.produce(record("renewed", "", ended), record("same", "", ended), record("withdrawn", "", ended))
	f.beforeWrite = sync.OnceFunc(func() {
		f.produce(record("renewed", ""), record("same", "", ended), record("withdrawn", ""), tombstone("withdrawn"))
	})
	_, err := f.do(Request{Action: DeleteEnded})
	require.ErrorIs(t, err, ErrConflict)
	require.Equal(t, []string{"renewed"}, f.names())
	require.Equal(t, "active", f.show("renewed").State)
}

func TestRenewalIsNotRestoredOverLaterChange(t *testing.T) {
	f := setUp(t, 1)
	ended := endsIn(-time.Hour)
	f.produce(record("renewed", "", ended), record("edited", "", ended), record("deleted", "", ended))
	p, err := f.Plan(t.Context(), Request{Action: DeleteEnded, By: "ann"})
	require.NoError(t, err)
	f.produce(record("renewed", ""), record("edited", ""), record("deleted", ""))
	offsets, err := f.write(t.Context(), p.Topic, p.writes...)
	require.NoError(t, err)
	attempts := p.attempts()
	for i, a := range attempts {
		a.offset = offsets[i]
	}
	f.produce(record("edited", "newer"), tombstone("deleted"))

	restored, err := f.findOverwritten(t.Context(), p, attempts)
	require.NoError(t, err)
	require.Len(t, restored, 1)
	require.Equal(t, "renewed", string(restored[0].record.Key))
}
