package manage

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
)

// logged is a record of the schedule "a". An empty value stands for a tombstone.
type logged struct{ on, value, headers string }

func berlin(t *testing.T, text string) int64 {
	zone, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	at, err := time.ParseInLocation(time.DateTime, text, zone)
	require.NoError(t, err)
	return at.UnixMilli()
}

func TestForSelectsTheRunOfTheVersionThatWasInForce(t *testing.T) {
	t.Parallel()
	const (
		monthly = "every=1mo start=2026-01-05T09:00:07.123+01:00"
		moved   = "every=1mo start=2026-03-20T09:00:00+01:00"
		ended   = monthly + " end=2026-02-10T00:00:00Z"
	)
	created := logged{"2026-01-01", "10", monthly}
	for name, c := range map[string]struct {
		log       []logged
		compacted bool
		typed     string
		want      string // for each run: its time, its value and what is said about it
	}{
		"a day":                    {log: []logged{created}, typed: "2026-04-05", want: "2026-04-05T09:00:07.123+02:00 10"},
		"a minute":                 {log: []logged{created}, typed: "2026-04-05 09:00", want: "2026-04-05T09:00:07.123+02:00 10"},
		"a second in UTC":          {log: []logged{created}, typed: "2026-04-05T07:00:07Z", want: "2026-04-05T09:00:07.123+02:00 10"},
		"schedule-time":            {log: []logged{created}, typed: "1775372407123", want: "2026-04-05T09:00:07.123+02:00 10"},
		"another millisecond":      {log: []logged{created}, typed: "2026-04-05 09:00:07.124"},
		"another minute":           {log: []logged{created}, typed: "2026-04-05 09:01"},
		"the end of a day of 25 h": {log: []logged{{"2026-01-01", "10", "cron=30_23_*_*_*"}}, typed: "2026-10-25", want: "2026-10-25T23:30:00+01:00 10"},
		"a day of 23 h":            {log: []logged{{"2026-01-01", "10", "cron=30_0_*_*_*"}}, typed: "2026-03-29", want: "2026-03-29T00:30:00+01:00 10"},
		"several":                  {log: []logged{{"2026-01-01", "10", "every=1s"}}, typed: "2026-04-05", want: "2026-04-05T00:00:00+02:00 10; 2026-04-05T00:00:01+02:00 10"},
		"the amount of then":       {log: []logged{created, {"2026-02-20", "20", monthly}, {"2026-03-20", "30", monthly}}, typed: "2026-03-05", want: "2026-03-05T09:00:07.123+01:00 20"},
		"a refused change":         {log: []logged{created, {"2026-02-20", "20", "every=often"}}, typed: "2026-03-05", want: "2026-03-05T09:00:07.123+01:00 10"},
		"the day before a move":    {log: []logged{created, {"2026-03-25", "20", moved}}, typed: "2026-03-05", want: "2026-03-05T09:00:07.123+01:00 10"},
		"the old day after a move": {log: []logged{created, {"2026-03-25", "20", moved}}, typed: "2026-04-05"},
		"the new day before it":    {log: []logged{created, {"2026-03-25", "20", moved}}, typed: "2026-03-20"},
		"a pause": {
			log:   []logged{created, {"2026-02-20", "10", monthly + " paused=true"}, {"2026-03-20", "10", monthly}},
			typed: "2026-03-05", want: "2026-03-05T09:00:07.123+01:00 10 objection: the schedule was paused",
		},
		"before a pause":   {log: []logged{created, {"2026-02-20", "10", monthly + " paused=true"}}, typed: "2026-02-05", want: "2026-02-05T09:00:07.123+01:00 10"},
		"before the end":   {log: []logged{created, {"2026-02-10", "10", ended}}, typed: "2026-02-05", want: "2026-02-05T09:00:07.123+01:00 10"},
		"after the end":    {log: []logged{created, {"2026-02-10", "10", ended}}, typed: "2026-03-05"},
		"a late sign-up":   {log: []logged{{"2026-01-08", "10", monthly}, {"2026-01-09", "20", monthly}}, typed: "2026-01-05", want: "2026-01-05T09:00:07.123+01:00 10 warning: the run is older"},
		"a late return":    {log: []logged{{"2026-01-01", "10", ended}, {"2026-03-25", "20", moved}}, typed: "2026-03-20", want: "2026-03-20T09:00:00+01:00 20 warning: the run is older"},
		"before an import": {log: []logged{{"2026-06-01", "10", monthly}}, typed: "2026-03-05", want: "2026-03-05T09:00:07.123+01:00 10 objection: the run is older"},
		"while deleted": {
			log:   []logged{created, {on: "2026-02-20"}, {"2026-03-20", "20", monthly}},
			typed: "2026-03-05", want: "2026-03-05T09:00:07.123+01:00 20 objection: the run is older",
		},
		"before a deletion": {log: []logged{created, {on: "2026-02-20"}, {"2026-03-20", "20", monthly}}, typed: "2026-02-05", want: "2026-02-05T09:00:07.123+01:00 10"},
		"compacted":         {log: []logged{{"2026-06-01", "10", monthly}}, compacted: true, typed: "2026-03-05", want: "2026-03-05T09:00:07.123+01:00 10 objection: compaction may have removed"},
	} {
		f, err := newRunFinder(c.typed, "Europe/Berlin")
		require.NoError(t, err, name)
		log := new(topic).follow("a", nil).partition
		for i, l := range c.log {
			rec := &delay.Record{Key: []byte("a"), Offset: int64(i), Timestamp: berlin(t, l.on+" 12:00:00")}
			if c.compacted {
				rec.Offset += 100
			}
			if l.value != "" {
				rec.Value = []byte(l.value)
				rec.Headers = []delay.Header{{Key: []byte(delay.HeaderTargetTopic), Value: []byte("orders")}}
				for h := range strings.FieldsSeq(l.headers + " zone=Europe/Berlin") {
					key, value, _ := strings.Cut(h, "=")
					rec.Headers = append(rec.Headers, delay.Header{Key: []byte("schedule-" + key), Value: []byte(strings.ReplaceAll(value, "_", " "))})
				}
			}
			f.take(log, rec)
		}
		f.end()
		var got []string
		for _, run := range f.runs {
			text := run.at.Format(forLayout) + " " + string(run.version.record.Value)
			for kind, said := range map[string]string{"objection": run.objection, "warning": run.warning} {
				if said != "" {
					text += " " + kind + ": " + strings.Join(strings.Fields(said)[:4], " ")
				}
			}
			got = append(got, text)
		}
		require.Equal(t, c.want, strings.Join(got, "; "), name)
	}
}

