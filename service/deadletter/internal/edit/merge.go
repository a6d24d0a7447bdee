package edit

import (
	"slices"
	"strings"
)

// source is one JSON value of the original record in two forms: with its real content, and masked as the user saw it. Both are
// nil for a value that the edit added.
type source struct{ real, shown *node }

// hides reports whether the mask hides the value or a part of it.
func (s source) hides() bool { return s.real != nil && s.real.id != s.shown.id }

func (s source) child(i int) source { return source{s.real.children[i], s.shown.children[i]} }

// merger builds the JSON to send from a user's edited JSON. Where the user left "***" in place, it copies the real
// value from the original record.
type merger struct {
	// unmasked is set if the edit's author has seen the record without masking. If it is not set, the merger's decisions must
	// not depend on masked values, or an operator could test guesses of those values by trying edits.
	unmasked bool

	out      []byte
	replaced []string // the JSON paths at which the edit replaced or removed a masked value
}

func (m *merger) value(path string, from source, edited *node) error {
	if m.untouched(from, edited) {
		m.out = append(m.out, from.real.compact()...)
		return nil
	}
	switch {
	case edited.is(object) && from.shown.is(object):
		return m.object(path, from, edited)
	case edited.is(array) && from.shown.is(array):
		return m.array(path, from, edited)
	case from.hides():
		m.replaced = append(m.replaced, path)
		from = source{}
	}
	if edited.starred && (!edited.is(str) || !from.real.is(str) || addsStars(from.real.text, edited.text)) {
		return errStars(path)
	}
	m.out = append(m.out, edited.compact()...)
	return nil
}

func (m *merger) untouched(from source, edited *node) bool {
	return from.real != nil && (edited.id == from.shown.id || m.unmasked && edited.id == from.real.id)
}

func addsStars(before, after string) bool {
	return strings.Count(after, Stars) > strings.Count(before, Stars)
}

func errStars(path string) error {
	return refuse("%s: %s stands for masked content only where the mask put it: leave that field as it was, or write all of its new content", path, Stars)
}

func (m *merger) object(path string, from source, edited *node) error {
	old, index := from.shown.members()
	if m.unmasked {
		old, index = from.real.members()
	}
	now, kept := edited.members()
	m.out = append(m.out, '{')
	for n, field := range now {
		key := edited.keys[n]
		child := source{}
		at := fieldPath(path, field.name)
		switch i, known := index[field]; {
		case known:
			key = from.real.keys[i]
			child = from.child(i)
			at = fieldPath(path, from.shown.keys[i].text)
		case field.earlier > 0:
			return refuse("%s: the field is there twice: remove one", at)
		case key.starred:
			return errStars(at)
		}
		if n > 0 {
			m.out = append(m.out, ',')
		}
		m.out = append(append(m.out, key.raw...), ':')
		if err := m.value(at, child, edited.children[n]); err != nil {
			return err
		}
	}
	m.out = append(m.out, '}')
	for i, field := range old {
		if _, stays := kept[field]; !stays && from.child(i).hides() {
			m.replaced = append(m.replaced, fieldPath(path, from.shown.keys[i].text))
		}
	}
	return nil
}

// array writes an edited JSON array, and restores the masked values in its items. Items are matched to the originals by index,
// unless some were added, removed or moved. In that case an item must look like exactly one original and keep its order, so
// that no item gets another item's masked values.
func (m *merger) array(path string, from source, edited *node) error {
	const several = -1
	byID := map[int]int{}
	for i, item := range from.shown.children {
		if _, seen := byID[item.id]; seen && from.child(i).hides() {
			i = several
		}
		byID[item.id] = i
	}
	inPlace := len(edited.children) == len(from.shown.children) && (!from.hides() || !moved(from.shown.children, edited.children))
	m.out = append(m.out, '[')
	// Items with masked values must keep their order: what looks like a swap of two items may be an edit of their visible fields.
	next := 0
	for n, item := range edited.children {
		var child source
		switch i, found := byID[item.id]; {
		case inPlace:
			child = from.child(n)
		case found && i != several && !from.child(i).hides():
			child = from.child(i)
		case found && i >= next:
			child = from.child(i)
			next = i + 1
		case item.starred && from.hides():
			return refuse("%s: items were added, removed or moved, and it is not clear whose masked content this one has: "+
				"keep the items in place, or write its masked fields in full", itemPath(path, n))
		}
		if n > 0 {
			m.out = append(m.out, ',')
		}
		if err := m.value(itemPath(path, n), child, item); err != nil {
			return err
		}
	}
	m.out = append(m.out, ']')
	if !inPlace && from.hides() {
		m.replaced = append(m.replaced, path)
	}
	return nil
}

// maxComparisons limits the work of detecting whether an edit reordered an array. Beyond it, the array counts as reordered.
const maxComparisons = 1 << 20

// moved reports whether an edit seems to have reordered an array: a changed item that contains "***" resembles another
// original item more than the one at its own index.
func moved(shown, edited []*node) bool {
	var budget int
	for n, item := range edited {
		if item.id == shown[n].id || !item.starred {
			continue
		}
		own := resemblance(shown[n], item)
		if slices.ContainsFunc(shown, func(other *node) bool {
			budget += (len(other.children) + 1) * (len(item.children) + 1)
			return budget > maxComparisons || resemblance(other, item) > own
		}) {
			return true
		}
	}
	return false
}

// resemblance counts the equal values in two items, at any depth. Masked values are left out, because they all look alike.
func resemblance(a, b *node) (n int) {
	switch {
	case a.is(object) && b.is(object):
		for i, key := range a.keys {
			if j := slices.IndexFunc(b.keys, func(k *node) bool { return k.id == key.id }); j >= 0 {
				n += resemblance(a.children[i], b.children[j])
			}
		}
	case a.is(array) && b.is(array):
		for i := range min(len(a.children), len(b.children)) {
			n += resemblance(a.children[i], b.children[i])
		}
	case a.id == b.id && a.text != Stars:
		n = 1
	}
	return n
}
