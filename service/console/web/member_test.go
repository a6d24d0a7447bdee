package web_test

import (
	"net/http"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
)

func TestLinksAndFormsKeepTheMemberQueryParameter(t *testing.T) {
	template := web.NewTemplate(fstest.MapFS{"page.html": {Data: []byte(`{{define "content"}}{{.Data}}
		<a class="x" href="{{link "pending" "key" "a&b"}}#list">list</a> <a href="./?member=">all</a> <a href="#top">top</a>
		<a href="https://example.com/">other</a> <form method="post" action="page">{{template "guard" .Viewer}}</form>{{end}}`)}}, "page.html")
	c := webtest.Operator(t, []web.Route{{
		Name: "page",
		Get: func(r *web.Request) (web.Response, error) {
			require.Empty(t, r.Form)
			return web.Page{Template: template, Data: r.Member + `<a href="text">`}, nil
		},
		Post: func(*web.Request) (web.Response, error) { return web.Redirect{To: "page"}, nil },
	}})
	const member = "member=%22%3E%3Cb%3E%241"
	page := c.Get("page?" + member)
	for _, link := range []string{"pending?key=a%26b&amp;" + member + "#list", "./?" + member, "targets?" + member, "./?member=", "#top", "https://example.com/"} {
		require.Contains(t, page.HTML, `href="`+link+`"`)
	}
	require.Contains(t, page.Text(), `"><b>$1<a href="text">`)
	require.NotContains(t, page.HTML, "<b>")
	require.Equal(t, "page?"+member, c.Submit(page, "page", nil).URL)
	require.Equal(t, http.StatusOK, c.Get("page?member=").Status)
	require.NotContains(t, c.Get("page").HTML, `name="member"`)
}
