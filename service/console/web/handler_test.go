package web_test

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/http/access"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/mask"
)

func page(content string, data any) web.Page {
	files := fstest.MapFS{"page.html": {Data: []byte(`{{define "content"}}` + content + `{{end}}`)}}
	return web.Page{Template: web.NewTemplate(files, "page.html"), Section: web.Pending, Title: "Test", Data: data}
}

// site returns the routes of a test console: an overview that shows a secret to trusted viewers, and a form
// that runs post.
func site(post web.Action) []web.Route {
	get := func(*web.Request) (web.Response, error) {
		return page(`{{if .Viewer.Trusted}}secret{{end}}{{template "read-only" .}}<form method="post" action="change">{{template "guard" .Viewer}}</form>`, nil), nil
	}
	return []web.Route{{Name: "", Get: get}, {Name: "list", Get: get}, {Name: "change", Post: post}}
}

func counting(n *atomic.Int64) web.Action {
	return func(r *web.Request) (web.Response, error) {
		return web.Redirect{To: "list", Notice: "Change " + strconv.FormatInt(n.Add(1), 10) + " by " + r.Viewer.Name + r.PostForm.Get("note")}, nil
	}
}

func token(s string) *access.Guard { return access.New(access.Options{}).WithToken(s) }

func TestLoginRedirectsAndSetsCookie(t *testing.T) {
	c := webtest.New(t, site(nil), web.Options{Guard: token("right"), Group: "payments-group"})
	login := c.Get("list?key=a%26b")
	require.NotContains(t, login.Text(), "secret")
	require.NotContains(t, login.Text(), "payments-group")

	refused := c.Submit(login, "login", url.Values{"token": {"wrong"}})
	require.Equal(t, http.StatusForbidden, refused.Status)
	require.Empty(t, refused.Header.Values("Set-Cookie"))

	fields := refused.Form("login")
	fields.Set("token", "right\n")
	c.Header.Set("X-Forwarded-Proto", "https")
	accepted := c.Do(http.MethodPost, "login", fields)
	require.Equal(t, "list?key=a%26b", accepted.Header.Get("Location"))
	cookie := accepted.Header.Get("Set-Cookie")
	require.Regexp(t, `; HttpOnly; Secure; SameSite=Lax$`, cookie)
	require.NotContains(t, cookie, "right")
	require.NotContains(t, cookie, "Path=")

	list := c.Get("list")
	require.Contains(t, list.Text(), "secret")
	require.NotContains(t, c.Submit(list, "logout", nil).Text(), "secret")
}

func TestLoginHasNoOpenRedirect(t *testing.T) {
	for _, next := range []string{"https://example.com/", "//example.com", `/\example.com`, "../metrics", "javascript:alert(1)", "change", "list?%zz"} {
		c := webtest.New(t, site(nil), web.Options{Guard: token("right")})
		require.Equal(t, "./", c.Do(http.MethodPost, "login", url.Values{"token": {"right"}, "next": {next}}).Header.Get("Location"), next)
	}
}

func TestLoginEndsAfter12HoursOrWhenAuthTokenChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		current := "first"
		c := webtest.New(t, site(nil), web.Options{Guard: access.New(access.Options{Token: func() string { return current }})})
		logIn := func() {
			require.Contains(t, c.Submit(c.Get("list"), "login", url.Values{"token": {current}}).Text(), "secret")
		}
		logIn()
		<-time.After(12*time.Hour - time.Second)
		require.Contains(t, c.Get("list").Text(), "secret")
		<-time.After(time.Second)
		require.Equal(t, "login?next=list", c.Partial("list").Header.Get("HX-Redirect"))

		logIn()
		current = "second"
		require.NotContains(t, c.Get("list").Text(), "secret")
	})
}

func FuzzOnlyASignedCookieLogsIn(f *testing.F) {
	options := web.Options{Guard: token("right")}
	login := webtest.New(f, site(nil), options).Do(http.MethodPost, "login", url.Values{"token": {"right"}})
	cookie, err := http.ParseSetCookie(login.Header.Get("Set-Cookie"))
	require.NoError(f, err)
	parts := strings.Split(cookie.Value, ".")
	f.Add("")
	f.Add("...")
	f.Add(parts[0] + ".9999999999." + parts[2] + "." + parts[3])
	f.Add(parts[0] + "." + parts[1] + ".cm9vdA." + parts[3])
	f.Fuzz(func(t *testing.T, value string) {
		c := webtest.New(t, site(nil), options)
		c.Header.Set("Cookie", cookie.Name+"="+value)
		if !strings.Contains(value, cookie.Value) {
			require.NotContains(t, c.Get("list").Text(), "secret")
		}
	})
}

