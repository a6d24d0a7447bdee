package records

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/service/console/scope/scopetest"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pendingapi/pendingservice"
)

func TestSearchFiltersAndPagesPendingRecords(t *testing.T) {
	var records []*kgo.Record
	for i := range pageSize + 1 {
		records = append(records, order(fmt.Sprint("order-", i), fmt.Sprint("close-", i)))
	}
	f := serve(t, append(records, order("\xff\x00", ""))...)
	require.Contains(t, f.Get("pending").Text(), "Reading the source topics")
	first := f.Partial("pending")
	require.Contains(t, first.Text(), "50 records on this page")
	require.Contains(t, first.Text(), "for the whole group")
	second := f.Partial(href(t, first, "Next page"))
	require.Contains(t, second.Text(), "2 records on this page")
	require.Contains(t, second.Text(), "hex:ff00")
	require.NotContains(t, second.Text(), "Next page")

	for query, want := range map[string]string{
		"key=order-7&name=&target=&source=&due_from=&due_before=": "orders-delay/0/7",
		"name=close-8&target=x,+ord*&source=orders-delay":         "orders-delay/0/8",
		"key=0xFF00&hex=1&due_from=30m&due_before=2+hours":        "orders-delay/0/51",
		"key=order-7&due_before=30m":                              "No pending record matches",
		"source=misspelt":                                         "no source topic matches",
		"after=x":                                                 "is not valid",
	} {
		require.Contains(t, f.Partial("pending?"+query).Text(), want, query)
	}
}

func TestRecordPagesEscapeHTMLAndHideSensitiveFields(t *testing.T) {
	const markup = `"><script>alert(1)</script>`
	hostile, large := order(markup, markup), order("large", "")
	hostile.Headers = append(hostile.Headers, kgo.RecordHeader{Key: markup, Value: []byte(markup)})
	large.Value = []byte(`{"a": "` + strings.Repeat("<b>", 300_000) + `"}`)
	f := serve(t, hostile, large)
	list := f.Partial(web.Link("pending", "key", markup))
	detail := f.Partial(href(t, list, "orders-delay/0/0"))
	for _, page := range []webtest.Response{list, detail, f.Partial(href(t, list, "Cancel all matches (1)"))} {
		require.Contains(t, page.Text(), markup)
		require.NotContains(t, page.HTML, "<script>alert")
		require.NotContains(t, page.HTML, "4111-1111")
	}
	require.Contains(t, detail.Text(), "tea")
	require.Less(t, len(f.Partial("pending-record?at=orders-delay/0/1").HTML), 300_000)
	require.Contains(t, f.Partial("pending-record?at=orders-delay/0/9").Text(), "No such record")
	require.Equal(t, http.StatusBadRequest, f.Get("pending-record?at=orders-delay").Status)

	stranger := webtest.Stranger(t, f.routes)
	for _, link := range []string{"pending", detail.URL} {
		page := stranger.Partial(link)
		require.Contains(t, page.Text(), "orders-delay/0/0")
		require.Contains(t, page.Text(), "Read-only: set http.token_file")
		require.NotRegexp(t, `alert\(1\)|\btea\b|href="pending-change`, page.HTML)
	}
	require.Equal(t, http.StatusForbidden, stranger.Partial("pending?name=guess").Status)
	require.NotContains(t, stranger.Partial("pending-change?action=cancel&matching=1").HTML, "orders-delay/0/0")
}

// lister is a Service that records every search and fails it.
type lister struct {
	Service

	queries []pending.Query
	err     error
}

func (l *lister) List(_ context.Context, _ pendingservice.Caller, q pending.Query) (*pending.Listing, error) {
	l.queries = append(l.queries, q)
	return nil, l.err
}

