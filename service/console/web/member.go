package web

import (
	"html"
	"net/url"
	"regexp"
	"strings"
)

// MemberParameter is the URL parameter that narrows the pages to one member of the group. While it is set, the Handler adds it to
// every link, form and redirect, so pages need not pass it on. A link that already has the parameter, even with an empty
// value, is not changed.
const MemberParameter = "member"

// linkTag and formTag find links and forms in a rendered page. They cannot match inside record data, because html/template
// escapes < and " there.
var (
	linkTag = regexp.MustCompile(`<a [^>]*?href="[^"#][^"]*"`)
	formTag = regexp.MustCompile(`<form [^>]*>`)
)

// takeMember moves the parameter that selects a group member into r.Member, so that the page's handler sees only its own
// parameters.
func (r *Request) takeMember() {
	r.Member = r.Form.Get(MemberParameter)
	r.Form.Del(MemberParameter)
	r.PostForm.Del(MemberParameter)
}

// keepMember adds the selected member to the links and forms of a rendered page.
func keepMember(page []byte, member string) []byte {
	if member == "" {
		return page
	}
	page = linkTag.ReplaceAllFunc(page, func(tag []byte) []byte {
		start, link, _ := strings.Cut(string(tag[:len(tag)-1]), `href="`)
		return []byte(start + `href="` + html.EscapeString(withMember(html.UnescapeString(link), member)) + `"`)
	})
	field := `<input type="hidden" name="` + MemberParameter + `" value="` + html.EscapeString(member) + `">`
	return formTag.ReplaceAllFunc(page, func(tag []byte) []byte { return []byte(string(tag) + field) })
}

// withMember adds the selected member to a link, unless the link leaves the console.
func withMember(link, member string) string {
	u, err := url.Parse(link)
	if member == "" || err != nil || u.IsAbs() || u.Query().Has(MemberParameter) {
		return link
	}
	u.RawQuery = strings.TrimPrefix(u.RawQuery+"&"+url.Values{MemberParameter: {member}}.Encode(), "&")
	return u.String()
}
