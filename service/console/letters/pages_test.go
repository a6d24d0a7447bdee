package letters

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/scope/scopetest"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqops"
	"delay-scheduler/service/deadletter/dlqservice"
)

func TestDeadLetterListsAreFilteredAndPaged(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	require.Contains(t, x.Get(groupsRoute).Text(), "No open dead letters")
	large := x.fail(pageSize+5, "Declined")
	var others []*kgo.Record
	for i := range pageSize {
		others = append(others, x.letter("other", fmt.Sprint("Class", i), "timed out"))
	}
	x.produce(others...)
	require.Contains(t, x.Get(groupRoute+"?id="+string(large)).Text(), "Replay 55… Acknowledge… Resolve 55… Discard 55…")

	for query, want := range map[string]string{
		"":                             "51 error groups 105 open dead letters",
		"page=2":                       "51 to 51",
		"page=9":                       "1 to 50",
		"topic=&class=&key=":           "51 error groups",
		"topic=a," + x.dlq:             "51 error groups",
		"topic=a":                      "No error group matches",
		"class=class1*":                "11 error groups",
		"text=DECLINED":                "1 error group 55 open",
		"key=order-7&since=1h":         "1 error group 55 open",
		"until=2001-02-03+04:05":       "No error group matches",
		"state=resolved":               "No error groups in this state",
		"since=soon":                   `The filter is not valid since: is "soon"`,
		"topics=a":                     `"topics": unknown parameter`,
		"state=new":                    "must be open, acknowledged, resolved or all",
		"sort=size":                    `order "size"`,
		"text=%00":                     "must be valid UTF-8",
		"page=99999999999999999999999": "must be a number",
	} {
		require.Contains(t, x.Get(groupsRoute+"?"+query).Text(), want, query)
	}
	require.Contains(t, x.Get(groupsRoute).HTML, `aria-label="55 dead letters in the last 24 hours"`)

	page := x.Get(web.Link(groupRoute, "id", large))
	require.Contains(t, page.Text(), "A consumer rejected these records")
	require.Equal(t, pageSize, strings.Count(page.HTML, `name="at"`))
	listing, err := x.backend.List(t.Context(), deadletter.Filter{Classes: []string{"Declined"}}, deadletter.Order{Most: pageSize})
	require.NoError(t, err)
	require.Contains(t, page.HTML, "after="+listing.Next)
	require.Equal(t, 5, strings.Count(x.Get(web.Link(groupRoute, "id", large, "after", listing.Next)).HTML, `name="at"`))
	require.Contains(t, x.Get(web.Link(recordsRoute, "text", "card 4007")).Text(), x.at(7)+" order-7")
	require.Equal(t, http.StatusNotFound, x.Get(web.Link(groupRoute, "id", "0000000000000000")).Status)
	require.Equal(t, http.StatusNotFound, x.Get(web.Link(recordRoute, "at", x.at(999))).Status)
	require.Equal(t, http.StatusBadRequest, x.Get(web.Link(recordRoute, "at", x.dlq)).Status)
}

func TestChartSumsDeadLettersIntoHourlyOrDailyBars(t *testing.T) {
	end := time.Date(2026, 3, 8, 13, 0, 0, 0, time.UTC)
	hours := []deadletter.Tally{
		{Name: "2026-03-07T12:00:00Z", Count: 1},
		{Name: "2026-03-07T13:00:00Z", Count: 2},
		{Name: "2026-03-08T12:00:00Z", Count: 4},
		{Name: "2026-03-09T00:00:00Z", Count: 8},
	}
	bars := chartOf(parametersOf(nil), hours, end, false).Bars
	require.Equal(t, []int64{2, 4}, []int64{bars[0].Count, bars[23].Count})
	require.Equal(t, "dead-letters-group?since=2026-03-08+12%3A00&until=2026-03-08+13%3A00#records", bars[23].Link)
	bars = chartOf(parametersOf(nil), hours, end, true).Bars
	require.Equal(t, []int64{3, 4}, []int64{bars[28].Count, bars[29].Count})
}

