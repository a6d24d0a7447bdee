package letters

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/deadletter"
)

const longAgo = "1000000000000"

func TestReplayFormSendsStaleRecordsOnlyOnRequest(t *testing.T) {
	x := editing(t, func(*config.Config) {}, []byte("code"), "dlq-expires-at", longAgo)
	x.fail(1, "Declined")

	preview := x.Get(web.Link("dead-letters-replay", "topic", x.dlq))
	require.Regexp(t, `(?s)Replay 1 dead letter\?.*1 expired.*Replay only those`, preview.Text())
	require.Contains(t, preview.HTML, "stale=true")
	require.Contains(t, x.await(x.Submit(preview, "dead-letters-replay", nil), deadletter.ReplayDone).Text(), "1 expired")
	require.Equal(t, []string{"order-1"}, x.replayed(1))

	x.fail(1, "Declined")
	preview = x.Get(web.Link("dead-letters-replay", "topic", x.dlq, "stale", "true"))
	x.await(x.Submit(preview, "dead-letters-replay", nil), deadletter.ReplayDone)
	require.Equal(t, []string{"order-1", "k"}, x.replayed(2))
}

func TestEditOfAStaleRecordIsSentAfterAWarning(t *testing.T) {
	x := editing(t, func(*config.Config) {}, []byte(`{"total":-3}`), "dlq-expires-at", longAgo)
	form := x.Get(web.Link(editRoute, "at", x.at(0)))

	review := x.Submit(form, editRoute, url.Values{"step": {stepReview}, "value": typed(form, "-3", "3")})

	require.Contains(t, review.Text(), "This replay sends it all the same")
	_, sent := x.sendEdit(review)
	require.JSONEq(t, `{"total":3}`, string(sent.Value))
}
