package pending

import (
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testregistry"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/recordview/contentfilter"
	"delay-scheduler/service/recordview/mask"
	"delay-scheduler/service/recordview/schemaregistry"
)

const (
	sms  = `{"channel":"sms"}`
	mail = `{"channel":"mail"}`
)

func byField(terms ...string) Filter { return Filter{Content: contentfilter.Filter{Fields: terms}} }

func (f *fixture) search(q Query) (offsets []int64, l *Listing) {
	f.t.Helper()
	l, err := f.List(f.t.Context(), q, nil)
	require.NoError(f.t, err)
	for _, r := range l.Records {
		offsets = append(offsets, r.Position.Offset)
	}
	return offsets, l
}

func (f *fixture) useRegistry(url string) {
	f.t.Helper()
	f.config.SchemaRegistry.URL = url
	var err error
	f.schemas, err = setup.SchemaRegistry(f.config, zap.NewNop())
	require.NoError(f.t, err)
}

// A field that one of these places lacks makes a change select more records than were asked for, or hides what was asked.
func TestEveryFilterFieldIsKnownToChanges(t *testing.T) {
	samples := map[string]Filter{
		"Sources": {Sources: []string{"a"}}, "Targets": {Targets: []string{"a"}}, "Key": {Key: []byte("a")}, "Name": byName("a"), "ID": {ID: &ID{}},
		"DueFrom": {DueFrom: time.Now()}, "DueBefore": {DueBefore: time.Now()},
		"Fields": byField("a=b"), "Headers": {Content: contentfilter.Filter{Headers: []string{"a=b"}}}, "Payload": {Content: contentfilter.Filter{Payload: "a"}},
	}
	noConditions := map[string]bool{"NullKey": true, "CutKey": true, "KeyPartitionOnly": true, "Content": true}
	core, logs := observer.New(zap.InfoLevel)
	s := &Service{log: zap.New(core)}
	logged := func(f Filter) int {
		s.changeLog(&Change{Filter: f}).Info("")
		return len(logs.TakeAll()[0].Context)
	}
	for _, typ := range []reflect.Type{reflect.TypeFor[Filter](), reflect.TypeFor[contentfilter.Filter]()} {
		for _, field := range reflect.VisibleFields(typ) {
			if !field.IsExported() || noConditions[field.Name] {
				continue
			}
			f, known := samples[field.Name]
			require.True(t, known, "add a sample of %s", field.Name)
			require.False(t, f.IsEmpty(), field.Name)
			require.Equal(t, field.Name != "Sources" && field.Name != "Name", f.describesRecord(), field.Name)
			require.Greater(t, logged(f), logged(Filter{}), field.Name)
		}
	}
}

func TestContentFilterSelectsOnlyPendingMatches(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(
		f.delayed("replaced", sms, time.Hour), f.delayed("replaced", mail, time.Hour),
		f.delayed("cancelled", sms, time.Hour), f.cancelOf("cancelled"),
		f.delayed("a", sms, 3*time.Hour), f.delayed("text", "sms", time.Hour), f.delayed("b", sms, 2*time.Hour),
		f.delayed("", sms, time.Hour), f.controlOf(7), f.delayed("late", "sms", 30*time.Hour),
	)
	filter := byField("channel=sms")
	filter.DueBefore = time.Now().Add(24 * time.Hour)

	for _, f.capacity = range []int{1, DefaultCapacity} { // The first reads the log several times.
		first, l := f.search(Query{Filter: filter, Limit: 1})
		require.Equal(t, []int64{6}, first)
		require.EqualValues(t, 1, l.Unreadable)
		require.Contains(t, l.Basis.Notes, "the filter by content leaves out 1 record whose value is masked or cannot be decoded, such as "+f.at(5).String())
		second, l := f.search(Query{Filter: filter, Limit: 1, Cursor: l.Next})
		require.Equal(t, []int64{4}, second)
		require.Empty(t, l.Next)

		stats, err := f.Stats(t.Context(), StatsQuery{Filter: filter}, nil)
		require.NoError(t, err)
		require.EqualValues(t, 2, stats.Pending)
		require.EqualValues(t, 1, stats.Unreadable)
		require.Equal(t, map[int64]Outcome{6: WouldChange}, f.outcomes(Change{Action: Release, Filter: filter, Limit: 1, DryRun: true}))
	}
	_, sum := f.apply(f.plan(Change{Action: Cancel, Filter: filter}))
	require.Equal(t, map[Outcome]int64{Cancelled: 2}, sum.Outcomes)
	require.EqualValues(t, 1, sum.Unreadable)
	left, _ := f.search(Query{})
	require.ElementsMatch(t, []int64{1, 5, 9}, left)
}

