//go:build compat

package compat

import (
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// page requests a console page with the regions that a browser loads later. With a form, it posts that.
func (s *server) page(link string, form url.Values) (status int, text string) {
	s.t.Helper()
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.addr+"/ui/"+link, strings.NewReader(form.Encode()))
	require.NoError(s.t, err)
	if form == nil {
		req.Header.Set("HX-Request", "true")
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := (&http.Client{Jar: s.jar}).Do(req)
	require.NoError(s.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(s.t, err)
	return resp.StatusCode, string(body)
}

func attribute(t *testing.T, page, pattern string) string {
	t.Helper()
	m := regexp.MustCompile(pattern).FindStringSubmatch(page)
	require.NotNil(t, m, "%s in %s", pattern, page)
	return html.UnescapeString(m[1])
}

// A load balancer may send any request of a rolling upgrade to a member that does not know filters by content.
func TestOldMemberRefusesChangeOfPendingRecordsByContent(t *testing.T) {
	eachRelease(t, only("0.9.0"), func(t *testing.T, release version) {
		d := deploy(t, 1, "")
		for i := range 12 { // more than a preview lists, so that its confirmation has the filter
			d.produce(named(d.delayed(0, fmt.Sprintf(`{"channel": "sms", "n": %d}`, i), time.Hour), fmt.Sprint("sms-", i)))
		}
		d.produce(named(d.delayed(0, `{"channel": "mail"}`, time.Hour), "mail"))
		old, upgraded := d.start(release, "run"), d.start(current, "run")
		pending := func() int { return old.pending() + upgraded.pending() }
		await(t, "pending records", 13, pending)
		old.logIn(token)
		upgraded.logIn(token)
		written := d.endOf(d.name + "-delay")

		for name, value := range map[string]string{"fields": `["channel=sms"]`, "headers": `["a=b"]`, "payload": `"sms"`} {
			status, answer := old.request(http.MethodGet, "/v1/pending?"+name+"=a%3Db", "")
			require.Equal(t, http.StatusBadRequest, status, answer)
			status, answer = old.request(http.MethodPost, "/v1/pending/cancel", fmt.Sprintf(`{"by": "ann", "filter": {"targets": [%q], %q: %s}}`, d.name, name, value))
			require.Equal(t, http.StatusBadRequest, status, answer)
			require.Contains(t, answer, name)
		}

		_, list := upgraded.page("pending?field=channel%3Dsms", nil)
		for _, verb := range []string{"Cancel", "Reschedule", "Release"} {
			status, answer := old.page(attribute(t, list, `href="([^"]*)">`+verb+` all`), nil)
			require.Equal(t, http.StatusBadRequest, status, verb)
			require.Contains(t, answer, "is unknown")
		}
		_, preview := upgraded.page(attribute(t, list, `href="([^"]*)">Cancel all`), nil)
		confirm := func(s *server) (int, string) {
			_, own := s.page("pending", nil)
			form := url.Values{}
			for name, page := range map[string]string{"selection": preview, "extent": preview, "csrf": own, "once": own} {
				form.Set(name, attribute(t, page, `name="`+name+`" value="([^"]*)"`))
			}
			return s.page("pending-change", form)
		}
		status, answer := confirm(old)
		require.Equal(t, http.StatusBadRequest, status)
		require.Contains(t, answer, "is unknown")
		require.Equal(t, written, d.endOf(d.name+"-delay"))

		_, answer = confirm(upgraded)
		require.Contains(t, answer, "12 records were cancelled")
		await(t, "pending records", 1, pending)
	})
}
