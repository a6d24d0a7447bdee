package records

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/history"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/schedules/manage"
)

func TestPagesLinkToHistoryWhichEscapesKeysAndNeedsTrust(t *testing.T) {
	const key = "<b>order</b>"
	f := serve(t, order(key, "<i>close"), order(key, "<i>close"))

	for _, link := range []string{
		href(t, f.Partial(web.Link(listRoute, "key", key)), "history of this key"),
		href(t, f.Partial(web.Link(listRoute, "name", "<i>close")), "history of this key"),
		href(t, f.Partial("pending-record?at=orders-delay/0/0"), "History of this key"),
	} {
		page := webtest.Viewer(t, f.routes).Partial(link)
		require.Contains(t, page.Text(), "replaced; 1 waiting")
		require.Contains(t, page.Text(), "Topics that do not exist (orders-dlq)")
		require.NotRegexp(t, "<b>|<i>", page.HTML)
		require.Equal(t, http.StatusForbidden, webtest.Stranger(t, f.routes).Partial(link).Status)
	}
	require.NotContains(t, webtest.Stranger(t, f.routes).Get(listRoute).HTML, `action="history"`)
	for _, query := range []string{"since=then", "by=delay_id", "by=colour", "source=%21", "q=again"} {
		page := f.Partial("history?q=k&" + query)
		require.Contains(t, page.HTML, `class="error"`, query)
		require.NotContains(t, page.HTML, `id="history"`, query)
	}
}

func TestCompleteRecordIsNotShownAsSuccess(t *testing.T) {
	f := serve(t, order("k", ""))
	commit := kadm.Offsets{}
	commit.Add(kadm.Offset{Topic: "orders-delay", At: 1, LeaderEpoch: -1})
	require.NoError(t, testkafka.Admin(t, f.broker).CommitAllOffsets(t.Context(), config.Default().Group.ID, commit))

	for _, link := range []string{"pending?key=k", "pending-record?at=orders-delay/0/0"} {
		require.Contains(t, f.Partial(link).HTML, `<span class="badge">not pending</span>`)
	}
	require.Contains(t, f.Partial("history?q=k").HTML, `<span class="badge warn">unknown, not verified</span>`)
}

func TestHistoryShowsWhereTheTargetHasARecord(t *testing.T) {
	source := order("k", "")
	source.Timestamp = time.Now().Add(-48 * time.Hour)
	f := serve(t, source)
	f.broker.CreateTopic("orders", 1, nil)
	id := delay.Identity(source.Topic, 0, 0, source.Timestamp.UnixMilli())
	testkafka.Produce(t, f.broker, &kgo.Record{Topic: "orders", Headers: []kgo.RecordHeader{{Key: delay.HeaderDelayID, Value: []byte(id)}}})

	require.Regexp(t, `found at orders/0/0 ?, timestamp \d`, f.Partial("history?q=k").Text())
}

// halfRead is a Service that calls meanwhile in the middle of a history.
type halfRead struct {
	Service

	meanwhile func()
}

func (s *halfRead) History(_ context.Context, _ pendingservice.Caller, _ history.Query, report pending.OnRead) (*history.Timeline, error) {
	report(5, 10)
	s.meanwhile()
	return &history.Timeline{}, nil
}

func TestHistoryShowsProgressOfItsOwnSearch(t *testing.T) {
	const progress = "5 of 10 offsets read"
	service := &halfRead{}
	routes := Routes(service, noMember)
	poll := webtest.Operator(t, routes)
	poll.Header.Set("HX-Target", historyProgressRegion)
	var own, other webtest.Response
	service.meanwhile = func() {
		own = poll.Partial("history?q=k")
		other = poll.Partial("history?q=other")
	}

	webtest.Operator(t, routes).Partial("history?q=k")

	require.Contains(t, own.Text(), progress)
	require.NotContains(t, other.Text(), progress)
	require.NotContains(t, poll.Partial("history?q=k").Text(), progress)
	require.NotContains(t, poll.Get(href(t, own, "Stop the search")).HTML, "data-load")
}

