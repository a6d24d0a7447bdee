package edit

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"delay-scheduler/service/recordview/mask"
)

// maxExactInteger is the magnitude up to which a double holds every integer.
const maxExactInteger = 1 << 53

// restorer undoes the rounding in a precheck's edit. Programs such as jq and Node read every number as a double, so they
// print 1541815603606036481 as 1541815603606036500 and 12.50 as 12.5, also in fields that they only pass on.
type restorer struct {
	originals map[float64]original // the original numbers by magnitude, for those that the edit moved or copied
	exact     map[string]bool      // the edit's numbers whose digits no double has, which shows that they were not rounded
	shapes    map[int]int          // the results of shape, by node id
	shapeIDs  map[string]int
	out       []byte
	restored  bool
}

// original is a number of the record before the edit.
type original struct {
	text      string
	ambiguous bool // a number with other digits rounds to the same double
}

// restoreDigits returns the edited JSON with the original digits of each number that was only rounded, or nil if there is no
// such number. One parser must have read both documents.
func restoreDigits(path string, old, edited *node) ([]byte, error) {
	r := restorer{originals: map[float64]original{}, exact: map[string]bool{}, shapes: map[int]int{}, shapeIDs: map[string]int{}}
	edited.eachNumber(func(text string) { r.exact[text] = !isPrintedDouble(text) })
	old.eachNumber(func(text string) {
		if r.exact[text] {
			return
		}
		first, known := r.originals[magnitude(text)]
		if !known {
			first.text = text
		}
		first.ambiguous = first.ambiguous || digits(first.text) != digits(text)
		r.originals[magnitude(text)] = first
	})
	if err := r.value(path, old, edited, true); err != nil || !r.restored {
		return nil, err
	}
	return r.out, nil
}

// value writes edited. old is the original value in its place, or nil. certain is false if old is only a guess, because it is
// in a list that may have been reordered.
func (r *restorer) value(path string, old, edited *node, certain bool) error {
	switch {
	case old != nil && old.id == edited.id:
	case edited.is(object):
		return r.object(path, old, edited, certain)
	case edited.is(array):
		return r.array(path, old, edited, certain)
	case edited.isNumber():
		return r.number(path, old, string(edited.raw), certain)
	case edited.is(str) && old.is(str):
		return r.nested(path, old, edited)
	}
	r.out = append(r.out, edited.raw...)
	return nil
}

func (r *restorer) object(path string, old, edited *node, certain bool) error {
	var index map[member]int
	if old.is(object) {
		_, index = old.members()
	}
	fields, _ := edited.members()
	r.out = append(r.out, '{')
	for n, field := range fields {
		if n > 0 {
			r.out = append(r.out, ',')
		}
		r.out = append(append(r.out, edited.keys[n].raw...), ':')
		var before *node
		if i, known := index[field]; known {
			before = old.children[i]
		}
		if err := r.value(fieldPath(path, field.name), before, edited.children[n], certain); err != nil {
			return err
		}
	}
	r.out = append(r.out, '}')
	return nil
}

// array writes a list. An item's original is the one that it equals after rounding, or else the one at its index.
func (r *restorer) array(path string, old, edited *node, certain bool) error {
	var items []*node
	if old.is(array) {
		items = old.children
	}
	byShape := map[int]*node{}
	for _, item := range items {
		byShape[r.shape(item)] = item
	}
	sameLength := len(items) == len(edited.children)
	changed := 0
	for n := 0; sameLength && n < len(items); n++ {
		if r.shape(items[n]) != r.shape(edited.children[n]) {
			changed++
		}
	}
	// If two items differ from their originals, they may have been swapped or edited, and nothing tells which.
	inPlace := sameLength && changed <= 1
	r.out = append(r.out, '[')
	for n, item := range edited.children {
		if n > 0 {
			r.out = append(r.out, ',')
		}
		before := byShape[r.shape(item)]
		if inPlace || before == nil && sameLength {
			before = items[n]
		}
		if err := r.value(itemPath(path, n), before, item, certain && inPlace); err != nil {
			return err
		}
	}
	r.out = append(r.out, ']')
	return nil
}

