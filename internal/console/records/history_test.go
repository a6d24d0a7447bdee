package records

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/console/web"
	"delay-scheduler/internal/console/web/webtest"
	"delay-scheduler/internal/pending"
	"delay-scheduler/internal/pending/pendingservice"
	"delay-scheduler/internal/testing/testkafka"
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

func (s *halfRead) History(_ context.Context, _ pendingservice.Caller, _ pending.HistoryQuery, report pending.Progress) (*pending.Timeline, error) {
	report(5, 10)
	s.meanwhile()
	return &pending.Timeline{}, nil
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
