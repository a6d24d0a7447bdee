package records

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web/webtest"
)

func (f *fixture) produceFailedRetry() {
	f.broker.CreateTopic("orders-retry", 1, nil)
	testkafka.Produce(f.t, f.broker, &kgo.Record{Topic: "orders-retry", Key: []byte("k"), Headers: headers(
		"original-topic", "orders", "retry-count", "3", "delay-ms", "1800000", "card", "4111-1111",
		"last-error-class", "Declined", "last-error-msg", "<b>bank refuses 4111-1111")})
}

var retryPages = []string{listRoute, "pending-record?at=orders-retry/0/0", "pending-change?action=cancel&at=orders-retry/0/0"}

func TestRetryShowsMaskedLastError(t *testing.T) {
	f := serve(t)
	f.produceFailedRetry()
	for _, link := range retryPages {
		page := f.Partial(link)
		require.Contains(t, page.Text(), "Declined: <b>bank refuses ***", link)
		require.NotRegexp(t, "<b>bank|4111", page.HTML, link)
	}
}

func TestMaskHidesMessageOfLastError(t *testing.T) {
	c := config.Default()
	c.DeadLetters.Mask = []string{"last-error-msg"}
	f := serveWith(t, c)
	f.produceFailedRetry()
	for _, link := range retryPages {
		text := f.Partial(link).Text()
		require.Contains(t, text, "Declined: ***", link)
		require.NotContains(t, text, "bank", link)
	}
}

func TestLastErrorIsWithheldFromUntrustedViewer(t *testing.T) {
	f := serve(t)
	f.produceFailedRetry()
	for _, link := range retryPages[:2] {
		page := webtest.Stranger(t, f.routes).Partial(link)
		require.Regexp(t, "Last error:? hidden", page.Text(), link)
		require.NotRegexp(t, "Declined|bank", page.HTML, link)
	}
}

func TestTimerHasNoLastError(t *testing.T) {
	timer := order("k", "")
	timer.Headers = append(timer.Headers, headers("last-error-class", "Declined")...)
	f := serve(t, timer)
	require.NotContains(t, f.Partial(listRoute).Text(), "Declined")
	require.NotContains(t, webtest.Stranger(t, f.routes).Partial("pending-record?at=orders-delay/0/0").Text(), "Last error")
}