// missFirstRun writes a monthly schedule whose first run is three days old. It returns the request for that run, and its time.
func (f *fixture) missFirstRun() (Request, string) {
	start := time.Now().Add(-72 * time.Hour).UTC()
	at := strconv.FormatInt(start.UnixMilli(), 10)
	rec := record("a", "10", "schedule-zone=UTC", "schedule-start="+at)
	rec.Headers[1].Value = []byte("1mo")
	f.produce(rec)
	return Request{Action: Trigger, Name: "a", By: "ann", For: start.Format(time.DateOnly)}, at
}

func (f *fixture) plan(r Request) *Plan {
	f.t.Helper()
	p, err := f.Plan(f.t.Context(), r)
	require.NoError(f.t, err)
	return p
}

func sourceRecord(partition int32, key, scheduleTime string) *kgo.Record {
	return &kgo.Record{Topic: "orders-delay", Partition: partition, Key: []byte(key), Headers: []kgo.RecordHeader{{Key: "schedule-time", Value: []byte(scheduleTime)}}}
}

func headerOf(r *kgo.Record, name string) string {
	i := slices.IndexFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == name })
	return string(r.Headers[i].Value)
}

func TestForRefusesWhatTheRunnerMayStillSend(t *testing.T) {
	f := setUp(t, 1)
	r, _ := f.missFirstRun()
	refused := func(typed, want string) {
		t.Helper()
		_, err := f.do(Request{Action: Trigger, Name: "a", For: typed, Force: true})
		require.ErrorIs(t, err, ErrInvalid)
		require.ErrorContains(t, err, want)
	}
	refused(r.For, "no scheduler has committed the run")
	f.commit(0, spec.WrittenRuns{}) // The runner has not read the record.
	refused(r.For, "no scheduler has committed the run")
	f.commit(1, spec.WrittenRuns{})
	refused(f.show("a").NextRuns[0].Format(time.DateOnly), "still to come")
	refused("2020-01-01", "the nearest is at "+r.For)
	refused("09:00", "has no date")
	refused(" ", "the time of the run is")
	refused(strings.Repeat("9", 1<<20), "the time of the run is")
	require.True(t, f.must(r).Written)
}

