package manage

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

const testTopic = "orders-schedule"

type fixture struct {
	*Service

	t      *testing.T
	broker *testkafka.FakeCluster
}

func setUp(t *testing.T, partitions int, change ...func(*config.Config)) *fixture {
	t.Helper()
	t.Parallel()
	b := testkafka.Fake(t)
	b.CreateTopic(testTopic, partitions, spec.TopicSettings())
	b.CreateTopic("orders-delay", 1, nil)
	c := config.Default()
	c.Kafka.Brokers, c.Schedules.Topics = b.Addrs(), []string{"*-schedule"}
	for _, f := range change {
		f(c)
	}
	s, err := New(c, nil, zap.NewNop())
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return &fixture{s, t, b}
}

func record(name, value string, headers ...string) *kgo.Record {
	r := &kgo.Record{Topic: testTopic, Key: []byte(name), Value: []byte(value)}
	for _, h := range append([]string{"target-topic=orders", "schedule-every=1h"}, headers...) {
		key, v, _ := strings.Cut(h, "=")
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: key, Value: []byte(v)})
	}
	return r
}

func tombstone(name string) *kgo.Record { return &kgo.Record{Topic: testTopic, Key: []byte(name)} }

func (f *fixture) produce(records ...*kgo.Record) { testkafka.ProduceTo(f.t, f.broker, records...) }

func (f *fixture) do(r Request) (*Plan, error) {
	r.By = "ann"
	p, err := f.Plan(f.t.Context(), r)
	if err == nil {
		err = f.Apply(f.t.Context(), p)
	}
	return p, err
}

func (f *fixture) must(r Request) *Plan {
	f.t.Helper()
	p, err := f.do(r)
	require.NoError(f.t, err)
	return p
}

func (f *fixture) show(name string) Schedule {
	f.t.Helper()
	d, err := f.Show(f.t.Context(), "", name)
	require.NoError(f.t, err)
	return d.Schedule
}

func (f *fixture) list(q Query) *Listing {
	f.t.Helper()
	l, err := f.List(f.t.Context(), q)
	require.NoError(f.t, err)
	return l
}

func set(names ...string) Request {
	r := Request{Action: Set}
	for _, name := range names {
		r.Forms = append(r.Forms, &Form{Name: name, Target: "orders", Every: "1h"})
	}
	return r
}

func TestPausingScheduleDoesNotUndoConcurrentEditOrDelete(t *testing.T) {
	for name, c := range map[string]struct {
		before [][]*kgo.Record // what others append just before each of our writes
		want   string
	}{
		"deletion":               {[][]*kgo.Record{{tombstone("a")}}, "deleted"},
		"change":                 {[][]*kgo.Record{{record("a", "new")}}, "active new"},
		"deletion during repair": {[][]*kgo.Record{{record("a", "new")}, {tombstone("a")}}, "deleted"},
		"deletion and a pause":   {[][]*kgo.Record{{tombstone("a"), record("a", "old", "schedule-paused=true")}}, "deleted"},
		"pause during repair":    {[][]*kgo.Record{{tombstone("a")}, {record("a", "old", "schedule-paused=true")}}, "deleted"},
		"same again":             {[][]*kgo.Record{{record("a", "old")}}, "paused old"},
		"other schedule":         {[][]*kgo.Record{{tombstone("b")}}, "paused old"},
	} {
		t.Run(name, func(t *testing.T) {
			f := setUp(t, 1)
			f.produce(record("a", "old"))
			f.beforeWrite = func() {
				if len(c.before) > 0 {
					f.produce(c.before[0]...)
					c.before = c.before[1:]
				}
			}
			if _, err := f.do(Request{Action: Pause, Name: "a"}); c.want == "paused old" {
				require.NoError(t, err)
			} else {
				require.ErrorIs(t, err, ErrConflict)
			}
			if c.want == "deleted" {
				require.Empty(t, f.list(Query{}).Schedules)
				return
			}
			got := f.show("a")
			require.Equal(t, c.want, got.State+" "+got.Value.Text)
		})
	}
}

func TestScheduleChangeFailsIfScheduleChangedSincePreview(t *testing.T) {
	f := setUp(t, 1)
	f.produce(record("a", "", "schedule-paused=true"))
	p, err := f.Plan(t.Context(), Request{Action: Resume, Name: "a", By: "ann"})
	require.NoError(t, err)
	f.produce(tombstone("a"))
	f.beforeWrite = func() { t.Error("it wrote") }
	require.ErrorIs(t, f.Apply(t.Context(), p), ErrConflict)
}

