package config

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"delay-scheduler/internal/base/yamltext"
)

// maxNodes limits the values in a file after alias expansion, which can turn a few lines into millions.
const maxNodes = 100_000

// maxProblems limits the problems reported for one file. A file with more is probably not a configuration.
const maxProblems = 100

// wholeFile is the fieldError.Path of a problem that concerns no single key.
const wholeFile = "the file"

const nullTag = "!!null"

// document is a parsed YAML file: its raw values and their line numbers.
type document struct {
	file     string
	values   map[string]any // maps, lists, strings and bareSection
	lines    map[string]int
	written  map[string]bool // paths of the keys seen so far, whether the file nests them or joins them with dots
	problems problems
	warnings problems
	// lookalikes lists the file's Unicode characters that resemble YAML syntax, such as typographic quotes. They are
	// reported as errors if the configuration has other errors, and otherwise as warnings.
	lookalikes problems
	nodes      int
	merging    int                 // how many YAML merge keys (<<) enclose the current node
	referenced map[*yaml.Node]bool // the nodes that aliases refer to
}

// bareSection is the value of an optional section with nothing after its colon, such as "retry:".
type bareSection struct{}

// parseDocument parses a YAML file, and returns an error only if the text is not valid YAML. Unknown keys
// and values of the wrong type are left out of the document and listed in its problems.
func parseDocument(file string, text []byte) (*document, error) {
	d := &document{file: file, values: map[string]any{}, lines: map[string]int{}, written: map[string]bool{}}
	root, err := parseYAML(text)
	if err != nil {
		return nil, d.syntaxError(err, text)
	}
	if root != nil {
		d.referenced = referencedNodes(root, map[*yaml.Node]bool{})
		d.section(root, configType, "", d.values)
	}
	if d.nodes > maxNodes {
		return nil, fmt.Errorf("read %s: the YAML expands to more than %d values", file, maxNodes)
	}
	d.lookalikes = d.located(yamltext.Lookalikes(yamltext.CodeLines(text)))
	if file != "" && !setsAnything(d.values) {
		d.warnings = append(d.warnings, &fieldError{Path: wholeFile, Where: file, Want: "it is empty or sets no key, so the defaults apply"})
	}
	return d, nil
}

// parseYAML returns the text's one non-empty YAML document, or nil. Templates often leave an empty document after a final ---.
func parseYAML(text []byte) (root *yaml.Node, err error) {
	dec := yaml.NewDecoder(bytes.NewReader(yamltext.FromJSON(text)))
	for {
		var doc yaml.Node
		switch err := dec.Decode(&doc); {
		case errors.Is(err, io.EOF):
			return root, nil
		case err != nil:
			return nil, err
		case doc.Content[0].Tag == nullTag:
		case root != nil:
			return nil, errors.New("found more than one YAML document, want one")
		default:
			root = doc.Content[0]
		}
	}
}

// syntaxError explains a YAML parse error. If the text has a common mistake, it reports that mistake's line
// and fix instead of the parser's message.
func (d *document) syntaxError(err error, text []byte) error {
	if found := d.located(yamltext.SyntaxMistakes(yamltext.CodeLines(text))); len(found) > 0 {
		return found.err()
	}
	if strings.Contains(err.Error(), "unknown anchor") { // the parser's message quotes the value, which may be a secret
		err = errors.New("YAML reads an unquoted * as an alias: put the value in quotes")
	}
	return fmt.Errorf("read %s: %w", d.file, yamltext.ExplainJSON(err, text))
}

func (d *document) located(mistakes []yamltext.Mistake) (p problems) {
	for _, m := range mistakes {
		p = append(p, &fieldError{Path: wholeFile, Where: d.file + ":" + strconv.Itoa(m.Line), Want: m.Text})
	}
	return p
}

func setsAnything(values map[string]any) bool {
	for _, v := range values {
		if section, ok := v.(map[string]any); !ok || setsAnything(section) {
			return true
		}
	}
	return false
}

// resolve follows a YAML alias and reports whether the node has a value. It saves the key's line number for error messages.
func (d *document) resolve(n *yaml.Node, path string) (*yaml.Node, bool) {
	d.lines[path] = n.Line
	d.nodes++
	n = aliased(n)
	return n, n.Tag != nullTag && d.nodes <= maxNodes
}

// value converts a YAML node to the raw value of a setting of type t. It returns false if the node is empty or invalid.
func (d *document) value(n *yaml.Node, t reflect.Type, path string) (any, bool) {
	if s, ok := objectsOf(t); ok {
		return d.list(n, path, "a list of objects, each beginning with -", func(item *yaml.Node, p string) (any, bool) {
			values := map[string]any{}
			if !d.section(item, s, p, values) {
				return nil, false
			}
			return values, true
		})
	}
	if t.Kind() == reflect.Slice && aliased(n).Kind != yaml.ScalarNode {
		return d.list(n, path, "a list, such as [a, b]", d.scalar)
	}
	return d.scalar(n, path)
}

// section adds the keys of a YAML mapping to values. It returns false if n is not a mapping.
func (d *document) section(n *yaml.Node, t reflect.Type, path string, values map[string]any) bool {
	n, ok := d.resolve(n, path)
	if !ok {
		return false
	}
	if n.Kind != yaml.MappingNode {
		value := n.Value
		if path == "" || holdsSecret(t) || namesSecret(value) {
			value = "" // hide the value: it may be a misplaced secret, or the content of the wrong file
		}
		d.report(path, value, "want a mapping of keys to values")
		return false
	}
	d.mapping(n, t, path, values)
	return true
}

