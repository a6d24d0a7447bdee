package records

import (
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/pending/pendingfilter"
)

// A filter that a link loses makes the change behind it select more records.
func TestEveryFilterSurvivesLinksAndIsShown(t *testing.T) {
	type sample struct {
		query, shown string
		secret       bool
	}
	samples := map[string]sample{
		"Sources": {"source=orders-delay", "source orders-delay", false}, "Targets": {"target=orders", "target orders", false},
		"Key": {"key=k", "key k", true}, "KeyHex": {"key=6b&hex=1", "hexadecimal key 6b", true}, "Name": {"name=n", "name n", true},
		"DelayID": {"delay_id=orders-delay/0/0/5", "delay-id orders-delay/0/0/5", false},
		"DueFrom": {"due_from=2020-01-01", "due from 2020", false}, "DueBefore": {"due_before=2999-01-01", "due before 2999", false},
		"Fields":  {"field=item=tea&field=item=a,b", "field item=tea field item=a,b", true},
		"Headers": {"header=a=<b>&header=c=d", "header a=<b> header c=d", true}, "Payload": {"payload=tea", "value contains tea", true},
	}
	f := serve(t, order("k", "n"))
	stranger := webtest.Stranger(t, f.routes)
	for _, field := range reflect.VisibleFields(reflect.TypeFor[pendingfilter.Form]()) {
		if field.Name == "KeyPartitionOnly" { // The page does not offer it.
			continue
		}
		c, known := samples[field.Name]
		require.True(t, known, "add a sample of %s", field.Name)
		query, err := url.ParseQuery(c.query + "&action=cancel&matching=1")
		require.NoError(t, err)
		s, err := readSelection(query, noon)
		require.NoError(t, err)
		require.False(t, s.change("").All, field.Name)
		for _, link := range []url.Values{s.Query(), s.resolved()} {
			again, err := readSelection(link, noon)
			require.NoError(t, err)
			require.Equal(t, s.change(""), again.change(""), field.Name)
		}
		require.Contains(t, f.Partial(changeRoute+"?"+query.Encode()).Text(), c.shown)
		require.Equal(t, c.secret, stranger.Partial(listRoute+"?"+query.Encode()).Status == http.StatusForbidden, field.Name)
	}
}

func TestChangeByContentHasAnActionOfItsOwn(t *testing.T) {
	var records []*kgo.Record
	for i := range 13 {
		records = append(records, order("k", fmt.Sprint("close-", i)))
	}
	records[3].Value = []byte(`{"item": "teapot"}`)
	f := serve(t, records...)
	list := f.Partial("pending?field=item%3Dtea&field=&header=&payload=")
	for action, label := range map[string]string{"cancel": "Cancel", "reschedule": "Reschedule", "release": "Release"} {
		require.Contains(t, href(t, list, label+" all matches (12)"), "action="+action+"-by-content&")
	}
	preview := f.Partial(href(t, list, "Cancel all matches (12)"))
	require.Contains(t, preview.HTML, `name="action" value="cancel-by-content"`, "the form that sets a limit")
	require.Contains(t, preview.Form(changeRoute).Get("selection"), "action=cancel-by-content&")

	require.Contains(t, f.Submit(preview, changeRoute, nil).Text(), "12 records were cancelled")
	require.Regexp(t, "1 record .*orders-delay/0/3 ", f.Partial("pending").Text())
	require.NotContains(t, f.Partial(href(t, list, "Cancel all matches (12)")).HTML, `name="selection"`, "nothing matches now")
	require.Equal(t, http.StatusBadRequest, f.Get("pending-change?action=cancel-by-content&matching=1&field=").Status)
}

func TestInvalidContentFilterOffersNoChange(t *testing.T) {
	f := serve(t, order("k", "n"))
	for _, filter := range []string{"field=item", "field=item%3D", "header=%3Da", "payload=a&payload=b", "field=card%3D4111-1111"} {
		for _, link := range []string{"pending?", "pending-change?action=cancel&matching=1&"} {
			page := f.Partial(link + filter)
			require.NotContains(t, page.HTML, "orders-delay/0/0", link+filter)
			require.NotContains(t, page.HTML, `name="selection"`, link+filter)
		}
		require.Regexp(t, "must be PATH=VALUE|has an empty|Give only one|dead_letters.mask hides it", f.Partial("pending?"+filter).Text())
	}
}
