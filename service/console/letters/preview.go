package letters

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"

	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/deadletter"
)

// maxNote is the maximum length of an operator's note, in characters.
const maxNote = 500

type preview struct {
	filter deadletter.Filter
	// seen is how many dead letters the preview page showed as matching. The confirmation form posts this number back.
	seen int64

	Terms   []term
	List    string // the query of the list of error groups, if the operator came from there
	Back    string
	Warning string // why the preview is shown again
	Note    string
	MaxNote int
}

// errNothingTicked is the error for a form with no checked row. Without this error, such a form would select all dead letters.
var errNothingTicked = errors.New("nothing is ticked")

// actionParameters returns a request's parameters, merged with the filter that is URL-encoded in the form field "selection".
// The filter is encoded because it may contain a binary record key, which a browser would alter in a plain field.
func actionParameters(r *request) parameters {
	form := maps.Clone(r.Form)
	selection, err := url.ParseQuery(form.Get("selection"))
	form.Del("selection")
	for name, values := range selection {
		form[name] = slices.Concat(form[name], values)
	}
	p := parametersOf(form)
	p.Complain("selection", err)
	return p
}

// readPreview parses which dead letters an action applies to. With the parameter pick=all, that is every match of the filter.
// With a value such as pick=at, it is the rows whose checkboxes of that name are ticked.
func readPreview(r *request, p parameters) (*preview, error) {
	if !r.Viewer.Trusted {
		return nil, web.ErrWithheld
	}
	v := &preview{Note: p.Text("note"), MaxNote: maxNote, seen: p.count("seen")}
	if len([]rune(v.Note)) > maxNote {
		p.Complain("note", errors.New("is too long: keep it to "+web.Plural(maxNote, "character")))
	}
	pick := p.Text("pick")
	if pick == "all" {
		p.Take("at")
	}
	v.filter = p.recordFilter(wall.Now())
	v.filter.Snapshot = p.Text("snapshot")
	if len(r.PostForm) > 0 && v.filter.Snapshot == "" {
		p.Add(errors.New("the form has no snapshot: open the preview again"))
	}
	v.Terms = describe(&v.filter)
	v.Back = backTo(v.filter)
	v.List = p.Text("list")
	if list, err := url.ParseQuery(v.List); err == nil && len(list) > 0 {
		v.Back = web.LinkQuery(groupsRoute, list)
	}
	if pick != "" && pick != "all" && !p.Values.Has(pick) {
		return v, errNothingTicked
	}
	return v, nil
}

// refuse turns an error of readPreview into a response. If no row was ticked, it redirects back with a notice.
func (v *preview) refuse(err error) (web.Response, error) {
	if errors.Is(err, errNothingTicked) {
		return web.Redirect{To: v.Back, Notice: "Nothing is selected. Select at least one row, then choose the action.", Warn: true}, nil
	}
	return nil, err
}

// backTo returns the link from a preview back to the page that lists the dead letters selected by f.
func backTo(f deadletter.Filter) string {
	if len(f.Positions) == 1 && len(describe(&f)) == 1 {
		return web.Link(recordRoute, "at", f.Positions[0].String())
	}
	f.Positions = nil
	values := encode(&f)
	switch {
	case len(f.Groups) == 1:
		values["id"] = values["group"]
		values.Del("group")
		return web.LinkQuery(groupRoute, values)
	case len(f.Groups) > 1, len(values) == 0:
		return groupsRoute
	}
	return web.LinkQuery(recordsRoute, values)
}

// snapshot limits the selection to the dead letters that are in the store now.
func (v *preview) snapshot(ctx context.Context, r *request) (err error) {
	v.filter.Snapshot, err = r.backend.Snapshot(ctx)
	return err
}

// Selection returns the encoded filter for the form's hidden field "selection".
func (v *preview) Selection() string { return encode(&v.filter).Encode() }

// Snapshot returns how far the store had read the dead-letter topics at the preview. It fills the form's hidden field "snapshot".
func (v *preview) Snapshot() string { return v.filter.Snapshot }

// Link returns the URL of a route, with the preview's filter and note as its query. The optional arguments are pairs of name and value that
// override query parameters.
func (v *preview) Link(route string, pairs ...string) string {
	return parameters{Values: encode(&v.filter)}.With(route, append(pairs, "list", v.List, "note", v.Note)...)
}

const changedSince = "Nothing was done, because the selection has changed since the preview. Check it again."