func TestRecordPageShowsStackAndPayload(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t), "card")
	masked := x.letter("k", "Declined", "no", "error-stack", "at pay()\nat main()", "card", "4242", "retry-count", "5")
	masked.Value = []byte(`{"card":"4242","total":3}`)
	x.produce(masked)
	link := web.Link(recordRoute, "at", x.at(0))
	require.Contains(t, x.Get(link).Text(), "Reading the record from Kafka")
	page := x.Partial(link).Text()
	require.Contains(t, page, "Stack trace error-stack at pay() at main()")
	require.Contains(t, page, `"card": "***"`)
	require.NotContains(t, page, "4242")

	x = newFixture(t, testkafka.Fake(t))
	binary := x.letter("k", "Declined", "no")
	binary.Value = []byte(strings.Repeat("\x00\xff", 490_000))
	x.produce(binary)
	link = web.Link(recordRoute, "at", x.at(0))
	large := x.Partial(link)
	require.Contains(t, large.Text(), "binary, in hexadecimal · only the start is shown")
	require.Less(t, len(large.HTML), 100<<10)
	testkafka.DeleteRecords(t, x.broker, x.dlq, 1)
	require.Contains(t, x.Partial(link).Text(), "Kafka no longer has this record")
}

func TestDeadLetterDataIsEscapedAndHiddenFromUntrustedViewers(t *testing.T) {
	const secret = "<script>hidden_value</script>\r\n\xff"
	x := newFixture(t, testkafka.Fake(t))
	hostile := func() *kgo.Record {
		r := x.letter(secret, "<b>Class</b>", secret, secret, secret, "error-stack", secret, "dlq-detail", secret)
		r.Value = []byte(secret)
		return r
	}
	group := x.produce(hostile(), hostile(), hostile())
	note := "<script>hidden_value</script>"
	x.change("discard", note, "at", x.at(0))
	preview := x.Get(web.Link(replayRoute, "group", group, "key", secret, "text", "hidden_value"))
	replay := x.await(x.Submit(preview, replayRoute, url.Values{"note": {note}, "max": {"1"}}), deadletter.ReplayDone)
	require.Equal(t, []string{secret}, x.replayed(1))

	stranger := webtest.Stranger(t, x.routes())
	for _, link := range []string{
		groupsRoute, recordsRoute, historyRoute, replay.URL, web.Link(groupRoute, "id", group), web.Link(recordRoute, "at", x.at(0)),
		web.Link(replayRoute, "group", group), web.Link(changeRoute, "action", "resolve", "group", group),
	} {
		for _, get := range []func(*webtest.Client, string) webtest.Response{(*webtest.Client).Get, (*webtest.Client).Partial} {
			page := get(x.Client, link)
			require.Equal(t, http.StatusOK, page.Status, link)
			require.Contains(t, page.HTML, "hidden_value", link)
			require.NotContains(t, page.HTML, "<script>", link)
			require.NotContains(t, page.HTML, "<b>Class", link)
			page = get(stranger, link)
			require.Contains(t, []int{http.StatusOK, http.StatusForbidden}, page.Status, link)
			require.NotContains(t, page.HTML, "hidden_value", link)
		}
	}
	for _, link := range []string{groupsRoute + "?key=a", recordsRoute + "?text=a", web.Link(groupRoute, "id", group, "key", "a")} {
		require.Equal(t, http.StatusForbidden, stranger.Get(link).Status, link)
	}
	readOnly := webtest.Reader(t, x.routes()).Get(web.Link(groupRoute, "id", group))
	require.Contains(t, readOnly.HTML, `aria-disabled="true">Replay`)
	require.Contains(t, readOnly.Text(), "Read-only: set http.token_file")
}

func TestDisabledDLQServiceShowsSetupHelp(t *testing.T) {
	group := scopetest.New(time.Now())
	group.Add("pod-0")
	c := webtest.Operator(t, RoutesWithoutStore(group))
	page := c.Get(groupsRoute).Text()
	require.Contains(t, page, "This process does not run the DLQ service")
	require.Contains(t, page, "scheduler dlq run")

	group.AddService("<i>dlq-0", 9)
	require.Regexp(t, "on another process.* <i>dlq-0 8080 9", c.Get(recordRoute+"?at=orders-dlq/0/1").Text())
	posted := c.Do(http.MethodPost, replayRoute, c.Get(groupsRoute).Form("logout"))
	require.Equal(t, http.StatusConflict, posted.Status)
	require.Contains(t, posted.Text(), "Nothing was changed")
}

// faultyService has a store and brokers that fail on demand.
type faultyService struct {
	closed, hangs bool
	ingest        deadletter.IngestStatus
}

type faultyOperations struct {
	deadletter.StoreOperations
	service *faultyService
}

func (s *faultyService) Backend() (*dlqservice.Backend, error) {
	if s.closed {
		return nil, fmt.Errorf("%w: connection refused", deadletter.ErrUnavailable)
	}
	d := faultyOperations{service: s}
	return &dlqservice.Backend{Operations: dlqops.New(d, zap.NewNop()), Browser: d, Drafter: d}, nil
}

func (s *faultyService) wait(ctx context.Context) error {
	if s.hangs {
		<-ctx.Done()
	}
	return ctx.Err()
}

