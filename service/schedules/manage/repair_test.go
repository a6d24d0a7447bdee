package manage

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio/connection"
)

// commit stores a runner's progress, with the time and topic id filled in.
func (f *fixture) commit(offset int64, progress spec.WrittenRuns) {
	info, _, err := f.oneTopic(f.t.Context(), "")
	require.NoError(f.t, err)
	progress.TopicID, progress.Time = info.ID.String(), time.Now().UnixMilli()
	commits := map[string]map[int32]connection.Committed{testTopic: {0: {Offset: offset, Metadata: progress.Encode()}}}
	require.NoError(f.t, f.admin.Commit(f.t.Context(), f.config.ScheduleGroup(), commits))
}

// repairOf returns what a runner would now write for the schedule.
func (f *fixture) repairOf(name string) *kgo.Record {
	info, _, err := f.oneTopic(f.t.Context(), "")
	require.NoError(f.t, err)
	t, err := f.load(f.t.Context(), info, nil, func(string) bool { return true })
	require.NoError(f.t, err)
	d, _, err := new(spec.Parser).Parse(t.find(name)[0].record)
	require.NoError(f.t, err)
	return kafkaRecord(t.partitions[0].ledger.Repair(name, &d))
}

func kafkaRecord(out delay.Outgoing) *kgo.Record {
	r := &kgo.Record{Topic: testTopic, Key: out.Key, Value: out.Value}
	for _, h := range out.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
	}
	return r
}

func TestWhoEndsAPause(t *testing.T) {
	pause := Request{Action: Pause, Name: "a"}
	edit := func(paused *bool) Request {
		return setForm(Form{Every: "2h", Paused: paused})
	}
	running, stopped := record("a", "new"), record("a", "new", "schedule-paused=true")
	for name, tt := range map[string]struct {
		steps []any
		want  string
	}{
		"producer after operator":    {[]any{pause, running}, "paused"},
		"producer pauses in between": {[]any{pause, stopped, running}, "paused"},
		"invalid change in between":  {[]any{pause, record("a", "", "schedule-zone=Mars"), running}, "paused"},
		"resume":                     {[]any{pause, running, Request{Action: Resume, Name: "a"}, running}, "active"},
		"deletion":                   {[]any{pause, tombstone("a"), running}, "active"},
		"edit":                       {[]any{pause, running, edit(nil), running}, "paused"},
		"edit that resumes":          {[]any{pause, running, edit(new(false))}, "active"},
		"edit that pauses":           {[]any{edit(new(true)), running}, "paused"},
		"producer's own":             {[]any{stopped, running}, "active"},
		"producer's own, edited":     {[]any{stopped, edit(nil), running}, "active"},
		"producer's, taken over":     {[]any{stopped, pause, running}, "paused"},
		"taken over after an edit":   {[]any{stopped, edit(nil), edit(new(true)), running}, "paused"},
	} {
		t.Run(name, func(t *testing.T) {
			f := setUp(t, 1)
			f.produce(record("a", "old"))
			for _, step := range tt.steps {
				switch step := step.(type) {
				case Request:
					require.True(t, f.must(step).Written)
				case *kgo.Record:
					f.produce(new(*step))
				}
			}
			require.Equal(t, tt.want, f.show("a").State)
		})
	}
}

func TestResumeWinsOverARepairInFlight(t *testing.T) {
	for _, when := range []string{"before the check", "before the write", "after the write"} {
		t.Run(when, func(t *testing.T) {
			f := setUp(t, 1)
			f.produce(record("a", "old"))
			f.must(Request{Action: Pause, Name: "a"})
			f.produce(record("a", "new"))
			repair := f.repairOf("a")
			p, err := f.Plan(t.Context(), Request{Action: Resume, Name: "a", By: "ann"})
			require.NoError(t, err)
			switch when {
			case "before the check":
				f.produce(repair, record("a", "new"))
			case "before the write":
				f.beforeWrite = func() { f.produce(repair) }
			}
			require.NoError(t, f.Apply(t.Context(), p))
			if when == "after the write" {
				f.produce(repair)
			}
			got := f.show("a")
			require.Equal(t, "active new", got.State+" "+got.Value.Text)
		})
	}
}

func TestPauseDoesNotRestoreAnOvertakenRepair(t *testing.T) {
	f := setUp(t, 1)
	f.produce(record("a", "old"), record("a", "", "schedule-zone=Mars"))
	repair := f.repairOf("a")
	f.produce(record("a", "new"))
	f.beforeWrite = func() { f.produce(repair) }
	f.must(Request{Action: Pause, Name: "a"})
	got := f.show("a")
	require.Equal(t, "paused new", got.State+" "+got.Value.Text)
}

