package edit

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"

	"delay-scheduler/service/recordview/mask"
)

// The values of Difference.Change.
const (
	Added   = "added"
	Removed = "removed"
	Changed = "changed"
)

// Difference is one field, line or header that an edit changes. Sensitive values in Before and After are masked.
type Difference struct {
	Field  string `json:"field"`  // such as value.items[0].sku, value line 3 or header type
	Change string `json:"change"` // added, removed or changed
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`
}

const (
	valueField  = "value"
	lineField   = "value line "
	headerField = "header "
)

// differ collects the differences between two masked documents.
type differ []Difference

func (d *differ) compare(path string, before, after *node) {
	switch {
	case before == nil:
		*d = append(*d, Difference{Field: path, Change: Added, After: after.compact()})
	case after == nil:
		*d = append(*d, Difference{Field: path, Change: Removed, Before: before.compact()})
	case before.id == after.id:
	case before.is(object) && after.is(object):
		d.fields(path, before, after)
	case before.is(array) && after.is(array):
		align(before.children, after.children, func(a, b *node) bool { return a.id == b.id }, func(i int, a, b *node) {
			d.compare(itemPath(path, i), a, b)
		})
	default:
		*d = append(*d, Difference{Field: path, Change: Changed, Before: before.compact(), After: after.compact()})
	}
}

func (d *differ) fields(path string, before, after *node) {
	old, oldIndex := before.members()
	now, nowIndex := after.members()
	for i, field := range old {
		var child *node
		if j, stays := nowIndex[field]; stays {
			child = after.children[j]
		}
		d.compare(fieldPath(path, field.name), before.children[i], child)
	}
	for j, field := range now {
		if _, known := oldIndex[field]; !known {
			d.compare(fieldPath(path, field.name), nil, after.children[j])
		}
	}
}

// addMasked lists the paths at which the edit replaced a masked value, unless they are already listed. A comparison of the
// masked documents misses these changes, because both sides show "***".
func (d *differ) addMasked(paths []string) {
	listed := map[string]bool{}
	for _, known := range *d {
		for i, c := range known.Field + "." {
			if c == '.' || c == '[' {
				listed[known.Field[:i]] = true
			}
		}
	}
	for _, path := range paths {
		if !listed[path] {
			*d = append(*d, Difference{Field: path, Change: Changed, Before: Stars, After: Stars})
		}
	}
}

// align pairs up the elements of two lists for a diff. It skips the elements that are equal at the start and at the end, and
// calls visit for each remaining index. Where one list is shorter, visit gets the zero value for it.
func align[T any](before, after []T, equal func(a, b T) bool, visit func(i int, a, b T)) {
	start := 0
	for start < min(len(before), len(after)) && equal(before[start], after[start]) {
		start++
	}
	for start < min(len(before), len(after)) && equal(before[len(before)-1], after[len(after)-1]) {
		before = before[:len(before)-1]
		after = after[:len(after)-1]
	}
	for i := start; i < max(len(before), len(after)); i++ {
		var a, b T
		if i < len(before) {
			a = before[i]
		}
		if i < len(after) {
			b = after[i]
		}
		visit(i, a, b)
	}
}

// compareLines returns the lines in which two texts differ.
func compareLines(before, after string) (all []Difference) {
	lines := func(text string) []string { return slices.Collect(strings.Lines(text)) }
	align(lines(before), lines(after), func(a, b string) bool { return a == b }, func(i int, a, b string) {
		d := Difference{Field: lineField + strconv.Itoa(i+1), Change: Changed, Before: strings.TrimRight(a, "\r\n"), After: strings.TrimRight(b, "\r\n")}
		switch {
		case a == b:
			return
		case a == "":
			d.Change = Added
		case b == "":
			d.Change = Removed
		case d.Before == d.After: // Only the line ending differs, so show it.
			d.Before = a
			d.After = b
		}
		all = append(all, d)
	})
	return all
}

// Clip shortens d.Before and d.After to about limit bytes each.
func (d Difference) Clip(limit int) Difference {
	d.Before = clip(d.Before, limit)
	d.After = clip(d.After, limit)
	return d
}

// Masked returns d with sensitive values hidden. Stored differences need this again on display, because the mask may have
// gained field names since they were stored.
func (d Difference) Masked(m *mask.Mask) Difference {
	if name, isHeader := strings.CutPrefix(d.Field, headerField); isHeader {
		for _, side := range []*string{&d.Before, &d.After} {
			if *side != "" && (mask.IsCredential(name) || mask.Secrets(nil).Redact(*side) != *side) {
				*side = Stars
			}
		}
	}
	if m == nil {
		return d
	}
	// Hide the whole text if the field's path has a masked name. Also hide it if that cannot be checked: a line of plain text
	// has no path, and a shortened path has lost some names.
	whole := m.OccursIn(d.Field) || strings.HasPrefix(d.Field, lineField) || strings.HasPrefix(d.Field, ellipsis)
	for _, side := range []*string{&d.Before, &d.After} {
		switch text := []byte(*side); {
		case *side == "" || *side == strconv.Quote(Stars):
		case !whole && json.Valid(text):
			if shown, masked, _ := m.JSON(text, math.MaxInt, ""); masked {
				*side = shown
			}
		case whole || m.OccursIn(*side):
			*side = Stars
		}
	}
	return d
}