func TestForNeedsForceIfTheSourceHasTheRun(t *testing.T) {
	f := setUp(t, 1)
	r, at := f.missFirstRun()
	f.commit(1, spec.WrittenRuns{})
	f.produce(sourceRecord(0, "b", at), sourceRecord(0, "a", "1700000000000"))
	rival := f.plan(r)
	forcedRival := f.plan(Request{Action: Trigger, Name: "a", By: "bob", For: r.For, Force: true})
	before := time.Now().UnixMilli()
	require.Empty(t, f.must(r).NeedsForce)
	require.ErrorContains(t, f.Apply(t.Context(), rival), `since the preview, the source already has this run, at orders-delay/0/2, triggered by "ann"`)
	require.ErrorIs(t, f.Apply(t.Context(), forcedRival), ErrConflict)

	_, err := f.do(r)
	require.ErrorIs(t, err, ErrConflict)
	require.ErrorContains(t, err, "add --force")
	r.Force = true
	r.Confirmed = rival.Confirmation
	_, err = f.do(r)
	require.ErrorContains(t, err, "no longer those of the preview")
	r.Confirmed = ""
	f.must(r)

	runs := testkafka.ReadExactly(t, f.broker, "orders-delay", 4)[2:]
	for _, run := range runs {
		require.Equal(t, "a 10 "+at, string(run.Key)+" "+string(run.Value)+" "+headerOf(run, "schedule-time"))
		due, _ := strconv.ParseInt(headerOf(run, delay.HeaderDeliverAt), 10, 64)
		require.Greater(t, due, before, "an old due time would count as late")
	}
	require.NotEqual(t, headerOf(runs[0], "delay-name"), headerOf(runs[1], "delay-name"), "a forced repeat must not replace the first")
}

func TestSimultaneousTriggersOfOneRunReplaceEachOther(t *testing.T) {
	f := setUp(t, 1)
	r, _ := f.missFirstRun()
	f.commit(1, spec.WrittenRuns{})
	f.beforeWrite = func() {
		f.beforeWrite = func() {}
		f.must(r)
	}
	f.must(r)
	runs := testkafka.ReadExactly(t, f.broker, "orders-delay", 2)
	require.Equal(t, headerOf(runs[0], "delay-name"), headerOf(runs[1], "delay-name"))
}

func TestForFindsTheRunAfterPartitionsWereAdded(t *testing.T) {
	f := setUp(t, 1)
	r, at := f.missFirstRun()
	f.commit(1, spec.WrittenRuns{})
	_, err := testkafka.Admin(t, f.broker).UpdatePartitions(t.Context(), 3, "orders-delay")
	require.NoError(t, err)
	f.produce(sourceRecord((delay.Placement{}.Partition([]byte("a"), 3)+1)%3, "a", at))
	require.Len(t, f.plan(r).NeedsForce, 1)
}

func TestForSaysWhenRetentionHidesWhetherTheRunWasSent(t *testing.T) {
	f := setUp(t, 1)
	r, _ := f.missFirstRun()
	f.commit(1, spec.WrittenRuns{})
	old := []*kgo.Record{sourceRecord(0, "b", ""), sourceRecord(0, "b", "")}
	for _, rec := range old {
		rec.Timestamp = time.Now().Add(-96 * time.Hour)
	}
	f.produce(old...)
	testkafka.DeleteRecords(t, f.broker, "orders-delay", 1)
	require.NotContains(t, strings.Join(f.plan(r).Warnings, "\n"), "cannot tell")
	testkafka.DeleteRecords(t, f.broker, "orders-delay", 2)
	require.Contains(t, strings.Join(f.plan(r).Warnings, "\n"), "cannot tell whether the run was sent")
}

func TestTriggerAndDeleteAreRefusedAfterAChangeButNotAfterARewrite(t *testing.T) {
	f := setUp(t, 1)
	for _, action := range []string{Trigger, Delete} {
		f.produce(record("a", "10"))
		r := Request{Action: action, Name: "a", By: "ann"}
		r.Confirmed = f.plan(r).Confirmation
		f.produce(record("a", "20"))
		_, err := f.do(r)
		require.ErrorIs(t, err, ErrConflict, action)

		r.Confirmed = f.plan(r).Confirmation
		f.produce(record("a", "20"), record("b", "30"))
		require.True(t, f.must(r).Written, action)
	}
}