func TestOnlyLocalOrAuthenticatedUsersSeeRecordContents(t *testing.T) {
	for name, test := range map[string]struct {
		options      web.Options
		address      string
		header       http.Header
		status       int
		seesTheValue bool
	}{
		"loopback":                  {web.Options{Public: true}, "127.0.0.1", nil, 200, true},
		"another machine":           {web.Options{Public: true}, "192.0.2.1", nil, 200, false},
		"through a local proxy":     {web.Options{Public: true}, "127.0.0.1", http.Header{"X-Forwarded-For": {"192.0.2.1"}}, 200, false},
		"rebound name":              {web.Options{Public: true}, "127.0.0.1", http.Header{"Host": {"other.example:8080"}}, 403, false},
		"rebound name with a token": {web.Options{Guard: token("t")}, "::1", http.Header{"Host": {"other.example"}}, 403, false},
		"allowed name":              {web.Options{Public: true, Guard: access.New(access.Options{Hosts: []string{"ops.example"}})}, "127.0.0.1", http.Header{"Host": {"OPS.example:443"}}, 200, false},
		"loopback needs the token":  {web.Options{Guard: token("t")}, "127.0.0.1", nil, 303, false},
		"bearer token":              {web.Options{Guard: token("t")}, "192.0.2.1", http.Header{"Authorization": {"Bearer t"}}, 200, true},
		"empty token":               {web.Options{Guard: token("")}, "192.0.2.1", http.Header{"Authorization": {"Bearer "}}, 303, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := webtest.New(t, site(nil), test.options)
			c.Address = test.address
			maps.Copy(c.Header, test.header)
			got := c.Do(http.MethodGet, "list", nil)
			require.Equal(t, test.status, got.Status)
			require.Equal(t, test.seesTheValue, strings.Contains(got.Text(), "secret"))
			require.Contains(t, got.Header.Get("Content-Security-Policy"), "default-src 'none'")
		})
	}
}

func TestPostNeedsLoginAndCSRFToken(t *testing.T) {
	var changes atomic.Int64
	routes := site(counting(&changes))
	refused := func(r webtest.Response, why string) {
		t.Helper()
		require.Equal(t, http.StatusForbidden, r.Status)
		require.Contains(t, r.Text(), why)
	}
	reader := webtest.Reader(t, routes)
	refused(reader.Submit(reader.Get("list"), "change", nil), "read-only")
	visitor := webtest.New(t, routes, web.Options{Public: true, Guard: token("t")})
	refused(visitor.Submit(visitor.Get("list"), "change", nil), "not logged in")

	c := webtest.Operator(t, routes)
	refused(c.Do(http.MethodPost, "change", nil), "another site")
	refused(c.Submit(webtest.Operator(t, routes).Get("list"), "change", nil), "another site")
	list := c.Get("list")
	c.Header.Set("Sec-Fetch-Site", "same-site")
	refused(c.Submit(list, "change", nil), "another site")
	require.Equal(t, http.StatusMethodNotAllowed, c.Get("change").Status)
	require.Zero(t, changes.Load())

	c.Header.Set("Sec-Fetch-Site", "same-origin")
	done := c.Submit(list, "change", url.Values{"note": {" <b>"}})
	require.Contains(t, done.HTML, "Change 1 by on-call &lt;b&gt;")
	require.NotContains(t, c.Get("list").Text(), "Change 1", "a notice is shown once")
}

func TestFormSubmittedTwiceRunsItsActionOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var changes atomic.Int64
		release := make(chan struct{})
		c := webtest.Operator(t, site(func(r *web.Request) (web.Response, error) {
			<-release
			require.NoError(t, r.Context().Err())
			return counting(&changes)(r)
		}))
		list, handler := c.Get("list"), c.Handler
		var abandoned sync.WaitGroup
		c.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			ctx, abort := context.WithCancel(r.Context())
			abandoned.Go(func() { handler.ServeHTTP(httptest.NewRecorder(), r.WithContext(ctx)) })
			synctest.Wait()
			abort()
		})
		c.Submit(list, "change", nil)
		c.Handler = handler
		time.AfterFunc(time.Second, func() { close(release) })

		require.Contains(t, c.Submit(list, "change", nil).Text(), "Change 1")
		require.Contains(t, c.Submit(list, "change", nil).Text(), "Change 1")
		require.Contains(t, c.Submit(c.Get("list"), "change", nil).Text(), "Change 2")
		abandoned.Wait()
	})
}

func TestFailedFormCanBeSentAgain(t *testing.T) {
	var changes atomic.Int64
	failure := errors.New("the brokers do not answer")
	c := webtest.Operator(t, site(func(r *web.Request) (web.Response, error) {
		if failure != nil {
			return nil, failure
		}
		return counting(&changes)(r)
	}))
	list := c.Get("list")
	failed := c.Submit(list, "change", nil)
	require.Equal(t, http.StatusServiceUnavailable, failed.Status)
	require.Contains(t, failed.Text(), "the brokers do not answer")
	failure = nil
	require.Contains(t, c.Submit(list, "change", nil).Text(), "Change 1")
}

func TestUnknownPathGets404AndMalformedRequestGets400(t *testing.T) {
	c := webtest.Operator(t, site(nil))
	require.Equal(t, http.StatusNotFound, c.Get("nothing").Status)
	require.Equal(t, http.StatusNotFound, c.Get("static/nothing").Status)
	require.Equal(t, http.StatusBadRequest, c.Get("list?key=%zz").Status)
	require.Equal(t, http.StatusBadRequest, c.Submit(c.Get("list"), "change", url.Values{"note": {strings.Repeat("x", 2<<20)}}).Status)
}

func TestPageLoadsNoExternalAssets(t *testing.T) {
	c := webtest.New(t, site(nil), web.Options{Guard: token("t")})
	links := regexp.MustCompile(`<(?:link|script|img)[^>]* (?:href|src)="([^"]*)"`).FindAllStringSubmatch(c.Get("").HTML, -1)
	require.Len(t, links, 4)
	for _, link := range links {
		file := c.Get(link[1])
		require.Equal(t, http.StatusOK, file.Status, link[1])
		require.Contains(t, file.Header.Get("Cache-Control"), "immutable")
	}
}

func TestTemplatesEscapeRecordData(t *testing.T) {
	const script = `"><script>alert(1)</script>`
	_, value, headers := recordview.Show(mask.New(nil), &delay.Record{
		Value:   []byte(script + strings.Repeat("x", 1<<20)),
		Headers: []delay.Header{{Key: []byte(script), Value: []byte(script)}, {Key: []byte("binary"), Value: []byte{0xff, 0}}},
	})
	c := webtest.Reader(t, []web.Route{{Get: func(*web.Request) (web.Response, error) {
		return page(`{{with .Data}}{{template "payload" .Value}}{{template "headers" .Headers}}{{template "chart" .Chart}}{{template "sparkline" .Line}}
			{{template "problem" dict "Title" .Text "Text" .Text}}<a href="{{link "list" "key" .Text}}"></a><div {{live "figures" "2s"}}></div>{{end}}`,
			map[string]any{
				"Value": value, "Headers": headers, "Text": script, "Line": web.Sparkline{Label: script, Values: []float64{0, 0}},
				"Chart": web.Chart{Label: script, Unit: "record", Bars: []web.Bar{{Count: 3, Link: "list?a=1"}, {}}},
			}), nil
	}}})
	got := c.Get("")
	require.Equal(t, http.StatusOK, got.Status)
	require.NotContains(t, got.HTML, "<script>")
	require.NotContains(t, got.HTML, "ZgotmplZ")
	require.NotContains(t, got.HTML, "NaN")
	require.Contains(t, got.Text(), "1 MiB · text · only the start is shown")
	require.Contains(t, got.Text(), "binary hex ff00")
	require.Contains(t, got.HTML, `<rect y="25.0%"`)
	require.Less(t, len(got.HTML), 100<<10)
}