func TestContentFilterWithoutMatchWritesNothing(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("a", mail, time.Hour), f.delayed("b", "text", time.Hour))
	for _, c := range []Change{{Action: Cancel}, {Action: Release}, {Action: Reschedule, Due: time.Now().Add(time.Hour)}} {
		c.Filter = byField("channel=sms")
		plan := f.plan(c)
		_, sum := f.apply(plan)
		require.Equal(t, map[Outcome]int64{NotFound: 1}, sum.Outcomes)

		c.Confirmed = plan.Extent()
		require.Equal(t, map[int64]Outcome{0: NotFound}, f.outcomes(c))
	}
	bounds, err := f.admin.Bounds(t.Context(), f.topic)
	require.NoError(t, err)
	require.EqualValues(t, 2, bounds[1].End)
}

func TestChangeByIdentityAndOtherContentExplainsItsMiss(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("a", mail, time.Hour))
	for _, c := range []Change{{Action: Cancel}, {Action: Release}, {Action: Reschedule, Due: time.Now().Add(time.Hour)}} {
		c.Filter = byField("channel=sms")
		c.Filter.Name = []byte("a")
		plan := f.plan(c)
		require.Zero(t, plan.Matched)
		require.Contains(t, plan.Miss.Summary, "it is pending, but does not match the filter on content")
	}
}

func TestCancelByNameAndContentSparesNewerRecordWithThatName(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("a", sms, time.Hour))
	f.race(f.delayed("a", mail, time.Hour))
	filter := byField("channel=sms")
	filter.Name = []byte("a")

	require.Equal(t, map[int64]Outcome{0: NotFound}, f.outcomes(Change{Action: Cancel, Filter: filter}))
	require.Equal(t, StatePending, f.show(1).State)
	_, l := f.search(Query{Filter: filter})
	require.Equal(t, MissFiltered, l.Miss.Reason)
	require.Contains(t, l.Miss.Summary, "it is pending, but does not match the filter on content")
}

func TestContentFilterObeysTheMask(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.mask = mask.New([]string{"card"})
	f.produce(f.delayed("a", `{"card":"4242"}`, time.Hour, "card", "4242"), f.delayed("b", "4242", time.Hour))
	for _, content := range []contentfilter.Filter{{Fields: []string{"card=4242"}}, {Headers: []string{"card=4242"}}} {
		_, err := f.Plan(t.Context(), Change{Action: Cancel, Filter: Filter{Content: content}}, nil)
		require.ErrorAs(t, err, new(*InvalidError))
		require.NotContains(t, err.Error(), "4242")
	}
	for _, text := range []string{"4242", "***"} {
		found, l := f.search(Query{Filter: Filter{Content: contentfilter.Filter{Payload: text}}})
		require.Empty(t, found, text)
		require.EqualValues(t, 1, l.Unreadable, text)
	}
}

func TestCandidateLimitRefusesBeforeAnyChange(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.maxCandidates = 2
	f.capacity = 1
	f.produce(f.delayed("a", sms, time.Hour), f.delayed("b", sms, time.Hour), f.delayed("c", mail, 30*time.Hour))
	filter := byField("channel=sms")

	_, err := f.Plan(t.Context(), Change{Action: Cancel, Filter: filter}, nil)
	require.ErrorAs(t, err, new(*InvalidError))
	require.ErrorContains(t, err, "more than 2 pending records would be searched by content: narrow them by source, target, key, name or due time")
	all, _ := f.search(Query{})
	require.Len(t, all, 3, "other filters have no limit")

	filter.DueBefore = time.Now().Add(24 * time.Hour)
	require.Equal(t, map[int64]Outcome{0: Cancelled, 1: Cancelled}, f.outcomes(Change{Action: Cancel, Filter: filter}))
}

func TestContentFilterDecodesAvroAndFailsWithoutTheRegistry(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	registry := testregistry.Start(t)
	id := registry.Add(t, "reminder", sr.Schema{Schema: `{"type":"record","name":"R","fields":[{"name":"channel","type":"string"}]}`})
	avro := func(id int, payload string) string { return string(testregistry.Frame(id, []byte(payload))) }
	f.produce(f.delayed("a", avro(id, "\x06sms"), time.Hour), f.delayed("b", avro(id, "\x08mail"), time.Hour), f.delayed("c", avro(id+1, "\x06sms"), time.Hour))
	f.useRegistry(registry.URL)
	found, l := f.search(Query{Filter: byField("channel=sms")})
	require.Equal(t, []int64{0}, found)
	require.EqualValues(t, 1, l.Unreadable)

	failing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	defer failing.Close()
	f.useRegistry(failing.URL)
	_, err := f.Plan(t.Context(), Change{Action: Cancel, Filter: byField("channel=sms")}, nil)
	require.ErrorIs(t, err, schemaregistry.ErrUnavailable)
}
