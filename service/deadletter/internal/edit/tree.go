package edit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// maxDepth limits the nesting of an edited document, and with it the recursion of this package.
const maxDepth = 100

// These are the first bytes of a JSON object, array and string, which identify a node's kind. Any other node is a
// number, a boolean or null.
const (
	object = '{'
	array  = '['
	str    = '"'
)

// node is a JSON value with the bytes it was parsed from, so that an untouched value keeps its digits and escapes.
type node struct {
	raw      []byte
	id       int     // equal JSON values get the same id, provided that the same parser read them
	text     string  // a string's content
	keys     []*node // an object's field names
	children []*node
	starred  bool // a string in this value, at any depth, contains "***"
}

func (n *node) is(kind byte) bool { return n != nil && n.raw[0] == kind }

func (n *node) isNumber() bool {
	return n != nil && strings.IndexByte("-0123456789", n.raw[0]) >= 0
}

// eachNumber calls visit with the text of each number in the value, at any depth.
func (n *node) eachNumber(visit func(text string)) {
	if n.isNumber() {
		visit(string(n.raw))
	}
	for _, child := range n.children {
		child.eachNumber(visit)
	}
}

// compact returns the value without white space.
func (n *node) compact() string {
	var b bytes.Buffer
	_ = json.Compact(&b, n.raw) // cannot fail: the parser has validated it
	return b.String()
}

// member identifies a field of a JSON object. An object may repeat a field name, so earlier counts the preceding
// fields with the same name.
type member struct {
	name    string
	earlier int
}

// members lists an object's fields in order, and maps each to its index.
func (n *node) members() (list []member, index map[member]int) {
	uses := map[string]int{}
	index = map[member]int{}
	for i, key := range n.keys {
		m := member{key.text, uses[key.text]}
		uses[key.text]++
		list = append(list, m)
		index[m] = i
	}
	return list, index
}

// parser parses JSON documents into nodes. It gives equal values the same id, even in different documents, so that
// they can be compared by id.
type parser struct {
	ids map[string]int
}

var errDepth = fmt.Errorf("it is nested more than %d levels deep", maxDepth)

// parse parses a JSON document. Its errors never quote the document, which may hold sensitive values.
func (p *parser) parse(doc []byte) (*node, error) {
	var raw json.RawMessage
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(doc, &raw)); ok {
		before := doc[:max(syntax.Offset-1, 0)]
		return nil, fmt.Errorf("it is not valid JSON at line %d, column %d",
			bytes.Count(before, []byte("\n"))+1, len(before)-bytes.LastIndexByte(before, '\n'))
	}
	if p.ids == nil {
		p.ids = map[string]int{}
	}
	d := json.NewDecoder(bytes.NewReader(doc))
	d.UseNumber()
	return p.value(d, doc, 0)
}

func (p *parser) value(d *json.Decoder, doc []byte, depth int) (*node, error) {
	if depth > maxDepth {
		return nil, errDepth
	}
	from := d.InputOffset()
	token, err := d.Token()
	if err != nil {
		return nil, err
	}
	n := &node{}
	var identity []byte
	switch token := token.(type) {
	case json.Delim:
		for identity = []byte{byte(token)}; d.More(); {
			child, err := p.value(d, doc, depth+1)
			if err != nil {
				return nil, err
			}
			if token == object && len(n.keys) == len(n.children) {
				n.keys = append(n.keys, child)
			} else {
				n.children = append(n.children, child)
			}
			n.starred = n.starred || child.starred
			identity = append(strconv.AppendInt(identity, int64(child.id), 36), ',')
		}
		if _, err := d.Token(); err != nil {
			return nil, err
		}
	case string:
		n.text = token
		n.starred = strings.Contains(token, Stars)
		identity = append([]byte{str}, token...)
	default:
		identity = fmt.Append(nil, token)
	}
	n.raw = bytes.TrimLeft(doc[from:d.InputOffset()], ":, \t\r\n")
	n.id = p.ids[string(identity)]
	if n.id == 0 {
		n.id = len(p.ids) + 1
		p.ids[string(identity)] = n.id
	}
	return n, nil
}

// maxPath limits the bytes of a JSON path such as value.items[0].sku. A limit is needed because the path of every nested value
// repeats its parent's path.
const maxPath = 200

func fieldPath(parent, name string) string { return shorten(parent + "." + clip(name, maxPath)) }

func itemPath(parent string, i int) string { return shorten(parent + "[" + strconv.Itoa(i) + "]") }

func shorten(path string) string {
	if len(path) <= maxPath {
		return path
	}
	return ellipsis + strings.ToValidUTF8(path[len(path)-maxPath:], "")
}

const ellipsis = "..."

func clip(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + ellipsis
}
