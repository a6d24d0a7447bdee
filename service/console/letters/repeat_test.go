package letters

import (
	"net/url"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/store"
)

// killedLongAgo leaves a replay of all dead letters whose process died a month ago.
func (x *fixture) killedLongAgo() { x.killed(31*day, deadletter.Request{}) }

// killed leaves a replay with the id "killed", whose last heartbeat has the given age.
func (x *fixture) killed(age time.Duration, r deadletter.Request) {
	then := func() time.Time { return time.Now().Add(-age) }
	s, err := store.Open(x.t.Context(), store.Options{URL: filepath.Join(x.dir, "dead-letters.db"), Now: then}, zap.NewNop())
	require.NoError(x.t, err)
	defer s.Close()
	_, err = s.Begin(x.t.Context(), "killed", r, 3)
	require.NoError(x.t, err)
}

// requireChoice checks that the resume page sends only with the operator's consent.
func (x *fixture) requireChoice(page webtest.Response, cause string) {
	x.t.Helper()
	refused := x.await(x.Submit(page, resumeRoute, nil), deadletter.ReplayStopped)
	for _, shown := range []webtest.Response{page, refused} {
		require.Contains(x.t, shown.Text(), cause)
		require.NotContains(x.t, shown.Text(), "--again")
		require.NotContains(x.t, shown.Text(), "No record is sent twice")
	}
	require.Contains(x.t, page.Text(), "even if some arrive twice")
	x.await(x.Submit(x.Get(page.URL), resumeRoute, url.Values{acceptParameter: {"true"}}), deadletter.ReplayDone)
}

func TestConsoleOffersToResumeReplayWhoseCommitsHaveExpired(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	group := x.fail(2, "Declined")
	x.killedLongAgo()
	x.requireChoice(x.Submit(x.Get(web.Link(replayRoute, "group", group)), replayRoute, nil), "offsets.retention.minutes")
	require.Len(t, x.replayed(2), 2)
}

func TestConsoleOffersToRepeatAnotherStoresReplay(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	preview := web.Link(replayRoute, "group", x.fail(2, "Declined"))
	x.await(x.Submit(x.Get(preview), replayRoute, nil), deadletter.ReplayDone)
	x.start()
	x.eventually(func() bool { return x.count() == 2 })
	refused := x.await(x.Submit(x.Get(preview), replayRoute, nil), deadletter.ReplayStopped)
	x.requireChoice(x.Get(web.Link(resumeRoute, "id", x.idOf(refused))), "another incident store")
	require.Len(t, x.replayed(4), 4)
}

func TestEditorOffersToSendRecordThatMayHaveBeenSent(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	x.configure = func(c *config.Config) { c.DeadLetters.AllowEdits = true }
	x.start()
	x.fail(1, "Declined")
	x.killedLongAgo()
	form := url.Values{"value": {`{"total":4}`}, "step": {stepSend}}
	refused := x.Submit(x.Get(web.Link(editRoute, "at", x.at(0))), editRoute, form)
	require.Contains(t, refused.Text(), "even if it arrives twice")
	require.NotContains(t, refused.Text(), "--again")
	form.Set(acceptParameter, "true")
	x.await(x.Submit(refused, editRoute, form), deadletter.ReplayDone)
	require.Len(t, x.replayed(1), 1)
}

func TestPagesShowReorderingMergingAndNoMaskedError(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t), "last-error-msg")
	from := func(offset string) *kgo.Record {
		return x.letter("order", "Declined", "a diagnosis", "original-partition", "0", "original-offset", offset)
	}
	group := x.produce(from("12"), from("11"), from("12"))
	for _, link := range []string{groupsRoute, recordsRoute, web.Link(recordRoute, "at", x.at(0))} {
		require.Contains(t, x.Get(link).Text(), "***", link)
		require.NotContains(t, x.Get(link).Text(), "diagnosis", link)
	}
	preview := x.Get(web.Link(replayRoute, "group", group))
	require.Contains(t, preview.Text(), "Keys whose records are reordered")
	require.Contains(t, x.await(x.Submit(preview, replayRoute, nil), deadletter.ReplayDone).Text(), "Sent 2 and 1 merged")
	require.Contains(t, x.Get(historyRoute).Text(), "2 of 3, 1 merged")
}

func TestKilledReplayIsInterruptedAndResumes(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	group := x.fail(2, "Declined")
	x.killed(40*time.Second, deadletter.Request{Rate: 1000})

	page := x.Get(progressLink("killed")).Text()
	require.Contains(t, page, "Replay killed interrupted Resume…")
	require.NotContains(t, page, "Another process runs")
	require.Contains(t, x.Get(web.Link(groupRoute, "id", group)).Text(), "A replay of this group is interrupted.")
	require.Contains(t, x.Get(web.Link(recordRoute, "at", x.at(0))).Text(), "The replay is interrupted.")
	require.Contains(t, x.press(x.Get(historyRoute), "Resume…"), "Resume and send 2 dead letters")

	x.await(x.Submit(x.Get(web.Link(resumeRoute, "id", "killed")), resumeRoute, nil), deadletter.ReplayDone)
	require.Len(t, x.replayed(2), 2)
}
