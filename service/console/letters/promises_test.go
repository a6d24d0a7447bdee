package letters

import (
	"html"
	"maps"
	"net/url"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/deadletter"
)

// replayEdited edits and replays the first dead letter.
func (x *fixture) replayEdited() {
	form := x.Get(web.Link(editRoute, "at", x.at(0)))
	x.sendEdit(x.Submit(form, editRoute, url.Values{"step": {stepReview}, "value": typed(form, "-3", "3")}))
}

func TestPlanSaysThatOriginalOfEditedDeadLetterIsSent(t *testing.T) {
	x := editing(t, func(*config.Config) {}, []byte(`{"total":-3}`))
	x.fail(1, "Other")
	x.replayEdited()
	x.change("reopen", "", "at", x.at(0))

	require.Contains(t, x.Get(replayRoute).Text(), "edited for an earlier replay, and are now sent as the original unless you edit them again: 1, such as "+x.at(0))
	require.NotContains(t, x.Get(web.Link(replayRoute, "at", x.at(1))).Text(), "edited")
	form := x.Get(web.Link(editRoute, "at", x.at(0)))
	require.NotContains(t, x.Submit(form, editRoute, url.Values{"step": {stepReview}, "value": typed(form, "-3", "4")}).Text(), "as the original")
}

func TestActivityOfGroupListsReplaysThatDoNotNameIt(t *testing.T) {
	x := editing(t, func(*config.Config) {}, []byte(`{"total":-3}`))
	other := x.fail(1, "Other")
	x.replayEdited()
	x.await(x.Submit(x.Get(web.Link(replayRoute, "class", "Other")), replayRoute, url.Values{"note": {"OPS-8"}}), deadletter.ReplayDone)
	edited, err := x.backend.Get(t.Context(), parametersOf(nil).position(x.at(0)))
	require.NoError(t, err)

	for group, note := range map[string]string{string(edited.Group): "OPS-7", other: "OPS-8"} {
		for _, link := range []string{web.Link(historyRoute, "group", group), web.Link(groupRoute, "id", group, "state", "open")} {
			rows := regexp.MustCompile(`Note: (OPS-\d) done`).FindAllStringSubmatch(x.Get(link).Text(), -1)
			require.Len(t, rows, 1, link)
			require.Equal(t, note, rows[0][1])
		}
	}
}

func TestReopenKeepsAcknowledgementOfGroupsWithoutReopenedRecord(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	touched, unrelated := x.fail(2, "Touched"), x.fail(1, "Unrelated")
	for _, selection := range [][]string{{"topic", x.dlq}, {"group", touched, "group", unrelated}} {
		x.change("resolve", "", "at", x.at(0))
		for _, group := range []string{touched, unrelated} {
			_, err := x.backend.Change(t.Context(), deadletter.Change{Action: deadletter.Ack, Filter: deadletter.Filter{Groups: []deadletter.GroupID{deadletter.GroupID(group)}}, By: "ann"})
			require.NoError(t, err)
		}
		query := url.Values{"action": {"reopen"}}
		for i := 0; i < len(selection); i += 2 {
			query.Add(selection[i], selection[i+1])
		}

		require.Contains(t, x.Submit(x.Get(web.LinkQuery(changeRoute, query)), changeRoute, nil).Text(), "Reopened 1 dead letter")

		groups, err := x.backend.Groups(t.Context(), deadletter.Filter{}, []deadletter.GroupState{deadletter.GroupAcknowledged})
		require.NoError(t, err)
		require.Len(t, groups, 1, selection)
		require.EqualValues(t, unrelated, groups[0].ID)
	}
}

// press opens the link of a button, and returns that page's text.
func (x *fixture) press(page webtest.Response, label string) string {
	return x.follow(page, label).Text()
}

