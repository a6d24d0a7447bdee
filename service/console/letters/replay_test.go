package letters

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/deadletter"
)

func TestRateThatBreaksOrderNeedsSecondConfirmation(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	from := func(offset string) *kgo.Record {
		return x.letter("order", "Declined", "no", "original-partition", "0", "original-offset", offset)
	}
	preview := x.Get(web.Link(replayRoute, "group", x.produce(from("2"), from("1"))))
	require.NotContains(t, preview.Text(), "out of order")

	slow := url.Values{"rate": {"9"}}
	warned := x.Submit(preview, replayRoute, slow)
	require.Contains(t, warned.Text(), "Nothing was sent yet")
	require.Contains(t, warned.Text(), "Keys that may arrive out of order")
	require.EqualValues(t, 2, x.count(deadletter.Open))
	x.await(x.Submit(warned, replayRoute, slow), deadletter.ReplayDone)
	require.Len(t, x.replayed(2), 2)
}

func TestPreviewAndReplayOmitDeletedRecords(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	group := x.fail(3, "Declined")
	testkafka.DeleteRecords(t, x.broker, x.dlq, 1)
	preview := x.Get(web.Link(replayRoute, "group", group))
	require.Contains(t, preview.Text(), "Sent to 2 to "+x.topic+" Skipped 1 that Kafka has deleted")
	x.await(x.Submit(preview, replayRoute, nil), deadletter.ReplayDone)
	require.Equal(t, []string{"order-1", "order-2"}, x.replayed(2))
}
