package pendingcmd

import (
	"html"
	"net/http"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
)

func TestCancelOfRecordThatSnoozedAgainOffersItsRetryInCLIAPIAndConsole(t *testing.T) {
	s := newSurfacesWithSnooze(t)
	preview := s.console.Partial("pending-change?action=cancel&matching=1&key=k")
	require.Contains(t, preview.Text(), "Cancel 1 pending record?")
	first := testkafka.ReadExactly(t, s.broker, "orders-retry", 1)[0]
	testkafka.Produce(t, s.broker, &kgo.Record{Topic: first.Topic, Key: first.Key, Headers: first.Headers})
	sent := kadm.Offsets{}
	sent.Add(kadm.Offset{Topic: "orders-retry", At: 1, LeaderEpoch: -1})
	require.NoError(t, testkafka.Admin(t, s.broker).CommitAllOffsets(t.Context(), config.Default().Group.ID, sent))

	result := s.console.Submit(preview, "pending-change", nil)

	require.Contains(t, result.Text(), "1 retry still waits")
	for _, page := range []string{result.HTML, s.console.Partial("pending-change?action=cancel&at=orders-retry/0/0").HTML} {
		link := regexp.MustCompile(`href="([^"]*)">Cancel the retry<`).FindStringSubmatch(page)
		require.NotNil(t, link, page)
		require.Regexp(t, `Cancel 1 pending record\?.*orders-retry/0/1`, s.console.Partial(html.UnescapeString(link[1])).Text())
	}
	require.Regexp(t, `To cancel it, run:\n.* pending cancel .* orders-retry/0/1 --reason 'by phone'\n`,
		s.cli("cancel", "orders-retry/0/0", "--reason", "by phone", "--yes"))
	require.Regexp(t, `"retries": \[\s*"orders-retry/0/1"\s*\]`,
		s.request(http.MethodPost, "/pending/cancel", map[string]any{"positions": []string{"orders-retry/0/0"}, "by": "ann"}))
}
