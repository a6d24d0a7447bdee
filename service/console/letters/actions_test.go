package letters

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqservice"
)

func TestConfirmedReplayIsSentOnce(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		x := newFixture(t, b)
		group := x.fail(4, "Declined")
		x.fail(1, "Other")
		x.change("resolve", "", "at", x.at(3))
		preview := x.Get(web.Link(replayRoute, "group", group))
		require.Contains(t, preview.Text(), "Sent to 3 to "+x.topic+" Skipped 1 already replayed, resolved or discarded")
		x.fail(2, "Declined")

		first, second := x.Submit(preview, replayRoute, nil), x.Submit(preview, replayRoute, nil)
		require.Equal(t, first.URL, second.URL)
		require.Contains(t, x.await(first, deadletter.ReplayDone).Text(), "3 of 3 dead letters")
		require.Equal(t, []string{"order-0", "order-1", "order-2"}, x.replayed(3))

		again := testkafka.ReadAll(t, b, x.topic, 3, timeout)[1]
		failed := x.letter("order-1", "StillDeclined", "no")
		failed.Headers = append(again.Headers, failed.Headers...)
		x.produce(failed)
		require.Contains(t, x.Get(first.URL).Text(), x.at(7)+" order-1 StillDeclined")
		require.Contains(t, x.Get(web.Link(recordRoute, "at", x.at(1))).Text(), "failed again as "+x.at(7))
		require.Contains(t, x.Get(web.Link(recordRoute, "at", x.at(7))).Text(), "replayed from "+x.at(1))
		require.Contains(t, x.Get(historyRoute).Text(), webtest.Name+" error group "+group+" done 3 1")
	})
}

func TestSubmittingReplayFormTwiceReplaysOnce(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	preview := x.Get(web.Link(replayRoute, "group", x.fail(3, "Declined")))
	one := url.Values{"max": {"1"}}
	x.await(x.Submit(preview, replayRoute, one), deadletter.ReplayDone)
	one.Set("once", "not remembered")
	again := x.Submit(preview, replayRoute, one)
	require.Equal(t, http.StatusConflict, again.Status)
	require.Contains(t, again.Text(), "Replay 1 of 2 dead letters?")
	require.Equal(t, []string{"order-0"}, x.replayed(1))
}

func TestReplayFormRejectsInvalidCountRateOrTarget(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	orphan := x.letter("orphan", "Declined", "no")
	orphan.Headers = orphan.Headers[1:]
	x.produce(orphan)
	preview := x.Get(web.Link(replayRoute, "at", x.at(0)))
	require.Contains(t, preview.Text(), "1 without a known target")
	for _, bad := range []url.Values{{"max": {"0"}}, {"max": {"1.5"}}, {"rate": {"NaN"}}, {"rate": {"-1"}}, {"rate": {"Inf"}}, {"snapshot": {""}}} {
		require.Equal(t, http.StatusBadRequest, x.Submit(preview, replayRoute, bad).Status, bad)
	}
	to := func(topic string) url.Values { return url.Values{"to": {topic}} }
	refused := x.Submit(preview, replayRoute, to(x.dlq))
	require.Contains(t, refused.Text(), "This replay cannot start")
	require.Equal(t, http.StatusConflict, x.Submit(refused, replayRoute, to(x.dlq)).Status)
	preview = x.Submit(preview, replayRoute, to(x.topic))
	require.Contains(t, preview.Text(), "Nothing was sent yet")
	require.EqualValues(t, 1, x.count(deadletter.Open))
	x.await(x.Submit(preview, replayRoute, to(x.topic)), deadletter.ReplayDone)
	require.Equal(t, []string{"orphan"}, x.replayed(1))
}