func TestF176RefusedChangeIsNamedUntilAValidOne(t *testing.T) {
	f := setUp(t, 1)
	f.produce(cronRecord("a", "0 9 * * MON"), cronRecord("a", "0 9 * * MONDAY"))
	requireNamed := func() {
		l := f.list(Query{States: []string{Invalid}})
		require.Equal(t, 1, l.Count(Invalid))
		require.Equal(t, "active", l.Schedules[0].State)
		require.Equal(t, "0 9 * * MON", l.Schedules[0].Cron)
		require.Contains(t, l.Schedules[0].Complaint(), `"0 9 * * MONDAY" is in another dialect: write "0 9 * * MON"`)
	}
	requireNamed()
	f.produce(f.repairOf("a"))
	f.commit(3, spec.WrittenRuns{Offsets: &spec.Offsets{Repair: 3}})
	requireNamed()

	require.True(t, f.must(setForm(Form{Cron: "0 9 * * MON"})).Written)
	require.Nil(t, f.show("a").RefusedChange)
}

func TestScheduleThatAnOlderReleaseStoppedIsListedAsInvalid(t *testing.T) {
	f := setUp(t, 1)
	f.produce(cronRecord("a", "0 9 * * *"), cronRecord("a", "0 24 * * *"))
	f.commit(2, spec.WrittenRuns{})
	require.Equal(t, Invalid, f.show("a").State)
}

func TestF160StartOfNowIsTheNextRunAndThenTheLast(t *testing.T) {
	f := setUp(t, 1)
	start := time.UnixMilli(time.Now().UnixMilli() - 1)
	form := Form{Every: "720h", Start: instant(start.UnixMilli())}
	requireRuns := func(s Schedule, last, next time.Time) {
		t.Helper()
		require.WithinDuration(t, last, s.LastRun, 0)
		require.WithinDuration(t, next, s.NextRuns[0], 0)
	}
	f.commit(0, spec.WrittenRuns{Offsets: &spec.Offsets{}})
	p := f.must(setForm(form))
	require.Empty(t, warningsOf(p))
	requireRuns(p.Changes[0].Schedule, time.Time{}, start)
	requireRuns(f.show("a"), time.Time{}, start)
	require.NoError(t, p.checkFirstRuns(start.Add(spec.Day)))
	require.ErrorIs(t, p.checkFirstRuns(start.Add(spec.Day+time.Second)), ErrConflict)
	hourly := f.must(Request{Action: Set, Forms: []*Form{{Name: "hourly", Target: "t", Every: "1h", Start: form.Start}}})
	require.ErrorIs(t, hourly.checkFirstRuns(start.Add(61*time.Second)), ErrConflict)

	f.commit(1, spec.WrittenRuns{}) // A commit without Offsets has passed the record, and sent nothing.
	requireRuns(f.show("a"), time.Time{}, start.Add(720*time.Hour))
	f.commit(1, spec.WrittenRuns{Offsets: &spec.Offsets{First: 1}})
	requireRuns(f.show("a"), start, start.Add(720*time.Hour))

	moved := start.Add(time.Second)
	form.Start = instant(moved.UnixMilli())
	requireRuns(f.must(setForm(form)).Changes[0].Schedule, start, moved.Add(720*time.Hour))
}

func TestFirstRunThatAnOlderReleaseMayHaveSkippedIsUnknown(t *testing.T) {
	f := setUp(t, 1)
	join := func(name string, ago time.Duration) {
		start := instant(time.Now().Add(-ago).UnixMilli())
		f.must(Request{Action: Set, Forms: []*Form{{Name: name, Target: "t", Every: "720h", Start: start}}})
	}
	join("prompt", time.Second)
	join("skipped", 5*time.Minute)
	join("returned", -time.Hour)
	join("returned", time.Second)
	var offsets spec.Offsets
	require.NoError(t, offsets.UnmarshalJSON([]byte("[0,4,4]"))) // as 1.1.0 stores them
	join("late", 5*time.Minute)
	offsets.First++
	f.commit(5, spec.WrittenRuns{Offsets: &offsets})

	for name, ran := range map[string]bool{"prompt": true, "skipped": false, "returned": false, "late": true} {
		s := f.show(name)
		require.Equal(t, ran, !s.LastRun.IsZero(), name)
		require.Equal(t, !ran, s.LastRunUnknown, name)
	}
}
