package cases

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/pending"
)

// roamingBrowser is one login whose requests go to any process, as behind a load balancer.
type roamingBrowser struct{ *webtest.Client }

func (b roamingBrowser) at(r *rescheduler) *webtest.Client {
	b.Handler = httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: r.listen})
	return b.Client
}

// await reloads a page until it has the text. A page fails if Kafka is slow to answer.
func (b roamingBrowser) await(r *rescheduler, link, text string) (page webtest.Response) {
	r.t.Helper()
	require.Eventually(r.t, func() bool {
		page = b.at(r).Partial(link)
		return strings.Contains(page.Text(), text)
	}, waitTimeout, 100*time.Millisecond, "%s lacks %q: %s", link, text, lazy(func() any { return page.Text() }))
	return page
}

// submit posts a page's form and returns the answer's text. It tries again if the process found Kafka too slow to begin.
func (b roamingBrowser) submit(r *rescheduler, page webtest.Response, action, reason string) (text string) {
	r.t.Helper()
	require.Eventually(r.t, func() bool {
		text = b.at(r).Submit(page, action, url.Values{"reason": {reason}, "once": {rand.Text()}}).Text()
		return !strings.Contains(text, "no broker answered")
	}, waitTimeout, 100*time.Millisecond)
	return text
}

func TestEveryProcessShowsWhichOperatorDidWhat(t *testing.T) {
	t.Parallel()
	const limit = 20_000
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("delay", 1, map[string]string{"retention.ms": "-1", "max.message.bytes": fmt.Sprint(limit)})
	w.create("a", "held", "dlq")
	w.produce(w.old("held", 30*day, time.Hour), w.old("held", 3*day, time.Hour), w.old("held", 2*day, time.Hour))
	large := w.later("a", 3_600_000)
	large.Value = make([]byte, limit-450-len(w.topic("a"))) // A copy has room for a name, but not for a long reason.
	_, _ = rand.Read(large.Value)
	for _, r := range []*kgo.Record{w.later("a", 3_600_000), w.later("a", 3_600_000), w.later("a", 3_600_000), large} {
		w.produce(r)
	}
	at := func(offset int) string { return fmt.Sprintf("%s/0/%d", w.topic("delay"), offset) }

	group := fmt.Sprintf("group:\n  id: %s\n  session_timeout: 45s", w.name)
	one, two := newRescheduler(w, group), newRescheduler(w, group)
	dlq := newRescheduler(w, group, fmt.Sprintf("dead_letters:\n  topics: [%s]\n  data_dir: %s", w.topic("dlq"), t.TempDir()))
	service := w.launch(exec.Command(binary(t), "dlq", "run", "-c", dlq.file))
	one.run(7)
	two.run(7)
	service.listen = dlq.listen
	service.ready()
	require.Eventually(t, func() bool {
		var l pending.Listing
		one.request("/pending", "", &l)
		return l.Basis.Members == 2 && len(l.Records) == 7 && l.Records[0].State == pending.StateHeld
	}, waitTimeout, 100*time.Millisecond)
	b := roamingBrowser{webtest.New(t, nil, web.Options{})}
	require.Equal(t, http.StatusSeeOther, b.at(one).Do(http.MethodPost, "login", url.Values{"token": {reschedulerToken}, "name": {"cy"}}).Status)

	// The CLI reschedules two records. The API then releases one, and the console cancels the other and a third.
	one.cli("pending", "reschedule", at(3), at(4), "--delay", "2h", "--by", "ann", "--reason", "stock\x1b[2J", "--timeout", "2m", "--yes")
	one.post("release", fmt.Sprintf(`"positions": [%q], "reason": "restocked"`, at(3)))
	b.submit(two, b.await(two, "pending-change?action=cancel&at="+at(4)+"&at="+at(5), "Cancel 2 pending"), "pending-change", "<b>paid</b>")
	for _, r := range []*rescheduler{one, two, dlq} {
		require.Regexp(t, `reschedule .* ann stock.* cancel .* cy <b>paid</b>`, b.await(r, "pending-record?at="+at(4), "<b>paid</b>").Text())
	}
	shown := string(two.cli("pending", "show", at(4)))
	require.Regexp(t, `(?m)^reschedule +by ann at .*: stock\\u001b\[2J\ncancel +by cy at .*: <b>paid</b>$`, shown)
	var d pending.Detail
	two.request("/pending/"+at(5), "", &d)
	require.Regexp(t, `cancel by cy at .*: <b>paid</b>`, string(two.cli("pending", "list", "--id", d.DelayID)))

	reason := ""
	for len(reason) < 470 {
		reason += rand.Text()
	}
	require.Contains(t, string(one.cli("pending", "release", at(6), "--by", "ann", "--reason", reason, "--timeout", "2m", "--yes", "-o", "json")), "name but no reason")
	for _, r := range w.arrived("a", 2, waitTimeout) {
		require.Len(t, r.Headers, 2, "only delay-id and delay-due")
	}
	require.Eventually(t, func() bool {
		two.request("/pending/"+at(3), "", &d)
		return d.State == pending.StateDone
	}, waitTimeout, 100*time.Millisecond)
	require.Len(t, d.Changes, 2)
	require.Equal(t, []string{"ann", "release", "test", "restocked"}, []string{d.Changes[0].By, d.Changes[1].Action, d.Changes[1].By, d.Changes[1].Reason})

	// The DLQ service is no member, and decides what a member has previewed. The same form then does nothing on either member.
	stale := b.await(one, "holds-decide?overdue=send", "Send 3 held records and drop 0?")
	preview := b.await(two, "holds-decide?overdue=since&since=4d", "Send 2 held records and drop 1?")
	b.submit(dlq, preview, "holds-decide", "checked the ledger")
	require.Contains(t, b.submit(one, stale, "holds-decide", ""), "Nothing was changed")
	require.Contains(t, b.submit(two, preview, "holds-decide", "again"), "Nothing was changed")
	for i, r := range w.arrived("held", 2, waitTimeout) {
		require.True(t, strings.HasPrefix(header(r, "delay-id"), at(i+1)+"/"), header(r, "delay-id"))
	}
	require.Regexp(t, `drop the rest .* cy checked the ledger`, b.await(one, "holds", "No record is held").Text())
	var offsets []struct {
		Decision struct{ Operator struct{ By, Reason string } }
	}
	require.NoError(t, json.Unmarshal(two.cli("offsets", "show", "--timeout", "2m", "-o", "json"), &offsets))
	require.Equal(t, struct{ By, Reason string }{"cy", "checked the ledger"}, offsets[0].Decision.Operator)
}