func (x *fixture) follow(page webtest.Response, label string) webtest.Response {
	m := regexp.MustCompile(`href="([^"]*)">` + label + `</a>`).FindStringSubmatch(page.HTML)
	require.NotNil(x.t, m, "no button %q in: %s", label, page.Text())
	return x.Get(html.UnescapeString(m[1]))
}

func TestButtonsOfGroupFollowItsFilter(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	group := x.fail(5, "Invalid")
	x.change("resolve", "", "at", x.at(3))
	x.change("resolve", "", "at", x.at(4))

	link := web.Link(groupRoute, "id", group, "key", "order-1")
	for _, page := range []webtest.Response{x.Get(link), x.Partial(link)} {
		require.Contains(t, x.press(page, "Replay 1…"), "Replay 1 dead letter?")
		require.Contains(t, x.press(page, "Discard 1…"), "Discard 1 dead letter?")
		require.Contains(t, x.press(page, "Acknowledge…"), "Acknowledge 1 error group?")
		require.NotContains(t, page.Text(), "Reopen 2…")
	}
	require.Contains(t, x.press(x.Get(web.Link(groupRoute, "id", group, "key", "order-4")), "Reopen 1…"), "Reopen 1 dead letter?")
	require.Contains(t, x.press(x.Get(web.Link(groupRoute, "id", group, "text", "4002")), "Resolve matches…"), "Resolve 1 dead letter?")
	require.Contains(t, x.press(x.Get(web.Link(groupRoute, "id", group)), "Replay 3…"), "Replay 3 dead letters?")
}

func TestReplayButtonCountsWithLimit(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	x.fail(5, "Invalid")
	require.Contains(t, x.Get(web.Link(replayRoute, "max", "2")).Text(), "Replay 2 of 5 dead letters Go back")
	require.Contains(t, x.Get(web.Link(replayRoute, "max", "9")).Text(), "Replay 5 dead letters Go back")
}

func TestActionOnTickedGroupsKeepsTheFilter(t *testing.T) {
	testkafka.Each(t, actOnTickedGroups)
}

func actOnTickedGroups(t *testing.T, b testkafka.Broker) {
	x := newFixture(t, b)
	groups := []string{
		x.produce(x.letter("ann", "Declined", "no"), x.letter("bob", "Declined", "no")),
		x.produce(x.letter("ann", "Invalid", "no"), x.letter("bob", "Invalid", "no")),
	}
	tick := func(route string, more url.Values) webtest.Response {
		fields := x.Get(web.Link(groupsRoute, "key", "ann", "sort", "last")).Form(changeRoute)
		fields["group"] = groups
		maps.Copy(fields, more)
		return x.Get(web.LinkQuery(route, fields))
	}
	require.Contains(t, tick(replayRoute, nil).Text(), "Replay 2 dead letters?")
	require.Contains(t, x.Submit(tick(changeRoute, url.Values{"action": {"ack"}}), changeRoute, nil).Text(), "Acknowledged 2 error groups")

	after := x.Submit(tick(changeRoute, url.Values{"action": {"discard"}}), changeRoute, nil)

	require.Contains(t, after.Text(), "Discarded 2 dead letters")
	require.EqualValues(t, 2, x.count(deadletter.Open))
	require.Regexp(t, `^dead-letters\?key=ann&sort=last`, after.URL)
}

func TestGroupOffersNoActionWithoutMatches(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	group := x.fail(2, "Invalid")
	x.change("resolve", "", "at", x.at(1))
	for _, filter := range [][]string{{"text", "none"}, {"field", "total=4"}} {
		require.NotContains(t, x.Get(web.Link(groupRoute, append(filter, "id", group)...)).Text(), "matches…", filter)
	}

	page := x.Get(web.Link(groupRoute, "id", group, "text", "4000"))
	require.NotContains(t, page.Text(), "Reopen matches…")
	require.Regexp(t, `(?s)Replay matches….*<div class="rows" id="group" `, page.HTML, "a refresh does not search, so it must leave the buttons")
}
