package contentfilter

import (
	"bytes"
	"encoding/json"
)

// isDocument reports whether v is a valid JSON object or array.
func isDocument(v []byte) bool {
	v = bytes.TrimLeft(v, " \t\r\n")
	return len(v) > 0 && (v[0] == '{' || v[0] == '[') && json.Valid(v)
}

// scalarsAt returns the strings, numbers, booleans and nulls that a path leads to in valid JSON. Strings are unquoted.
// An array stands for each of its elements. Of a repeated name only the last counts, as in most JSON libraries.
func scalarsAt(doc []byte, path []string) [][]byte {
	w := walker{doc: doc}
	w.value(path)
	return w.found
}

// These bound the work of eachScalar for one document.
const (
	maxVisits = 10_000
	maxDepth  = 32
)

// eachScalar calls visit with the first scalars of a valid document, and their paths. A path is valid only during the call.
func eachScalar(doc []byte, visit func(path []string, scalar []byte)) {
	w := walker{doc: doc}
	visits := 0
	var walk func(path []string)
	walk = func(path []string) {
		switch c := w.peek(); {
		case visits == maxVisits || len(path) > maxDepth:
			w.skip()
		case c == '[':
			for w.at++; w.peek() != ']'; {
				walk(path)
			}
			w.at++
		case c == '{':
			for w.at++; w.peek() != '}'; {
				walk(append(path, string(unquote(w.scalar()))))
			}
			w.at++
		default:
			visits++
			visit(path, unquote(w.scalar()))
		}
	}
	walk(nil)
}

// walker reads valid JSON once. Decoding it with encoding/json would take several times as long as fetching the record.
type walker struct {
	doc   []byte
	at    int
	found [][]byte
}

// peek moves past spaces and separators, and returns the first byte of the next token.
func (w *walker) peek() byte {
	for {
		switch c := w.doc[w.at]; c {
		case ' ', '\t', '\r', '\n', ',', ':':
			w.at++
		default:
			return c
		}
	}
}

func (w *walker) value(path []string) {
	switch c := w.peek(); {
	case c == '[':
		w.at++
		for w.peek() != ']' {
			w.value(path)
		}
		w.at++
	case c == '{' && len(path) > 0:
		w.object(path)
	case c != '{' && len(path) == 0:
		w.found = append(w.found, unquote(w.scalar()))
	default:
		w.skip()
	}
}

func (w *walker) object(path []string) {
	before := len(w.found)
	w.at++
	for w.peek() != '}' {
		name := unquote(w.scalar())
		if string(name) != path[0] {
			w.skip()
			continue
		}
		w.found = w.found[:before]
		w.value(path[1:])
	}
	w.at++
}

// skip moves past the next value.
func (w *walker) skip() {
	depth := 0
	for {
		switch w.peek() {
		case '{', '[':
			depth++
			w.at++
		case '}', ']':
			depth--
			w.at++
		default:
			w.scalar()
		}
		if depth == 0 {
			return
		}
	}
}

// scalar moves past the string, number, boolean or null at the current position, and returns its JSON.
func (w *walker) scalar() []byte {
	from := w.at
	if w.doc[from] != '"' {
		w.at += bytes.IndexAny(w.doc[from:], ",]} \t\r\n")
		return w.doc[from:w.at]
	}
	for w.at++; w.doc[w.at] != '"'; w.at++ {
		if w.doc[w.at] == '\\' {
			w.at++
		}
	}
	w.at++
	return w.doc[from:w.at]
}

// unquote returns the content of a JSON string, and any other scalar as it is.
func unquote(scalar []byte) []byte {
	if scalar[0] != '"' {
		return scalar
	}
	if bytes.IndexByte(scalar, '\\') < 0 {
		return scalar[1 : len(scalar)-1]
	}
	var content string
	_ = json.Unmarshal(scalar, &content) // cannot fail for a valid string
	return []byte(content)
}