func TestResumedReplaySkipsDiscardedRecords(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	group := x.fail(3, "Declined")
	// At this rate the second record is due in an hour.
	started, err := x.backend.StartReplay(t.Context(), deadletter.Request{Rate: 1.0 / 3600, By: "anna"})
	require.NoError(t, err)
	x.eventually(func() bool { return x.count(deadletter.Replayed) == 1 })
	page := x.Get(progressLink(started.ID))
	require.Contains(t, x.Submit(x.Get(web.Link(replayRoute, "group", group)), replayRoute, nil).Text(), "another replay of this topic is running")
	require.Contains(t, x.Get(web.Link(changeRoute, "action", "discard", "group", group)).Text(), started.ID+" is running")
	refused := x.change("discard", "", "group", group)
	require.Equal(t, http.StatusConflict, refused.Status)
	require.Contains(t, refused.Text(), "may still send 2 of them")
	require.Zero(t, x.count(deadletter.Discarded))
	require.Contains(t, x.Submit(page, stopRoute, nil).Text(), "Stopped with 2 records left: stopped by "+webtest.Name)

	api := httptest.NewRecorder()
	x.service.ServeHTTP(api, httptest.NewRequest(http.MethodGet, dlqservice.Path+"/replays/"+started.ID, nil))
	require.Contains(t, api.Body.String(), "stopped by "+webtest.Name)

	resume := web.Link(resumeRoute, "id", started.ID)
	page = x.Submit(x.Get(resume), resumeRoute, nil)
	x.eventually(func() bool { return x.count(deadletter.Replayed) == 2 })
	x.Submit(page, stopRoute, nil)

	preview := x.Get(resume)
	x.change("discard", "", "at", x.at(2))
	x.await(x.Submit(preview, resumeRoute, nil), deadletter.ReplayDone)
	require.EqualValues(t, 1, x.count(deadletter.Discarded))
	require.Equal(t, []string{"order-0", "order-1"}, x.replayed(2))
}

func TestDiscardAffectsOnlyPreviewedRecords(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	group := x.fail(3, "Declined")
	x.change("resolve", "", "at", x.at(0))
	preview := x.Get(web.Link(changeRoute, "action", "discard", "group", group))
	require.Contains(t, preview.Text(), "Discard 2 dead letters?")
	x.fail(2, "Declined")
	x.change("reopen", "", "at", x.at(0))

	preview = x.Submit(preview, changeRoute, nil)
	require.Equal(t, http.StatusConflict, preview.Status)
	require.Contains(t, preview.Text(), "Discard 5 dead letters?")
	require.Zero(t, x.count(deadletter.Discarded))

	x.fail(1, "Declined")
	x.change("resolve", "", "at", x.at(4))
	require.Contains(t, x.Submit(preview, changeRoute, url.Values{"note": {"test orders"}}).Text(), "Discarded 4 of 5 dead letters")
	require.EqualValues(t, 1, x.count(deadletter.Open))
	require.Contains(t, x.Get(historyRoute).Text(), webtest.Name+" Discarded 4 dead letters in error group "+group+" of "+x.dlq+" test orders")
}

func TestBulkActionPreviewCountsOnlySelectedDeadLetters(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	a, b := x.fail(3, "A"), x.fail(2, "B")
	for query, want := range map[string]string{
		"pick=group":                            "Nothing is selected",
		"pick=at&group=" + a:                    "Nothing is selected",
		"pick=group&group=" + a + "&group=" + b: "Resolve 5 dead letters?",
		"pick=at&group=" + a + "&at=" + x.at(0) + "&at=" + x.at(2): "Resolve 2 dead letters?",
		"pick=all&group=" + a + "&at=" + x.at(0):                   "Resolve 3 dead letters?",
		"pick=at&at=" + x.dlq:                                      "want topic/partition/offset",
		"grup=" + a:                                                "unknown parameter",
	} {
		require.Contains(t, x.Get(changeRoute+"?action=resolve&"+query).Text(), want, query)
	}
	x.produce(x.letter("\xff\n", "A", "no"))
	fields := x.Get(web.Link(recordsRoute, "key", "\xff\n")).Form(changeRoute)
	require.Equal(t, "key=hex%3Aff0a", fields.Get("selection"))
	require.Contains(t, x.Get(changeRoute+"?action=resolve&pick=all&"+fields.Encode()).Text(), "Resolve 1 dead letter?")
	require.Contains(t, x.Get(replayRoute+"?pick=group").Text(), "Nothing is selected")
	require.Equal(t, http.StatusBadRequest, x.Get(changeRoute+"?action=delete").Status)
	require.Equal(t, http.StatusBadRequest, x.Get(changeRoute+"?action=ack").Status)
}

func TestUnacknowledgingErrorGroupReopensNoResolvedDeadLetter(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	group := x.fail(3, "Declined")
	x.change("resolve", "", "at", x.at(0))
	require.Contains(t, x.change("ack", "calling the bank", "group", group).Text(), "Acknowledged 1 error group.")
	require.Contains(t, x.Get(groupsRoute).Text(), "acknowledged by "+webtest.Name)
	require.Contains(t, x.Get(web.Link(changeRoute, "action", "ack", "group", group)).Text(), "There is nothing to change")
	require.Contains(t, x.change("unack", "", "group", group).Text(), "Unacknowledged 1 error group.")
	require.EqualValues(t, 1, x.count(deadletter.Resolved))
}