func TestSavingPausedScheduleAgainKeepsItPaused(t *testing.T) {
	f := setUp(t, 1)
	require.Len(t, f.must(set("a", "b")).Changes[0].Schedule.NextRuns, 5)
	f.must(Request{Action: Pause, Name: "a", Reason: "incident"})
	again := f.must(set("a", "b"))
	require.False(t, again.Written)
	require.Equal(t, 2, again.Unchanged)
	require.Equal(t, "incident", f.show("a").Changes[1].Reason)

	r := set("a")
	r.Forms[0].Paused = new(false)
	require.Equal(t, []string{"paused"}, f.must(r).Changes[0].Fields)
	require.Equal(t, map[string]int{"active": 2}, f.list(Query{}).States)
}

func TestInvalidScheduleChangeWritesNoRecord(t *testing.T) {
	f := setUp(t, 1, func(c *config.Config) { c.Schedules.MaxCount = 2 })
	f.must(prune("s", "kept"))
	f.beforeWrite = func() { t.Error("it wrote") }
	for want, change := range map[string]func(*Request){
		"--allow-empty":       func(r *Request) { r.Forms = nil },
		"at most 255":         func(r *Request) { r.File = strings.Repeat("x", 256) },
		"used twice":          func(r *Request) { r.Forms[1].Name = "a" },
		"number 2":            func(r *Request) { r.Forms[1] = nil },
		"typographic":         func(r *Request) { r.Forms[1].Name = "“b”" },
		"is unknown":          func(r *Request) { r.Forms[1].Zone = "Berlin" },
		"has no date":         func(r *Request) { r.Forms[1].Start = "10:00" },
		"among the headers":   func(r *Request) { r.Forms[1].Headers = map[string]string{"schedule-paused": "true"} },
		"may not send":        func(r *Request) { r.Forms[1].Target = "orders-delay" },
		"schedules.max_count": func(r *Request) { r.Prune = false },
		"max.message.bytes":   func(r *Request) { r.Forms[1].Value = strings.Repeat("x", 2<<20) },
	} {
		r := prune("s", "a b")
		r.AllowEmpty = false
		change(&r)
		_, err := f.do(r)
		require.ErrorIs(t, err, ErrInvalid, want)
		require.ErrorContains(t, err, want)
	}
}

func TestUpdatedScheduleStaysInItsPartition(t *testing.T) {
	f := setUp(t, 3)
	in := func(name string, step int32) *kgo.Record {
		r := record(name, "old")
		r.Partition = (delay.KeyHash(r.Key)%3 + step) % 3
		return r
	}
	f.produce(in("moved", 1), in("twice", 0), in("twice", 1))
	require.Len(t, f.show("twice").AlsoIn, 1)
	f.must(set("new", "moved", "twice"))
	require.Equal(t, in("new", 0).Partition, f.show("new").Partition)
	require.Equal(t, in("moved", 1).Partition, f.show("moved").Partition)
	require.Empty(t, f.show("moved").AlsoIn)
	require.Empty(t, f.show("twice").AlsoIn)
	f.must(Request{Action: Delete, Name: "moved"})
	require.Equal(t, 2, f.list(Query{}).Matched)
}

func TestScheduleListIsPagedFilteredAndMasked(t *testing.T) {
	f := setUp(t, 1, func(c *config.Config) { c.DeadLetters.Mask = []string{"card"} })
	f.produce(record("a", `{"card":"4242"}`, "card=4242"), record("b", "", "schedule-zone=Mars"), record(`{"card":"4242"}`, ""))
	var seen []string
	for q := (Query{Limit: 1}); len(seen) == 0 || q.After != ""; {
		l := f.list(q)
		seen, q.After = append(seen, l.Schedules[0].Name), l.Next
	}
	require.Equal(t, []string{"<masked 0/2>", "a", "b"}, seen)
	require.Zero(t, f.list(Query{Text: "4242"}).Matched)
	require.Contains(t, f.list(Query{States: []string{"invalid"}}).Schedules[0].Problem, "Mars")
	a := f.show("a")
	require.NotContains(t, fmt.Sprint(*a.Value, a.Headers), "4242")
}

func TestPausedScheduleShowsItsLastRunBeforeThePause(t *testing.T) {
	const hour = int64(time.Hour / time.Millisecond)
	p := &partition{versions: map[string]*version{}, ledger: spec.NewLedger("", spec.NewQuota(1, 100, spec.Refusals{})), whole: func(string) bool { return false }}
	d := spec.Definition{Name: "a", Target: "orders", Every: time.Hour}
	var v *version
	for _, at := range []int64{hour / 2, 6*hour + 1} {
		rec := recordOf(d.Record(testTopic))
		rec.Timestamp, d.Paused = at, true
		v, _ = p.apply(rec)
	}
	last, skipped := v.history(&spec.WrittenRuns{Time: 20 * hour, Downtimes: []spec.Downtime{{From: hour, To: 4 * hour}, {From: 10 * hour, To: 15 * hour}}}, 20*hour, 10)
	require.Equal(t, []int64{6 * hour, 2}, []int64{last, skipped})
}