// mapping adds the keys of a YAML mapping to values. It then adds the keys that the mapping includes with a merge key (<<).
func (d *document) mapping(n *yaml.Node, t reflect.Type, path string, values map[string]any) {
	var merged []*yaml.Node
	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content) && d.nodes <= maxNodes; i += 2 {
		key := aliased(n.Content[i])
		value := n.Content[i+1]
		p := joinPath(path, key.Value)
		switch end := strings.IndexAny(key.Value, ":="); {
		case key.Tag == mergeTag:
			merged = append(merged, value)
		case end >= 0: // a key and its value ran together; omit the value, which may be a secret
			p = joinPath(path, key.Value[:end])
			d.lines[p] = key.Line
			d.report(p, "", "want a colon and a space after the key")
		case !isKey(t, key.Value):
			if path != "" || !d.onlyDefinesAnchors(key.Value, value) {
				d.lines[p] = key.Line
				d.unknown(p, value)
			}
		case seen[p] || d.written[p] && d.merging == 0:
			d.lines[p] = key.Line
			d.report(p, "", "duplicate key")
		case !d.written[p]:
			d.written[p] = true
			d.key(key.Value, value, t, path, values)
		}
		seen[p] = true
		if d.merging > 0 {
			d.nodes++ // Count skipped keys too, so that maxNodes also limits the time spent on merges.
		}
	}
	for _, m := range merged {
		d.merge(m, t, path, values)
	}
}

// isKey reports whether a section has a key, which may be dotted, such as tls.enabled.
func isKey(t reflect.Type, key string) bool {
	name, rest, dotted := strings.Cut(key, ".")
	f, known := fieldNamed(t, name)
	if !known || !dotted {
		return known
	}
	s, section := structOf(f.typ)
	return section && isKey(s, rest)
}

// key adds one known key to values. A dotted key such as tls.enabled goes into the same map as its nested form.
func (d *document) key(key string, n *yaml.Node, t reflect.Type, path string, values map[string]any) {
	name, rest, dotted := strings.Cut(key, ".")
	f, _ := fieldNamed(t, name)
	path = joinPath(path, name)
	s, section := structOf(f.typ)
	if !section {
		if v, ok := d.value(n, f.typ, path); ok {
			values[name] = v
		}
		return
	}
	inner, exists := values[name].(map[string]any)
	if !exists {
		inner = map[string]any{}
	}
	switch {
	case dotted:
		if _, ok := d.lines[path]; !ok {
			d.lines[path] = n.Line
		}
		d.key(rest, n, s, path, inner)
		if len(inner) > 0 {
			values[name] = inner
		}
	case d.section(n, s, path, inner):
		values[name] = inner
	case f.typ.Kind() == reflect.Pointer && !exists && n.Tag == nullTag && n.Value == "":
		values[name] = bareSection{} // only for "retry:" with nothing after it; "retry: null" leaves the section absent
	}
}

func (d *document) list(n *yaml.Node, path, want string, item func(*yaml.Node, string) (any, bool)) (any, bool) {
	n, ok := d.resolve(n, path)
	if !ok {
		return nil, false
	}
	if n.Kind != yaml.SequenceNode {
		d.report(path, n.Value, "want "+want)
		return nil, false
	}
	values := make([]any, 0, len(n.Content))
	for i, c := range n.Content {
		p := indexed(path, i)
		v, ok := item(c, p)
		if !ok {
			d.emptyItem(p) // the item keeps its place, so that later indexes stay right
		}
		values = append(values, v)
	}
	return values, true
}

// emptyItem reports an empty YAML list item as an error, unless that item already has one.
func (d *document) emptyItem(path string) {
	if n := len(d.problems); n == 0 || d.problems[n-1].Path != path {
		d.report(path, "", "the item is empty")
	}
}

func (d *document) scalar(n *yaml.Node, path string) (any, bool) {
	// Warn of an unquoted value that begins with ! or &. YAML reads it as a tag or an anchor, and leaves the key empty.
	if n.Value == "" && n.Anchor != "" && n.Tag == nullTag || strings.HasPrefix(n.Tag, "!") && !strings.HasPrefix(n.Tag, "!!") {
		d.warnings.add(path, "", "YAML drops a word that begins with ! or &: put the value in quotes")
	}
	n, ok := d.resolve(n, path)
	if !ok {
		return nil, false
	}
	if n.Kind != yaml.ScalarNode {
		d.report(path, "", "want a single value")
		return nil, false
	}
	return n.Value, true
}

func (d *document) unknown(path string, value *yaml.Node) {
	if len(d.problems) < maxProblems { // finding the nearest key is slow
		d.report(path, "", cmp.Or(nestedPropertyAdvice(path, value, new(maxProblems)), unknownKey(path)))
	}
}

func (d *document) report(path, value, want string) {
	if len(d.problems) >= maxProblems {
		return
	}
	if path == "" {
		path = wholeFile
		d.lines[path] = 1
	}
	d.problems.add(path, value, want)
}

// where returns file:line of a key, or of the nearest enclosing section that the file has.
func (d *document) where(path string) string {
	for path != "" {
		if line, ok := d.lines[path]; ok {
			return d.file + ":" + strconv.Itoa(line)
		}
		path = path[:max(strings.LastIndexByte(path, '.'), strings.LastIndexByte(path, '['), 0)]
	}
	return ""
}