func (*faultyService) Backlog() (dlqservice.Backlog, error) { return dlqservice.Backlog{}, nil }
func (*faultyService) SharesStore() bool                    { return true }

func (s *faultyService) CheckIngest(context.Context) deadletter.IngestStatus { return s.ingest }

func (d faultyOperations) GroupPage(ctx context.Context, _ deadletter.GroupQuery) (deadletter.GroupPage, error) {
	return deadletter.GroupPage{}, d.service.wait(ctx)
}

func (faultyOperations) Outcomes(context.Context, delay.Position, int) ([]deadletter.Outcome, error) {
	return nil, nil
}

func (d faultyOperations) Replays(ctx context.Context, _ int) ([]deadletter.Replay, error) {
	return nil, d.service.wait(ctx)
}

func (faultyOperations) Get(_ context.Context, p delay.Position) (deadletter.Incident, error) {
	return deadletter.Incident{Position: p, Message: "declined"}, nil
}

func (faultyOperations) CanEdit() bool { return false }

func (faultyOperations) Snapshot(context.Context) (string, error) { return ",", nil }

func (faultyOperations) Count(context.Context, deadletter.Filter) (int64, error) { return 1, nil }

func (faultyOperations) Plan(ctx context.Context, _ deadletter.Request) (deadletter.Plan, error) {
	<-ctx.Done()
	return deadletter.Plan{}, fmt.Errorf("%w: %w", deadletter.ErrBrokers, ctx.Err())
}

func (faultyOperations) Show(ctx context.Context, _ delay.Position) (deadletter.DetailView, error) {
	<-ctx.Done()
	return deadletter.DetailView{}, context.Cause(ctx)
}

func TestDeadLetterPagesExplainStoreAndKafkaOutages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &faultyService{closed: true}
		c := webtest.Reader(t, Routes(s))
		page := c.Get(groupsRoute)
		require.Equal(t, http.StatusServiceUnavailable, page.Status)
		require.Contains(t, page.Text(), "The incident store is not available")
		require.Contains(t, page.HTML, `id="outage" hx-get`)

		s.closed, s.hangs = false, true
		for _, link := range []string{groupsRoute, recordsRoute} {
			began := time.Now()
			require.Contains(t, c.Get(link).Text(), "did not answer in time")
			require.Equal(t, quickTimeout, time.Since(began))
		}

		s.hangs = false
		c.Header.Set("HX-Trigger", outageRegion)
		require.Equal(t, groupsRoute+"?topic=a", c.Partial(groupsRoute+"?topic=a").Header.Get("HX-Redirect"))
		c.Header.Del("HX-Trigger")

		s.ingest = deadletter.IngestStatus{State: deadletter.IngestFailing, Detail: "a-dlq/0: connection refused"}
		require.Contains(t, c.Get(groupsRoute).Text(), "New dead letters are not being read")
		record := c.Partial(recordRoute + "?at=a-dlq/0/1").Text()
		require.Contains(t, record, "Message declined")
		require.Contains(t, record, "cannot be read the brokers do not answer")
		began := time.Now()
		require.Contains(t, c.Get(replayRoute).Text(), "A replay needs Kafka")
		require.Equal(t, quickTimeout, time.Since(began))
	})
}

func FuzzSelectionRoundTrip(f *testing.F) {
	for _, seed := range []string{"topic=a,b&class=*X&since=1h&state=open", "at=a/0/1&at=a/0/2&group=abcd", "key=%ff%0a&until=2026-01-02+03:04&replay=r&again=r"} {
		f.Add(seed)
	}
	now := time.Date(2026, 3, 8, 13, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, query string) {
		values, _ := url.ParseQuery(query)
		p := parametersOf(values)
		filter := p.recordFilter(now)
		if p.End() != nil || filter.Since.UTC().Year()/10000 != 0 || filter.Until.UTC().Year()/10000 != 0 {
			return
		}
		again := parametersOf(encode(&filter)).recordFilter(now.Add(time.Hour))
		require.Equal(t, describe(&filter), describe(&again))
	})
}

func TestSearchIgnoresSpacesAroundPastedKey(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	group := x.fail(2, "Declined")
	require.Contains(t, x.Get(web.Link(groupsRoute, "key", " order-1 ")).Text(), "Declined")
	require.Contains(t, x.Get(web.Link(recordsRoute, "key", " order-1 ")).Text(), x.at(1)+" order-1")
	require.Contains(t, x.Get(web.Link(groupRoute, "id", group, "key", " order-1 ")).Text(), x.at(1)+" order-1")
}