func TestScheduleListTakesLastRunTimeFromOffsetCommit(t *testing.T) {
	f := setUp(t, 1)
	f.produce(record("a", "", "schedule-every=1s"))
	require.Contains(t, f.list(Query{}).Warnings[0], "no scheduler has started")
	info, _, err := f.oneTopic(t.Context(), "")
	require.NoError(t, err)
	progress := spec.WrittenRuns{TopicID: info.ID.String(), Time: time.Now().Add(time.Hour).UnixMilli()}
	require.NoError(t, f.admin.Commit(t.Context(), f.config.ScheduleGroup(), map[string]map[int32]connection.Committed{testTopic: {0: {Metadata: progress.Encode()}}}))
	require.Eventually(t, func() bool { return !f.list(Query{}).Schedules[0].LastRun.IsZero() }, time.Minute, 200*time.Millisecond)
}

func TestScheduleListCountsAndWarnsOfRunsThatALostCommitLeftOut(t *testing.T) {
	f := setUp(t, 1)
	f.produce(record("a", "", "schedule-every=1s"))
	info, _, err := f.oneTopic(t.Context(), "")
	require.NoError(t, err)
	from := time.Now().UnixMilli()
	progress := spec.WrittenRuns{TopicID: info.ID.String(), Began: from + 60_000, Time: from + 60_000, Gap: &spec.Gap{From: from, To: from + 60_000}}
	require.NoError(t, f.admin.Commit(t.Context(), f.config.ScheduleGroup(), map[string]map[int32]connection.Committed{testTopic: {0: {Metadata: progress.Encode()}}}))
	require.Contains(t, f.list(Query{}).Warnings[0], "may be missing")
	loaded, err := f.load(t.Context(), info, nil, func(string) bool { return false })
	require.NoError(t, err)
	require.EqualValues(t, 60, f.describe(loaded, loaded.find("a"), from+70_000, 0).Skipped)
}

const sampleFile = "topic: orders-schedule\nschedules:\n  - name: 007\n    cron: \"*/5 * * * *\"\n    start: 2030-01-01\n    value: |\n      grüß\n"

func TestScheduleFileMayHaveByteOrderMark(t *testing.T) {
	wide := []byte{0xff, 0xfe}
	for _, u := range utf16.Encode([]rune(sampleFile)) {
		wide = append(wide, byte(u), byte(u>>8))
	}
	for _, text := range []string{sampleFile, "\ufeff" + sampleFile, strings.ReplaceAll(sampleFile, "\n", "\r\n"), string(wide), "---\n" + sampleFile + "---\n"} {
		got, err := ReadFile(strings.NewReader(text))
		require.NoError(t, err)
		require.Equal(t, &File{testTopic, []*Form{{Name: "007", Cron: "*/5 * * * *", Start: "2030-01-01", Value: "grüß\n"}}}, got)
	}
}

func TestInvalidScheduleFileErrorsSayHowToFixIt(t *testing.T) {
	for text, want := range map[string]string{
		sampleFile + "---\n" + sampleFile:  "more than one",
		sampleFile + "    timezone: UTC\n": `line 8: the key "timezone" is unknown`,
		"schedules: [{value: {a: b}}]":     "single quotes",
		"schedules:\n- cron: */5 * * * *":  "put the value in quotes",
		"```yaml\n" + sampleFile:           "code fence",
		"topic:\u00a0a\nschedules: []":     "non-breaking space",
		"- name: a":                        `"schedules:"`,
		"topic: gr\xfc\xdf":                "save the file as UTF-8",
	} {
		_, err := ReadFile(strings.NewReader(text))
		require.ErrorContains(t, err, want)
	}
}

func FuzzReadFile(f *testing.F) {
	f.Add(sampleFile + "    target: orders\n")
	f.Fuzz(func(t *testing.T, text string) {
		file, err := ReadFile(strings.NewReader(text))
		if err != nil {
			return
		}
		if definitions, _, err := (&Request{Action: Set, Forms: file.Schedules}).validate(); err == nil {
			for _, d := range definitions {
				_, err := compile(d)
				require.NoError(t, err)
			}
		}
	})
}
