package letters

import (
	"fmt"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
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

// expiredFirst dead-letters four expired records and then three others, all in one error group.
func (x *fixture) expiredFirst() (group string) {
	var records []*kgo.Record
	for i := range 7 {
		var headers []string
		if i < 4 {
			headers = []string{"dlq-expires-at", longAgo}
		}
		records = append(records, x.letter(fmt.Sprint("order-", i), "Declined", "no", headers...))
	}
	return x.produce(records...)
}

func TestExpiredRecordsDoNotFillTheLimit(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		x := newFixture(t, b)
		preview := x.Get(web.Link(replayRoute, "group", x.expiredFirst(), "max", "2"))
		require.Contains(t, preview.Text(), "Replay 2 of 3 dead letters?")

		done := x.await(x.Submit(preview, replayRoute, url.Values{"max": {"2"}}), deadletter.ReplayDone)

		require.Contains(t, done.Text(), "Sent 2 Show the selection Left 0 Skipped 4 4 expired")
		require.Equal(t, []string{"order-4", "order-5"}, x.replayed(2))
	})
}

func TestPreviewCountsNoSkippedRecordAsSent(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	require.Contains(t, x.Get(web.Link(replayRoute, "group", x.expiredFirst())).Text(), "Sent to 3 to "+x.topic+" Skipped 4 expired")
}

func TestPreviewSaysAtMostBeyondItsSample(t *testing.T) {
	if testing.Short() {
		t.Skip("stores more dead letters than a plan reads")
	}
	x := newFixture(t, testkafka.Fake(t))
	preview := x.Get(web.Link(replayRoute, "group", x.fail(10_001, "Declined"))).Text()
	require.Contains(t, preview, "Replay at most 10,001 dead letters?")
	require.Contains(t, preview, "Sent to at most 10,001 to")
}

func TestActivityShowsStaleReplayAndItsTopic(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	x.broker.CreateTopic("review", 1, nil)
	preview := x.Get(web.Link(replayRoute, "group", x.expiredFirst(), "stale", "true", "to", "review"))

	done := x.await(x.Submit(preview, replayRoute, url.Values{"to": {"review"}}), deadletter.ReplayDone)

	require.Contains(t, done.Text(), "only stale ones Target review")
	require.Contains(t, x.Get(historyRoute).Text(), "only stale ones To review done")
}

func TestReplayOnlyThoseKeepsNoteAndLimit(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	preview := x.Get(web.Link(replayRoute, "group", x.expiredFirst(), "max", "2", "note", "OPS-1"))

	stale := x.follow(preview, "Replay only those")

	require.Contains(t, stale.Text(), "Replay 2 of 4 dead letters?")
	require.Contains(t, stale.HTML, `name="note" value="OPS-1"`)
}
