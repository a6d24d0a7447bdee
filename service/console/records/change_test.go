package records

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pending/pendingtest"
	"delay-scheduler/service/pendingapi/pendingservice"
)

func TestCancelSkipsRecordsWrittenAfterPreview(t *testing.T) {
	var records []*kgo.Record
	for i := range 12 {
		records = append(records, order("k", fmt.Sprint("close-", i)))
	}
	f := serve(t, append(records, order("other", "other"))...)
	preview := f.Partial(href(t, f.Partial("pending?key=k"), "Cancel all matches (12)"))
	require.Contains(t, preview.Text(), "Cancel 12 pending records?")
	require.Contains(t, preview.Text(), "And 2 more")

	testkafka.Produce(t, f.broker, order("k", "late"), order("k", "close-3"))
	another := webtest.Operator(t, Routes(f.service, noMember)) // A load balancer may choose any member.
	result := another.Submit(preview, "pending-change", another.Get("pending").Form("logout")).Text()
	require.Contains(t, result, "11 of 12 records were cancelled. 1 record was no longer pending")
	require.Subset(t, f.logs.FilterMessage("change request finished").All()[0].ContextMap(), map[string]any{"operator": webtest.Name, "path": "/ui/pending-change"})
	left := f.Partial("pending").Text()
	require.Contains(t, left, "3 records")
	for _, offset := range []string{"12", "13", "14"} {
		require.Contains(t, left, "orders-delay/0/"+offset)
	}
}

func TestCancelResultPageShowsOutcomeOfEachRecord(t *testing.T) {
	f := serve(t, order("a", "a"), order("b", ""), order("c", "c"))
	preview := f.Partial("pending-change?action=cancel&matching=1")
	require.Contains(t, preview.Text(), "Every pending record of every source")
	testkafka.Produce(t, f.broker, order("c", "c"))
	result := f.Submit(preview, "pending-change", nil).Text()
	require.Contains(t, result, "1 of 3 records was cancelled")
	require.Regexp(t, `Not confirmed 1 record .* orders-delay/0/1 .*no scheduler has answered.*`+
		`Not pending 1 record .* orders-delay/0/2 .*replaced by orders-delay/0/3.*Cancelled 1 record .* orders-delay/0/0`, result)
	require.Equal(t, result, f.Submit(preview, "pending-change", nil).Text(), "a double click")
	require.Contains(t, f.Partial("pending-change?action=cancel&at=orders-delay/0/0").Text(), "None of these records is pending")
	require.Contains(t, f.confirm(f.Partial("pending-change?action=cancel&matching=1&key=c")).Text(), "1 record was cancelled")
	testkafka.Produce(t, f.broker, order("d", ""))
	require.Contains(t, f.confirm(f.Partial("pending-change?action=cancel&matching=1")).Text(), "The change is not confirmed")
}

func TestFormsRescheduleAndReleaseRecords(t *testing.T) {
	f := serve(t, order("a", "a"), order("b", ""))
	const both = "pending-change?action=reschedule&at=orders-delay/0/0&at=orders-delay/0/1"
	for due, says := range map[string]string{"": "New due time", "soon": "must be a time", "-1h": "must be in the future"} {
		page := f.Partial(both + "&due=" + due)
		require.Contains(t, page.Text(), says)
		require.NotContains(t, page.HTML, `name="extent"`)
	}
	require.Contains(t, f.Partial(both+"&due=5h").Text(), "no scheduler is running: the change waits up to 30s for one")
	pendingtest.Own(t, f.broker, config.Default(), "orders-delay")
	preview := f.Partial(both + "&due=5h")
	require.Contains(t, preview.Text(), "Reschedule 2 pending records to")
	require.Regexp(t, `2 records were rescheduled.*Now orders-delay/0/3`, f.confirm(preview).Text())
	require.Contains(t, f.Partial("pending?due_from=4h").Text(), "orders-delay/0/3")

	release := f.Partial(href(t, f.Partial("pending-record?at=orders-delay/0/3"), "Release now"))
	require.Contains(t, f.confirm(release).Text(), "1 record was released")
	require.Contains(t, f.Partial("pending?due_before=1m").Text(), "orders-delay/0/7")
}

func (f *fixture) confirm(preview webtest.Response) webtest.Response {
	require.Contains(f.t, preview.HTML, `name="extent"`)
	return f.Do(http.MethodPost, "pending-change", hiddenOfLastForm(preview))
}

// hiddenOfLastForm returns the hidden fields of the page's last form, which confirms the change. An earlier form, for
// the new due time, submits to the same URL.
func hiddenOfLastForm(page webtest.Response) url.Values {
	page.HTML = page.HTML[strings.LastIndex(page.HTML, "<form"):]
	return page.Form("pending-change")
}

