package manage

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/spec"
)

func setForm(f Form) Request {
	f.Name, f.Target = "a", "orders"
	return Request{Action: Set, Forms: []*Form{&f}}
}

func cronRecord(name, cron string, headers ...kgo.RecordHeader) *kgo.Record {
	headers = append(headers, kgo.RecordHeader{Key: "target-topic", Value: []byte("orders")}, kgo.RecordHeader{Key: "schedule-cron", Value: []byte(cron)})
	return &kgo.Record{Topic: testTopic, Key: []byte(name), Value: []byte{}, Headers: headers}
}

// warningsOf returns a plan's warnings about single schedules.
func warningsOf(p *Plan) (text string) {
	for _, w := range p.Warnings {
		if strings.HasPrefix(w, "schedule ") {
			text += w + "\n"
		}
	}
	return text
}

func TestF81MisreadCronExpressionIsRefusedUnlessItIsStoredAlready(t *testing.T) {
	f := setUp(t, 1)
	for cron, corrected := range map[string]string{"0 12 * * ? *": "0 12 * * *", "0 9, 17 * * *": "0 9,17 * * *"} {
		advice := `write "` + corrected + `"`
		_, err := f.do(setForm(Form{Cron: cron}))
		require.ErrorIs(t, err, ErrInvalid)
		require.ErrorContains(t, err, advice)

		f.produce(cronRecord("a", cron))
		again := f.must(setForm(Form{Cron: cron}))
		require.Equal(t, 1, again.Unchanged)
		require.Contains(t, warningsOf(again), advice)
		for _, r := range []Request{{Action: Pause, Name: "a"}, {Action: Resume, Name: "a"}, setForm(Form{Cron: cron, Value: "new"})} {
			p := f.must(r)
			require.True(t, p.Written)
			require.Contains(t, warningsOf(p), advice)
			require.Equal(t, cron, f.show("a").Cron)
		}
		require.Len(t, f.list(Query{States: []string{Suspect}}).Schedules, 1)

		require.Empty(t, warningsOf(f.must(setForm(Form{Cron: corrected}))))
		require.Empty(t, f.list(Query{States: []string{Suspect}}).Schedules)
	}
}

func TestF82WeekdayNumbersKeepTheirDaysWithAWarning(t *testing.T) {
	f := setUp(t, 1)
	p := f.must(setForm(Form{Cron: "0 0 9 ? * 2-6", Start: "2090-01-01"}))
	require.Contains(t, warningsOf(p), `"0 0 9 ? * MON-FRI" for Quartz's`)
	s := p.Changes[0].Schedule
	require.Equal(t, "at 09:00, on Tuesday to Saturday", s.Words)
	require.Equal(t, time.Tuesday, s.NextRuns[0].Weekday())
	require.Equal(t, time.Saturday, s.NextRuns[4].Weekday())
}

func TestF82OtherDialectIsStoredTranslated(t *testing.T) {
	f := setUp(t, 1)
	f.produce(cronRecord("a", "0 0 18 ? * FRIL"))
	require.Contains(t, f.show("a").Problem, `write "0 0 18 ? * FRI#L"`)

	r := setForm(Form{Cron: "0 0 18 ? * FRIL *", Zone: "utc"})
	require.Contains(t, warningsOf(f.must(r)), `is stored as "0 0 18 ? * FRI#L"`)
	require.Equal(t, "0 0 18 ? * FRI#L (UTC)", f.show("a").When())
	again := f.must(r)
	require.Equal(t, 1, again.Unchanged)
	require.Empty(t, warningsOf(again))
}

func TestF83EndWithoutATimeWarnsOfTheRunThatItLeavesOut(t *testing.T) {
	f := setUp(t, 1)
	for _, test := range []struct {
		start, end string
		runs       int
		warning    string
	}{
		{"2090-03-29", "2090-03-31", 2, `the run of Fri 2090-03-31 12:00:00 CEST and any later one are not sent: write "2090-03-31 23:59:59"`},
		{"2090-03-31", "2090-03-31", 0, "the run of Fri 2090-03-31 12:00:00 CEST"},
		{"2090-03-29", "2090-03-31 Asia/Tokyo", 2, `write "2090-03-31 23:59:59 Asia/Tokyo"`},
		{"2090-03-31", "2090-03-31 11:00", 0, "no run between now and its end"},
		{"2090-03-29", "2090-03-31 23:59:59", 3, ""},
		{"2090-03-30", "2090-04-01", 2, ""}, // a Saturday
	} {
		p := f.must(setForm(Form{Cron: "0 12 * * MON-FRI", Zone: "Europe/Berlin", Start: test.start, End: test.end}))
		require.Len(t, p.Changes[0].Schedule.NextRuns, test.runs, test.end)
		require.Contains(t, warningsOf(p), test.warning)
		require.Equal(t, test.warning == "", warningsOf(p) == "", warningsOf(p))
	}
}

func TestF84RemainingRunsAreThoseThatJitterDelaysBeyondTheChange(t *testing.T) {
	const began, paused, now = 1_800_000_000_000, 1_800_000_100_000, 1_800_000_105_000
	d := spec.Definition{Name: "a", Target: "orders", Every: 2 * time.Second, Jitter: 20 * time.Second}
	timing, err := compile(d)
	require.NoError(t, err)
	var runs, lastDue int64
	for at := int64(began + 2000); at <= paused+2000; at += 2000 {
		if due := timing.Due("a", at); due > now {
			runs++
			lastDue = max(lastDue, due)
		}
	}
	require.Positive(t, runs)
	d.Paused = true
	stopped, err := compile(d)
	require.NoError(t, err)
	v := &version{Definition: d, periods: []period{{timing, began}, {stopped, paused}}}

	gotRuns, gotDue := v.remaining(&spec.WrittenRuns{Began: began}, now)
	require.Equal(t, runs, gotRuns)
	require.Equal(t, lastDue, gotDue)
	gotRuns, _ = v.remaining(&spec.WrittenRuns{Began: began}, lastDue)
	require.Zero(t, gotRuns)
}

func TestZoneWithoutDaylightSavingWarnsOnlyWhenNewlyGiven(t *testing.T) {
	f := setUp(t, 1)
	for _, test := range []struct{ zone, usual string }{
		{"EST", "America/New_York"}, {"mst", "America/Denver"}, {"EST5EDT", ""}, {"America/Phoenix", ""}, {"HST", ""},
	} {
		warnings := warningsOf(f.must(setForm(Form{Cron: "0 9 * * *", Zone: test.zone})))
		require.Contains(t, warnings, test.usual)
		require.Equal(t, test.usual == "", warnings == "", warnings)

		for _, cron := range []string{"0 9 * * *", "0 10 * * *"} {
			require.NotContains(t, warningsOf(f.must(setForm(Form{Cron: cron, Zone: test.zone}))), "daylight saving")
		}
		require.Empty(t, f.show("a").Warning)
		require.Empty(t, f.list(Query{States: []string{Suspect}}).Schedules, "status and check report these")
	}
}

// compile validates d as the runner would, and returns the times of its runs.
func compile(d spec.Definition) (*spec.Timing, error) {
	out := d.Record("")
	_, timing, err := new(spec.Parser).Parse(&delay.Record{Key: out.Key, Value: out.Value, Headers: out.Headers})
	return timing, err
}