func TestSearchIgnoresSpacesAroundPastedKey(t *testing.T) {
	f := serve(t, order("k", "close"), order("k ", ""))
	for _, link := range []string{"history?q=k+", "history?by=key&q=%C2%A0k%09", "history?by=name&q=+close", "pending?key=k+", "pending?name=close+"} {
		text := f.Partial(link).Text()
		require.Contains(t, text, "orders-delay/0/0", link)
		require.NotContains(t, text, "orders-delay/0/1", link)
	}
	for _, link := range []string{"history?q=k+", "pending?key=k+"} {
		require.Contains(t, f.Partial(href(t, f.Get(link), "Search with them")).Text(), "orders-delay/0/1", link)
	}
	require.Contains(t, f.Partial(href(t, f.Partial("pending?key=k+"), "Cancel all matches (1)")).Text(), "orders-delay/0/0")
	require.Contains(t, f.Partial("pending-change?action=cancel&matching=1&key=k+").Text(), "orders-delay/0/1", "a change takes its key as it is")
	require.Contains(t, f.Partial("pending?key=+").Text(), "No pending record matches", "a blank key does not select all")
}

func TestSearchFindsHistoryByPosition(t *testing.T) {
	keyless := order("", "")
	keyless.Key = nil
	f := serve(t, order("k", ""), keyless, order("2026/12/24", ""))
	f.broker.CreateTopic("orders-dlq", 1, nil)
	f.broker.CreateTopic("salaries", 1, nil)
	testkafka.Produce(t, f.broker,
		&kgo.Record{Topic: "orders-dlq", Key: []byte("dead")}, &kgo.Record{Topic: "orders-dlq"}, &kgo.Record{Topic: "salaries", Key: []byte("k")},
		&kgo.Record{Topic: "orders-dlq", Headers: headers("original-topic", "orders-delay", "original-partition", "0", "original-offset", "1")})

	for query, want := range map[string]string{
		"+orders-delay/0/0+":                       "k : 1 waiting",
		"orders-delay/0/0&key_partition_only=true": "k : 1 waiting",
		"orders-delay/0/0&by=key":                  "no record was seen",
		"orders-delay/0/1":                         "<null> : dead-lettered",
		"orders-delay/0/9":                         "No such record",
		"orders-dlq/0/0":                           "dead : dead-lettered",
		"orders-dlq/0/1":                           "has no key",
		"orders-dlq/0/2":                           "<null> : dead-lettered",
		"2026/12/24":                               "2026/12/24 : 1 waiting",
		"salaries/0/0":                             "salaries/0/0 : no record was seen",
	} {
		require.Contains(t, f.Partial("history?q="+query).Text(), want, query)
	}
	require.Contains(t, f.Partial(href(t, f.Partial("pending?key=orders-delay/0/0"), "Find it as a position")).Text(), "k : 1 waiting")
}

func headers(pairs ...string) (all []kgo.RecordHeader) {
	for pair := range slices.Chunk(pairs, 2) {
		all = append(all, kgo.RecordHeader{Key: pair[0], Value: []byte(pair[1])})
	}
	return all
}

func TestHistoryLeadsWithAnswerAndOffersCancel(t *testing.T) {
	f := serve(t, order("k", ""))
	f.broker.CreateTopic("orders-retry", 1, nil)
	retry := func(key string, more ...string) *kgo.Record {
		return &kgo.Record{Topic: "orders-retry", Key: []byte(key), Headers: headers(append(more, "original-topic", "orders", "delay-ms", "1800000")...)}
	}
	testkafka.Produce(t, f.broker, retry("k", "retry-count", "2"), retry("excused", "retry-count", "7", "retry-excused", "3"), retry("spent", "retry-count", "6"))

	page := f.Partial("history?q=k")
	require.Regexp(t, `k : 2 waiting Next: attempt 2 of 5.*Not seen: missing topics.*Search for`, page.Text())
	require.Regexp(t, `Cancel 1 pending record\?.*orders-retry/0/0`, f.Partial(href(t, page, "Cancel…")).Text())
	require.NotContains(t, webtest.Viewer(t, f.routes).Partial("history?q=k").HTML, changeRoute)
	require.Contains(t, f.Partial("history?q=excused").Text(), "attempt 7 of 8")
	require.Contains(t, f.Partial("history?q=spent").Text(), "attempt 6: ")
}

