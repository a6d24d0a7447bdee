package letters

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/deadletter"
)

// idLink matches a link that names a dead letter, an error group or a replay.
var idLink = regexp.MustCompile(`href="(dead-letters[a-z-]*\?(?:[^"]*&amp;)?(?:id|at|group|replay|again)=[^"]*)`)

func TestFormsAndLinksFromAnotherIncidentDatabaseGet409(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	group := x.fail(4, "Declined")
	other := *x
	other.start()
	other.eventually(func() bool { return other.count() == 4 })
	// The same browser reaches the other process, as behind a load balancer.
	balanced := *x.Client
	balanced.Handler = other.Handler
	requireRefused := func(r webtest.Response) {
		t.Helper()
		require.Equal(t, http.StatusConflict, r.Status, r.URL)
		require.Contains(t, r.Text(), "another incident store", r.URL)
	}

	replay, change := x.Get(web.Link(replayRoute, "group", group)), x.Get(web.Link(changeRoute, "action", "discard", "group", group))
	requireRefused(balanced.Submit(replay, replayRoute, nil))
	requireRefused(balanced.Submit(change, changeRoute, nil))
	require.Equal(t, http.StatusBadRequest, balanced.Submit(replay, replayRoute, url.Values{"store": nil}).Status, "the form of an earlier release")
	require.EqualValues(t, 4, other.count(deadletter.Open))

	x.change("resolve", "", "at", x.at(3))
	running := x.Submit(replay, replayRoute, url.Values{"rate": {"0.01"}})
	requireRefused(balanced.Get(running.URL))
	requireRefused(balanced.Submit(running, stopRoute, nil))
	stopped := x.await(x.Submit(running, stopRoute, nil), deadletter.ReplayStopped)
	requireRefused(balanced.Submit(x.Get(web.Link(resumeRoute, "id", x.idOf(stopped))), resumeRoute, nil))

	seen := map[string]bool{}
	for _, page := range []webtest.Response{
		replay, change, running, stopped, x.Get(groupsRoute), x.Get(recordsRoute), x.Get(historyRoute),
		x.Get(web.Link(groupRoute, "id", group)), x.Get(web.Link(recordRoute, "at", x.at(0))), x.Get(web.Link(recordRoute, "at", x.at(3))),
	} {
		for _, m := range idLink.FindAllStringSubmatch(page.HTML, -1) {
			if link, _, _ := strings.Cut(html.UnescapeString(m[1]), "#"); !seen[link] {
				seen[link] = true
				requireRefused(balanced.Get(link))
				require.Equal(t, http.StatusOK, x.Get(link).Status, link)
			}
		}
	}
	require.Greater(t, len(seen), 20)
	for _, list := range []string{groupsRoute, recordsRoute} {
		requireRefused(balanced.Get(web.LinkQuery(changeRoute, x.Get(list).Form(changeRoute))))
	}
}
