package schemaregistry

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// maxDigits limits the length and the exponent of a number, because exact arithmetic on 1e999999 is slow.
const maxDigits = 1000

// parseJSON is like json.Unmarshal into an any, but keeps numbers as text and refuses what Unmarshal would alter
// silently: repeated names and invalid Unicode.
func parseJSON(text []byte) (any, error) {
	if len(text) > maxJSON {
		return nil, errTooLong
	}
	if err := json.Unmarshal(text, new(json.RawMessage)); err != nil {
		return nil, fmt.Errorf("it is not valid JSON: %w", err)
	}
	if !utf8.Valid(text) {
		return nil, errors.New("it is not valid UTF-8")
	}
	p := jsonParser{text: text, dec: json.NewDecoder(bytes.NewReader(text))}
	p.dec.UseNumber()
	return p.value("", 0)
}

// Equal reports whether two JSON documents differ at most in spacing, escapes and the order of fields.
func Equal(a, b []byte) bool {
	x, errA := parseJSON(a)
	y, errB := parseJSON(b)
	return errA == nil && errB == nil && reflect.DeepEqual(x, y)
}

// jsonParser builds Go values from JSON text whose syntax has already been checked.
type jsonParser struct {
	text   []byte
	dec    *json.Decoder
	values int
}

func (p *jsonParser) value(path string, depth int) (any, error) {
	p.values++
	if p.values > 2*maxValues { // The limit is doubled, because field names are counted too.
		return nil, errTooMany
	}
	if depth > 2*maxDepth { // The limit is doubled, because a Protobuf message in a list takes two levels of JSON.
		return nil, errTooDeep
	}
	from := p.dec.InputOffset()
	token, err := p.dec.Token()
	switch token := token.(type) {
	case json.Delim:
		if token == '{' {
			return p.object(path, depth)
		}
		return p.array(path, depth)
	case json.Number:
		if !isModest(string(token)) {
			return nil, errorAt(path, "the number has more than %d digits", maxDigits)
		}
	case string:
		if n := strings.Count(token, "\ufffd"); n > 0 {
			raw := strings.ToLower(string(p.text[from:p.dec.InputOffset()]))
			if n > strings.Count(raw, "\ufffd")+strings.Count(raw, `\ufffd`) {
				return nil, errorAt(path, "the string has half of a surrogate pair")
			}
		}
	}
	return token, err
}

func (p *jsonParser) object(path string, depth int) (any, error) {
	members := map[string]any{}
	for p.dec.More() {
		token, err := p.value(path, depth)
		if err != nil {
			return nil, err
		}
		name, _ := token.(string)
		if _, ok := members[name]; ok {
			return nil, errorAt(child(path, name), "the field is given twice")
		}
		if members[name], err = p.value(child(path, name), depth+1); err != nil {
			return nil, err
		}
	}
	_, err := p.dec.Token()
	return members, err
}

func (p *jsonParser) array(path string, depth int) (any, error) {
	items := []any{}
	for p.dec.More() {
		item, err := p.value(element(path, len(items)), depth+1)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	_, err := p.dec.Token()
	return items, err
}

// child returns the path of a field for error messages, such as order.total. It shortens long paths to save memory, because a
// path is built for every value.
func child(path, name string) string {
	const limit = 200
	if len(name) > limit {
		name = strings.ToValidUTF8(name[:limit], "") + "..."
	}
	if len(path) > limit {
		path = "..." + strings.ToValidUTF8(path[len(path)-limit:], "")
	}
	if path == "" {
		return name
	}
	return path + "." + name
}

func element(path string, i int) string { return path + "[" + strconv.Itoa(i) + "]" }

func errorAt(path, format string, args ...any) error {
	if path == "" {
		return fmt.Errorf(format, args...)
	}
	return fmt.Errorf("field %q: %w", path, fmt.Errorf(format, args...))
}

func isModest(number string) bool {
	_, exponent, ok := strings.Cut(strings.ToLower(number), "e")
	n, err := strconv.Atoi(exponent)
	return len(number) <= maxDigits && (!ok || err == nil && -maxDigits <= n && n <= maxDigits)
}

// exact parses a JSON number, or a string that contains a number, without rounding.
func exact(v any) (*big.Rat, bool) {
	var text string
	switch v := v.(type) {
	case json.Number:
		text = string(v)
	case string:
		text = v
	}
	if !isModest(text) || !json.Valid([]byte(text)) {
		return nil, false
	}
	return new(big.Rat).SetString(text)
}

// checkKept returns an error if encoding dropped a field or rounded a number. given is the user's JSON, and stored is that JSON
// after it was encoded and decoded again.
func checkKept(path string, given, stored any) error {
	switch stored := stored.(type) {
	case map[string]any:
		members, _ := given.(map[string]any)
		for _, name := range slices.Sorted(maps.Keys(members)) {
			kept, ok := stored[name]
			if !ok && members[name] != nil {
				return errorAt(child(path, name), "the schema has no such field; spell it as the schema does")
			}
			if err := checkKept(child(path, name), members[name], kept); err != nil {
				return err
			}
		}
	case []any:
		items, _ := given.([]any)
		for i := range min(len(items), len(stored)) {
			if err := checkKept(element(path, i), items[i], stored[i]); err != nil {
				return err
			}
		}
	case json.Number:
		if isRounded(given, stored) {
			return errorAt(path, "the number would be rounded to %s", stored)
		}
	}
	return nil
}

func isRounded(given any, stored json.Number) bool {
	want, ok := exact(given)
	if got, _ := exact(stored); !ok || want.Cmp(got) == 0 {
		return false
	}
	// Some tools print a double with 17 digits, such as 0.10000000000000001 for 0.1. Do not treat that difference as rounding.
	f, _ := stored.Float64()
	long, ok := exact(strconv.FormatFloat(f, 'e', 16, 64))
	return !ok || want.Cmp(long) != 0
}

func appendString(out []byte, s string) []byte {
	b := bytes.NewBuffer(out)
	e := json.NewEncoder(b)
	e.SetEscapeHTML(false)
	_ = e.Encode(s) // cannot fail for a string
	return b.Bytes()[:b.Len()-1]
}

func compact(text []byte) ([]byte, error) {
	if len(text) > maxJSON {
		return nil, errTooLong
	}
	var b bytes.Buffer
	if json.Compact(&b, text) != nil {
		return nil, errors.New("it is not valid JSON")
	}
	return b.Bytes(), nil
}
