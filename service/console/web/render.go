package web

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"embed"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"strconv"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/tracelink"
	"delay-scheduler/internal/base/wall"
)

//go:embed templates
var templates embed.FS

// regionTimeout is how long the refresh of a part of a page may take before the browser marks that part as out
// of date.
const regionTimeout = 10 * time.Second

// Template is the HTML template of one page, combined with the layout and the shared templates.
type Template struct {
	parsed func() (*template.Template, error)
}

// NewTemplate returns a Template that parses the files on first use, so that an unused console takes no memory.
func NewTemplate(files fs.FS, names ...string) *Template {
	return &Template{sync.OnceValues(func() (*template.Template, error) {
		t, err := template.New("layout.html").Funcs(functions).ParseFS(templates, "templates/layout.html", "templates/partials.html", "templates/scope.html", "templates/trace.html")
		if err != nil {
			return nil, err
		}
		return t.ParseFS(files, names...)
	})}
}

var functions = template.FuncMap{
	"link": Link, "text": Text, "clip": Clip, "dict": dict, "nonce": rand.Text,
	"count": Count, "short": Short, "rate": Rate, "plural": Plural, "size": Size, "duration": Duration, "percent": Percent,
	"pace":  notation.FormatPerSecond,
	"time":  func(t time.Time) template.HTML { return timeAs(timeLayout, t) },
	"clock": func(t time.Time) template.HTML { return timeAs(clockLayout, t) },
	"ago":   ago,
	"wall":  toWall,
	"live": func(id, every string) template.HTMLAttr {
		return region(id, "every "+every+", refresh from:body", regionTimeout) + ` data-live`
	},
	"load": func(id string) template.HTMLAttr { return region(id, "load", 0) + ` data-load` },
}

func region(id, trigger string, timeout time.Duration) template.HTMLAttr {
	return template.HTMLAttr(fmt.Sprintf(`id="%[1]s" hx-get="" hx-select="#%[1]s" hx-swap="morph" hx-sync="this:drop" hx-trigger="%s" hx-request='{"timeout":%d}'`,
		template.HTMLEscapeString(id), template.HTMLEscapeString(trigger), timeout.Milliseconds()))
}

func dict(pairs ...any) map[string]any {
	m := make(map[string]any, len(pairs)/2)
	for i := 0; i+1 < len(pairs); i += 2 {
		m[fmt.Sprint(pairs[i])] = pairs[i+1]
	}
	return m
}

// View is the data that a page's template is executed with.
type View struct {
	Page
	Viewer Viewer
	Now    time.Time
	Login  string // the URL that logs in and returns to this page

	// The remaining fields are used by the layout.
	Posted                 bool // the page answers a form
	Group, Version, Assets string
	Navigation             []Entry
	Notice                 *Notice
	Ahead                  time.Duration // the test clock's offset
	Untrimmed              string        // the URL that searches with the spaces that Request.TrimKeys removed

	traceURL string
}

// Trace returns a link to the distributed trace whose id is in a record's header, or nil.
func (v View) Trace(header, value string) *tracelink.Link {
	return tracelink.For(v.traceURL, header, value)
}

// Entry is a link in the navigation bar.
type Entry struct {
	Section Section
	Label   string
}

var navigation = []Entry{{Overview, "Overview"}, {Pending, "Pending"}, {Schedules, "Schedules"}, {Targets, "Targets"}, {DeadLetters, "Dead letters"}, {Cluster, "Cluster"}}

// render writes a page. It executes the template into a buffer first, so that an error never leaves half a page.
func (h *Handler) render(w http.ResponseWriter, r *Request, page Page) {
	view := View{Page: page, Viewer: r.Viewer, Now: wall.Now(), Assets: assets().version, Notice: takeNotice(w, r), traceURL: h.options.TraceURL}
	view.Untrimmed = r.untrimmed
	view.Posted = r.Method == http.MethodPost
	if r.URL.Path != loginRoute {
		view.Login = Link(loginRoute, "next", r.here())
	}
	if h.options.Public || r.Viewer.Trusted {
		view.Group = h.options.Group
		view.Version = h.options.Version
		view.Navigation = navigation
		view.Ahead = wall.Offset()
	}
	var body bytes.Buffer
	t, err := page.Template.parsed()
	if err == nil {
		err = t.Execute(&body, view)
	}
	if err != nil {
		h.options.Log.Error("cannot render a page", zap.String("page", r.URL.Path), zap.Error(err))
		http.Error(w, "cannot render this page: the process's log has the cause", http.StatusInternalServerError)
		return
	}
	content := keepMember(body.Bytes(), r.Member)
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Length", strconv.Itoa(len(content)))
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(clientTimeout)) // Not every ResponseWriter supports deadlines.
	w.WriteHeader(cmp.Or(page.Status, http.StatusOK))
	_, _ = w.Write(content) // fails only if the browser is gone
}
