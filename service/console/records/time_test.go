package records

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/console/web"
)

func TestSearchTimeWithoutDateMeansToday(t *testing.T) {
	s := readSearch(url.Values{"due_before": {"11:00"}}, noon)
	require.Equal(t, noon.Add(-time.Hour), s.Filter.DueBefore)

	s = readSearch(url.Values{"due_from": {"13:00"}, "due_before": {"11:00"}}, noon)
	require.False(t, s.Valid())
}

// A preview loads in two requests, and each resolves a relative time such as "2h" anew. The page must show only the time
// that its form submits.
func TestCancelPreviewShowsSameDueTimeFilterThatFormSubmits(t *testing.T) {
	f := serve(t, order("k", "n"))
	const link = "pending-change?action=cancel&matching=1&due_before=2h"
	page, counted := f.Get(link), f.Partial(link)

	selection, err := url.ParseQuery(counted.Form("pending-change").Get("selection"))
	require.NoError(t, err)
	confirmed, err := time.Parse(time.RFC3339Nano, selection.Get("due_before"))
	require.NoError(t, err)
	_, region, _ := strings.Cut(counted.HTML, `id="preview"`)
	require.Contains(t, region, web.Time(confirmed))
	outside, _, _ := strings.Cut(page.HTML, `id="preview"`)
	require.NotContains(t, outside, "due before")
}
