package records

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/console/web/webtest"
)

func TestWhoCancelledAndWhyIsHiddenWithoutLogin(t *testing.T) {
	f := serve(t, order("a", "a"))
	const record, reason = "pending-record?at=orders-delay/0/0", "<script>paid</script>"
	preview := f.Partial("pending-change?action=cancel&at=orders-delay/0/0")
	require.Contains(t, f.Submit(preview, "pending-change", url.Values{"reason": {strings.Repeat("é", 251)}}).Text(), "the reason has 502 bytes")
	require.Contains(t, f.Submit(preview, "pending-change", url.Values{"reason": {reason}}).Text(), "1 record was cancelled")

	_, id, _ := strings.Cut(f.Partial(record).Text(), "Delay ID ")
	for _, link := range []string{record, "pending-record?at=orders-delay/0/1", "pending?delay_id=" + strings.Fields(id)[0]} {
		page := webtest.Reader(t, f.routes).Partial(link)
		require.Regexp(t, "cancel .*"+webtest.Name+".* "+reason, page.Text())
		require.NotContains(t, page.HTML, reason)
		page = webtest.Stranger(t, f.routes).Partial(link)
		require.Contains(t, page.Text(), "cancel")
		require.NotRegexp(t, webtest.Name+"|paid", page.HTML)
	}
}