func TestPageListsLargeBacklogOnlyAfterUserClicksListAll(t *testing.T) {
	l, m := &lister{err: &pending.TooLongError{Offsets: 10_000_000}}, scopetest.New(noon)
	m.Add("pod-0", 1000).Forecast.Hour.Counts[5], m.Add("pod-1", 200).Forecast.Hour.Counts[5] = 1000, 200
	c := webtest.Reader(t, Routes(l, m))
	page := c.Get("pending?target=orders")
	require.Contains(t, page.Text(), "1,200 records, and 0 later")
	require.Regexp(t, " 200 records, and 0 later.*covers only pod-1", c.Get("pending?member=pod-1").Text())
	require.Contains(t, page.HTML, `href="pending?due_before=2026-01-02T12%3A06%3A00Z&amp;due_from=2026-01-02T12%3A05%3A00Z&amp;range=hour&amp;target=orders"`)
	c.Header.Set("HX-Target", chartRegion)
	require.Contains(t, c.Partial("pending").Text(), "1,200 records")
	m.Kafka.Lost = true
	require.NotContains(t, c.Partial("pending").Text(), "1,200")
	require.Empty(t, l.queries)

	c.Header.Del("HX-Target")
	page = c.Partial("pending")
	require.Contains(t, page.Text(), "A search reads 10,000,000 offsets")
	l.err = fmt.Errorf("connection refused: %w", pendingservice.ErrKafka)
	require.Contains(t, c.Partial(href(t, page, "List all, soonest first")).Text(), "Check that the brokers are running")
	require.Equal(t, []int64{unaskedRead, 0}, []int64{l.queries[0].MaxRead, l.queries[1].MaxRead})
}

func TestInvalidSearchFieldShowsErrorAndKeepsTypedValue(t *testing.T) {
	l := &lister{}
	c := webtest.Reader(t, Routes(l, noMember))
	for query, name := range map[string]string{
		"due_from=yesterday": "due_from", "due_before=1969-01-01": "due_before", "due_from=2h&due_before=1h": "due_before", "due_before=5M": "due_before",
		"target=a/b": "target", "source=,": "source", "key=xyz&hex=1": "key", "key=a&key=b": "key", "name=" + strings.Repeat("n", 257): "name",
	} {
		page, typed := c.Partial("pending?"+query), must(url.ParseQuery(query)).Get(name)
		require.Contains(t, page.HTML, `id="`+name+`-error"`, query)
		require.Contains(t, page.HTML, `name="`+name+`" value="`+typed+`"`)
	}
	require.Empty(t, l.queries)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestTimesWithoutAZoneAreInUTC(t *testing.T) {
	now := noon.Add(5 * time.Minute).In(time.FixedZone("", 3*3600))
	for query, want := range map[string]time.Time{
		"due_from=12:00&due_before=13:00": noon, "due_from=12:00": noon, "due_from=-5m": noon,
		"due_from=2026-01-02+12:00": noon, "due_from=2026-01-02T13:00:00%2B01:00": noon, "due_from=2026-01-02T11:59:59.9999Z": noon,
	} {
		require.Equal(t, want, readSearch(must(url.ParseQuery(query)), now).Filter.DueFrom, query)
	}
}

// Confirming a change must select the same records as its preview, even days later and with relative times in the filter.
func FuzzSelectionRoundTrip(f *testing.F) {
	f.Add("action=reschedule&matching=1&key=ff&hex=1&name=a%0Ab&target=a,b&target=c*&due_from=-1h&due_before=10:00&due=in+2h")
	f.Add("action=cancel&at=orders-delay/0/1&at=orders-delay/2/3&source=+")
	f.Fuzz(func(t *testing.T, raw string) {
		query, _ := url.ParseQuery(raw)
		s, err := readSelection(query, noon)
		if err != nil || !s.usable() || s.Due.Error != "" {
			return
		}
		again, err := readSelection(must(url.ParseQuery(s.resolved().Encode())), noon.AddDate(0, 0, 3))
		require.NoError(t, err)
		require.True(t, again.usable())
		require.Equal(t, s.change(""), again.change(""))
	})
}
