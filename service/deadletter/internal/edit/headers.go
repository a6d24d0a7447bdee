package edit

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/schemaregistry"
)

const maxHeaderName = 256

// checkName fails unless an edit may set or remove the header.
func checkName(name string) error {
	switch {
	case name == "" || len(name) > maxHeaderName || !printable(name):
		return refuse("header %.40q: want a name of 1 to %d bytes without control characters", name, maxHeaderName)
	case delay.IsReserved(name):
		return refuse("header %s: it belongs to the scheduler or to a framework's failure handling, and cannot be edited", name)
	case schemaregistry.IsIDHeader(name):
		return refuse("header %s: it names the record's schema, and cannot be edited", name)
	}
	return nil
}

func printable(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(c rune) bool { return !unicode.IsPrint(c) })
}

// Header is a record header as the edit form shows it. Headers with the same name share one Header.
type Header struct {
	Name   string
	Text   string // the value; "***" if Masked is set; a description such as "(3 values)" if Opaque is set
	Masked bool
	Opaque bool // the value cannot be shown as one line of text: it is null, repeated, too long or unprintable
}

// showHeader returns how the edit form shows the headers with the given name. ok is false if the record has no such header.
func (e Editor) showHeader(headers []delay.Header, name string) (h Header, ok bool) {
	var values [][]byte
	for _, other := range headers {
		if string(other.Key) == name {
			values = append(values, other.Value)
		}
	}
	h.Name = name
	switch {
	case len(values) == 0:
		return h, false
	case slices.ContainsFunc(values, func(v []byte) bool { return e.hidesHeader(name, v) }):
		h.Text = Stars
		h.Masked = true
	case len(values) > 1:
		h.Text = fmt.Sprintf("(%d values)", len(values))
		h.Opaque = true
	case values[0] == nil:
		h.Text = "(null)"
		h.Opaque = true
	case !printable(string(values[0])) || len(values[0]) > maxHeaderText:
		h.Text = fmt.Sprintf("(%d bytes)", len(values[0]))
		h.Opaque = true
	default:
		h.Text = string(values[0])
	}
	return h, true
}

// maxHeaderText is the longest header value, in bytes, that the edit form shows. It keeps the submitted form below the size
// limit of an HTTP request.
const maxHeaderText = 1 << 10

// hidesHeader reports whether the mask hides a header's value or a part of it.
func (e Editor) hidesHeader(name string, value []byte) bool {
	if e.Mask.OccursIn(string(value)) || e.Mask.WithholdsHeader(value) != "" {
		return true
	}
	return recordview.MasksHeader(e.Mask, name, string(value))
}

// editHeaders validates the header changes in c, and adds those that have an effect to the patch p. It returns the differences.
func (e Editor) editHeaders(headers []delay.Header, c *Change, p *Patch) (all []Difference, _ error) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(c.Remove))) {
		if err := checkName(name); err != nil {
			return nil, err
		}
		if _, set := c.Set[name]; set {
			return nil, refuse("header %s: it is both set and removed: choose one", name)
		}
		if old, found := e.showHeader(headers, name); found {
			p.Remove = append(p.Remove, name)
			all = append(all, Difference{Field: headerField + name, Change: Removed, Before: old.Text})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Set)) {
		if err := checkName(name); err != nil {
			return nil, err
		}
		value := c.Set[name]
		old, found := e.showHeader(headers, name)
		// If the user saw this header masked, treat any new value as a change. Otherwise the user could guess the hidden value
		// by watching which edit has no effect.
		same := found && (c.Unmasked || !old.Masked) && !slices.ContainsFunc(headers, func(h delay.Header) bool {
			return string(h.Key) == name && (h.Value == nil || string(h.Value) != value)
		})
		switch {
		case same, old.Masked && value == Stars:
			continue
		case old.Masked && addsStars("", value), addsStars(old.Text, value):
			return nil, errStars(headerField + name)
		}
		p.Set = append(p.Set, delay.Header{Key: []byte(name), Value: append([]byte{}, value...)})
		d := Difference{Field: headerField + name, Change: Added, Before: old.Text, After: value}
		if found {
			d.Change = Changed
		}
		if e.hidesHeader(name, []byte(value)) {
			d.After = Stars
		}
		all = append(all, d)
	}
	return all, nil
}