// shape returns an id that two values share if they differ only in rounding and in the order of fields.
func (r *restorer) shape(n *node) int {
	if id, known := r.shapes[n.id]; known {
		return id
	}
	parts := make([]string, len(n.children))
	for i, child := range n.children {
		parts[i] = strconv.Itoa(r.shape(child))
	}
	for i, key := range n.keys {
		parts[i] += ":" + strconv.Itoa(key.id)
	}
	identity := "=" + strconv.Itoa(n.id)
	switch {
	case n.is(object):
		slices.Sort(parts)
		identity = "{" + strings.Join(parts, ",")
	case n.is(array):
		identity = "[" + strings.Join(parts, ",")
	case n.isNumber():
		size := magnitude(string(n.raw))
		identity = fmt.Sprint(n.is('-') && size != 0, size)
	}
	if r.shapeIDs[identity] == 0 {
		r.shapeIDs[identity] = len(r.shapeIDs) + 1
	}
	r.shapes[n.id] = r.shapeIDs[identity]
	return r.shapes[n.id]
}

func (r *restorer) number(path string, old *node, text string, certain bool) error {
	size := magnitude(text)
	other, exists := r.originals[size]
	// A small integer elsewhere is more likely new than a copy, and 1.0 in place of 1 could break a consumer.
	isSmallInteger := size < maxExactInteger && !strings.ContainsAny(text, ".eE")
	roundedInPlace := old.isNumber() && !r.exact[string(old.raw)] && isRounding(text, string(old.raw))
	kept := text
	switch {
	case roundedInPlace && (certain || !other.ambiguous):
		kept = string(old.raw)
	case !exists || isSmallInteger || !isRounding(text, other.text):
	case other.ambiguous:
		return refuse("%s: the number was rounded, and several original numbers round to it: use a program that keeps all digits", path)
	default:
		kept = other.text
	}
	if size != 0 && (kept[0] == '-') != (text[0] == '-') { // The precheck changed the sign.
		kept = strings.TrimPrefix("-"+kept, "--")
	}
	r.restored = r.restored || kept != text
	r.out = append(r.out, kept...)
	return nil
}

// nested writes a changed string, and restores the digits in it if it holds JSON, as the payload of an outbox row does.
func (r *restorer) nested(path string, old, edited *node) error {
	text := edited.raw
	var p parser
	before, errBefore := p.parse([]byte(old.text))
	after, errAfter := p.parse([]byte(edited.text))
	if errBefore == nil && errAfter == nil && mask.LooksLikeJSON(before.raw) {
		inner, err := restoreDigits(path, before, after)
		if err != nil {
			return err
		}
		if inner != nil {
			text, _ = json.Marshal(string(inner)) // cannot fail for a string
			r.restored = true
		}
	}
	r.out = append(r.out, text...)
	return nil
}

// isRounding reports whether a program may print the number old as text, apart from the sign, after reading it as a double.
func isRounding(text, old string) bool {
	_, fraction, _ := strings.Cut(mantissa(text), ".")
	padded := len(fraction) > 1 && strings.HasSuffix(fraction, "0") // Only a program that means to do so prints 12.50.
	return !padded && magnitude(text) == magnitude(old) && (digits(text) == digits(old) || isPrintedDouble(text))
}

// isPrintedDouble reports whether a number has the digits of a double: the fewest that identify it, 17, or all of an integer's.
func isPrintedDouble(text string) bool {
	f := magnitude(text)
	forms := []string{strconv.FormatFloat(f, 'e', -1, 64), strconv.FormatFloat(f, 'e', 16, 64)}
	if f >= maxExactInteger {
		forms = append(forms, strconv.FormatFloat(f, 'f', 0, 64))
	}
	return slices.ContainsFunc(forms, func(form string) bool { return digits(form) == digits(text) })
}

// magnitude returns the absolute value of a JSON number. As in jq, a number that is too large becomes the largest double.
func magnitude(text string) float64 {
	f, _ := strconv.ParseFloat(text, 64) // The only possible error is an overflow, which returns an infinity.
	return min(math.Abs(f), math.MaxFloat64)
}

// digits returns the significant digits of a JSON number.
func digits(text string) string {
	return strings.Trim(strings.Replace(mantissa(text), ".", "", 1), "-0")
}

func mantissa(text string) string {
	before, _, _ := strings.Cut(strings.ToLower(text), "e")
	return before
}