func TestWaitingRetryShowsHowManyAttemptsItHas(t *testing.T) {
	f := serve(t)
	f.broker.CreateTopic("orders-retry", 1, nil)
	retry := func(more ...string) *kgo.Record {
		return &kgo.Record{Topic: "orders-retry", Headers: headers(append(more, "original-topic", "orders", "delay-ms", "1800000")...)}
	}
	testkafka.Produce(t, f.broker, retry("retry-count", "4"), retry("retry-count", "7", "retry-excused", "3"))

	for _, client := range []*webtest.Client{f.Client, webtest.Stranger(t, f.routes)} {
		require.Regexp(t, "attempt 4 of 5 .*attempt 7 of 8 ", client.Partial("pending").Text())
		require.Contains(t, client.Partial("pending-record?at=orders-retry/0/1").Text(), "Attempt 7 of 8")
	}
}

func TestSearchForScheduleThatHasNotRunLinksToIt(t *testing.T) {
	c := config.Default()
	c.Schedules.Topics = []string{"*-schedule"}
	f := serveWith(t, c)
	for _, topic := range []string{"a-schedule", "b-schedule"} {
		f.broker.CreateTopic(topic, 1, spec.TopicSettings())
	}
	set := manage.Request{Action: manage.Set, Topic: "b-schedule", By: "ann", Forms: []*manage.Form{
		{Name: "<b>report&", Target: "orders", Cron: "30 2 * * *"}, {Name: "reports", Target: "orders", Cron: "30 2 * * *"},
	}}
	_, err := f.service.ChangeSchedules(t.Context(), pendingservice.Caller{Trusted: true}, set, false)
	require.NoError(t, err)

	for _, by := range []string{"", "name"} {
		page := f.Partial(web.Link(historyRoute, "q", "<b>report&", "by", by))
		require.Equal(t, web.Link("schedule", "topic", "b-schedule", "name", "<b>report&"), href(t, page, "Show the schedule in b-schedule"))
		require.NotContains(t, page.HTML, "<b>report")
	}
	require.NotContains(t, f.Partial("history?q=report").Text(), "Show the schedule", "a name must match exactly")
}

func TestSearchWithoutMatchingKeyFindsName(t *testing.T) {
	f := serve(t, order("k", "<b>close"), order("both", ""), order("other", "both"), order("binary", "\xff"))

	page := f.Partial(web.Link(historyRoute, "q", "<b>close"))
	require.Contains(t, page.Text(), "k : 1 waiting")
	require.Contains(t, page.Text(), "Found by the name <b>close")
	require.NotContains(t, page.HTML, "<b>close")
	require.Contains(t, f.Partial(web.Link(historyRoute, "q", notation.FormatKey([]byte("\xff")))).Text(), "binary : 1 waiting")
	require.Contains(t, f.Partial("history?q=both").Text(), "both : 1 waiting", "a key comes first")

	for _, text := range []string{"nothing", strings.Repeat("k", delay.MaxName+1)} {
		page = f.Partial("history?q=" + text)
		require.Contains(t, page.Text(), "no record was seen")
		require.NotContains(t, page.HTML, `class="error"`)
	}
	for _, narrowed := range []string{"by=key", "key_partition_only=true"} {
		page = f.Partial(web.Link(historyRoute, "q", "<b>close") + "&" + narrowed)
		require.Contains(t, page.Text(), "no record was seen", narrowed)
		require.Contains(t, f.Partial(href(t, page, "search for it as a name")).Text(), "k : 1 waiting", narrowed)
	}
}

func TestNameOfSeveralKeysLeadsToTheirRecords(t *testing.T) {
	c := config.Default()
	for i := range c.Sources {
		c.Sources[i].Names = "key"
	}
	f := serveWith(t, c, order("a", "close"), order("b", "close"))
	for _, link := range []string{"history?q=close", "history?q=close&by=name"} {
		page := f.Partial(link)
		require.Contains(t, page.Text(), "several keys have this name, such as a, b", link)
		require.Regexp(t, "orders-delay/0/0.*orders-delay/0/1", f.Partial(href(t, page, "List the pending records with this name")).Text(), link)
	}
}

// partlyRead is a Service that cannot read a partition.
type partlyRead struct {
	Service

	searches int
}

func (s *partlyRead) History(context.Context, pendingservice.Caller, history.Query, pending.OnRead) (*history.Timeline, error) {
	s.searches++
	return &history.Timeline{Gaps: []history.Gap{{Kind: history.GapUnreadable}}}, nil
}

func TestIncompleteSearchForKeyDoesNotSearchNames(t *testing.T) {
	service := &partlyRead{}
	webtest.Operator(t, Routes(service, noMember)).Partial("history?q=k")
	require.Equal(t, 1, service.searches)
}