func TestCancelFormWithEmptyOrMalformedFilterCancelsNothing(t *testing.T) {
	f := serve(t, order("a", "a"))
	require.Contains(t, f.Get("pending-change?action=cancel&key=a").Text(), "Select at least one row")
	require.Contains(t, f.Get("pending-change?action=cancel&matching=1&due_from=x").Text(), "Correct the search first")
	preview := f.Partial("pending-change?action=cancel&matching=1")
	for _, fields := range []url.Values{
		{"extent": {""}}, {"selection": {"action=cancel"}}, {"selection": {"action=cancel&matching=1&due_from=x"}}, {"selection": {"matching=1"}},
	} {
		require.Equal(t, http.StatusBadRequest, f.Submit(preview, "pending-change", fields).Status, fields)
	}
	require.Contains(t, f.Submit(preview, "pending-change", url.Values{"extent": {"0,orders-delay/0/0:1"}}).Text(), "Nothing was changed")
	require.Contains(t, f.Partial("pending").Text(), "orders-delay/0/0")
}

// slow cancels one of two records, and then waits to be stopped.
type slow struct{ pendingservice.Pending }

func (slow) Close()                     {}
func (slow) Ping(context.Context) error { return nil }

func (slow) Plan(context.Context, pending.Change, pending.OnRead) (*pending.Plan, error) {
	return &pending.Plan{Matched: 2}, nil
}

func (slow) Apply(ctx context.Context, _ *pending.Plan, report func(pending.Result), _ pending.OnRead) (pending.Summary, error) {
	report(pending.Result{Outcome: pending.Cancelled})
	<-ctx.Done()
	return pending.Summary{Matched: 2, Untouched: 1, Outcomes: map[pending.Outcome]int64{pending.Cancelled: 1}}, ctx.Err()
}

func TestSlowCancelShowsProgressAndCanBeStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := pendingservice.New(config.Default(), zap.NewNop())
		service.OpenPending = func(*zap.Logger) (pendingservice.Pending, error) { return slow{}, nil }
		c := webtest.Operator(t, Routes(service, noMember))
		c.Balance(webtest.Operator(t, Routes(service, noMember)), webtest.Operator(t, Routes(service, noMember)))
		progress := c.Submit(c.Partial("pending-change?action=cancel&matching=1"), "pending-change", nil)
		progress.URL, _, _ = strings.Cut(progress.URL, "&try=")
		require.Contains(t, progress.Text(), "1 of 2 records done")
		c.Submit(progress, "pending-progress", nil)
		synctest.Wait()
		require.Equal(t, progress.URL, c.Partial(progress.URL).Header.Get("HX-Redirect"))
		require.Contains(t, c.Get(progress.URL).Text(), "1 of 2 records was cancelled. 1 record was not attempted. The change stopped early. An operator stopped it")
		require.Equal(t, http.StatusNotFound, c.Get("pending-progress?id=other").Status)
	})
}

// warning reschedules a record with a warning.
type warning struct{ slow }

func (warning) Apply(_ context.Context, _ *pending.Plan, report func(pending.Result), _ pending.OnRead) (pending.Summary, error) {
	report(pending.Result{Outcome: pending.Rescheduled, NewDue: time.Date(2040, 1, 2, 3, 4, 5, 0, time.UTC), Detail: "mind max_delay"})
	return pending.Summary{Matched: 1, Outcomes: map[pending.Outcome]int64{pending.Rescheduled: 1}}, nil
}

func TestResultShowsNewDueTimeAndWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := pendingservice.New(config.Default(), zap.NewNop())
		service.OpenPending = func(*zap.Logger) (pendingservice.Pending, error) { return warning{}, nil }
		c := webtest.Operator(t, Routes(service, noMember))
		result := c.Submit(c.Partial("pending-change?action=reschedule&matching=1&due=2h"), "pending-change", nil)
		require.Regexp(t, `due 2040-01-02.*; mind max_delay`, result.Text())
	})
}

func TestPreviewRefusesTimeBeyondMaxDelay(t *testing.T) {
	old := order("old", "")
	old.Timestamp = time.Now().Add(-20 * 24 * time.Hour)
	old.Headers[1].Value = []byte("2592000000") // 30 days, or a new group would hold it
	f := serve(t, old, order("new", ""))

	some := f.Partial("pending-change?action=reschedule&matching=1&due=80d").Text()
	require.Contains(t, some, "Reschedule 1 pending record to")
	require.Contains(t, some, "1 of the 2 matches will be refused, because the new time is more than max_delay (90d) after")

	all := f.Partial("pending-change?action=reschedule&matching=1&due=100d")
	require.Contains(t, all.Text(), "2 of the 2 matches will be refused")
	require.Empty(t, all.Form(changeRoute), "there is nothing to confirm")
}
