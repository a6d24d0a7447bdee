package letters

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testfields"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/deadletter"
)

func TestConsoleKnowsEveryFilterField(t *testing.T) {
	testfields.Each(t, []string{"NullKey", "Snapshot", "Matches"}, func(t *testing.T, name string, f deadletter.Filter) {
		switch name {
		case "Fields":
			f.Fields[0] += "=1"
		case "Headers":
			f.Headers[0] += "=1"
		case "States":
			f.States[0] = deadletter.Open
		}
		terms := describe(&f)
		require.Len(t, terms, 1)

		public := "Topics Since Until Reasons Classes Groups TargetGroup States Positions Replay DiedAgain"
		secret := !strings.Contains(" "+public+" ", " "+name+" ")
		require.Equal(t, secret, terms[0].Secret)
		stranger := &request{Request: &web.Request{}}
		require.Equal(t, secret, stranger.permit(&f) != nil)

		if name == "Reasons" || name == "TargetGroup" {
			return // The console has no parameter for these, and refuses unknown ones.
		}
		p := parametersOf(encode(&f))
		require.Equal(t, terms, describe(new(p.recordFilter(time.Now()))), "a confirmation must post the filter of its preview")
		require.NoError(t, p.End())
	})
}

func TestPagesSelectByContent(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t), "phone")
	records := make([]*kgo.Record, 2*pageSize+3)
	for n := range records {
		records[n] = x.letter(fmt.Sprint(n), "Invalid", "no template", "tenant", fmt.Sprint("t", n))
		records[n].Value = fmt.Appendf(nil, `{"channel":%q}`, []string{"<b>sms", "mail"}[n%2])
	}
	records[1].Value = []byte("not JSON")
	group := x.produce(records...)
	const unreadable = "1 dead letter could not be searched"

	page := x.Get(web.Link(groupRoute, "id", group, "field", "channel=<b>sms"))
	require.Contains(t, page.Text(), "52 records")
	require.Contains(t, page.Text(), unreadable)
	require.Contains(t, page.HTML, `name="field" value="channel=&lt;b&gt;sms"`)
	require.Contains(t, x.Get(web.Link(recordsRoute, "header", "tenant=t2", "payload", "sms")).Text(), "1 record")
	for field, want := range map[string]string{"phone=1": "dead_letters.mask hides it", "channel=": "empty value"} {
		refused := x.Get(web.Link(recordsRoute, "field", field))
		require.Equal(t, http.StatusBadRequest, refused.Status)
		require.Contains(t, refused.Text(), want)
		require.Contains(t, refused.HTML, `name="field"`, "the form stays")
	}
	require.Equal(t, http.StatusBadRequest, x.Get(web.Link(groupsRoute, "field", "channel=mail")).Status)
	require.Equal(t, http.StatusBadRequest, x.Get(web.Link(changeRoute, "action", "ack", "group", group, "field", "channel=mail")).Status)

	nothing := x.Get(web.Link(changeRoute, "action", "discard", "field", "channel=fax")).Text()
	require.Contains(t, nothing, "There is nothing to change")
	require.Contains(t, nothing, unreadable)
	require.Contains(t, x.change("discard", "", "field", "channel=mail").Text(), "Discarded 50 dead letters.")
	require.EqualValues(t, 53, x.count(deadletter.Open))

	preview := x.Get(web.Link(replayRoute, "field", "channel=<b>sms", "header", "tenant=t4"))
	require.Contains(t, preview.Text(), "Replay 1 dead letter?")
	done := x.await(x.Submit(preview, replayRoute, nil), deadletter.ReplayDone)
	require.Equal(t, []string{"4"}, x.replayed(1))
	require.Contains(t, done.Text(), "tenant=t4")

	stranger := webtest.Stranger(t, x.routes())
	require.NotContains(t, stranger.Get(historyRoute).HTML, "t4<")
	require.NotEqual(t, http.StatusOK, stranger.Get(web.Link(recordsRoute, "header", "tenant=t4")).Status)
}
