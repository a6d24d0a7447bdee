package contentfilter

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/internal/schemaregistry"
)

// Result is the outcome for one record. Only Match selects it. The lowest result of a filter's parts is that of the whole.
type Result int

// The results. Callers count Withheld and Undecoded, because such a record may be one that the user is looking for.
const (
	NoMatch   Result = iota
	Withheld         // the mask hides the whole value
	Undecoded        // the value could not be decoded, or a field was asked of one that is no JSON object or array
	Match
)

// Display says what an operator is shown of a record. deadletter.Viewer supplies it.
type Display interface {
	// Withholds reports whether the mask hides a whole value.
	Withholds(value []byte) bool
	// Masked returns valid JSON with its masked fields hidden. bytesFields is schemaregistry.Decoded.Bytes.
	Masked(doc []byte, bytesFields map[string][][]byte) []byte
	// MasksHeader reports whether the mask changes the value of rec.Headers[n].
	MasksHeader(rec *delay.Record, n int) bool
	// Indented formats valid JSON as it is shown.
	Indented(doc []byte) string
	// IsText reports whether a value is shown as text.
	IsText(value []byte) bool
}

// Matcher applies a Filter to records. A nil Matcher matches all.
type Matcher struct {
	fields, headers []condition
	payload         []byte
	display         Display
	schemas         *schemaregistry.Client
}

// New compiles a filter, or returns nil if it is empty. It fails if the filter is invalid, or names a masked field or header.
// schemas may be nil.
func New(f Filter, d Display, schemas *schemaregistry.Client) (*Matcher, error) {
	fields, headers, err := f.parse()
	if err != nil || f.IsEmpty() {
		return nil, err
	}
	const masked = "%s %.60q cannot be searched, because dead_letters.mask hides it: filter by something that is shown"
	for _, c := range fields {
		if slices.ContainsFunc(c.paths[0], func(name string) bool { return masksField(d, name) }) {
			return nil, fmt.Errorf(masked, "field", c.name)
		}
	}
	for _, c := range headers {
		sample := &delay.Record{Headers: []delay.Header{{Key: []byte(c.name), Value: []byte("0")}}}
		if d.MasksHeader(sample, 0) {
			return nil, fmt.Errorf(masked, "header", c.name)
		}
	}
	return &Matcher{fields: fields, headers: headers, payload: []byte(f.Payload), display: d, schemas: schemas}, nil
}

func masksField(d Display, name string) bool {
	sample, _ := json.Marshal(map[string]int{name: 0}) // cannot fail
	return !bytes.Equal(d.Masked(sample, nil), sample)
}

// Match applies the filter to a record. It fails if the Schema Registry is unavailable or ctx ends while it is needed.
func (m *Matcher) Match(ctx context.Context, rec *delay.Record) (Result, error) {
	if m == nil {
		return Match, nil
	}
	for _, c := range m.headers {
		if !m.hasHeader(rec, c) {
			return NoMatch, nil
		}
	}
	v := value{rec: rec, schemas: m.schemas}
	result := m.matchPayload(ctx, &v)
	if result != NoMatch {
		result = min(result, m.matchFields(ctx, &v))
	}
	if err := v.failure(ctx); err != nil {
		return NoMatch, fmt.Errorf("decode a value for a filter by content: %w", err)
	}
	return result, nil
}

func (m *Matcher) hasHeader(rec *delay.Record, c condition) bool {
	for n, h := range rec.Headers {
		if !c.namesHeader(h) {
			continue
		}
		equal := c.values[string(h.Value)]
		if number, ok := delay.NumberIn(h); ok { // Other frameworks write some numbers in binary, and they are shown in decimal.
			equal = c.values[strconv.FormatInt(number, 10)]
		}
		if equal && !m.display.MasksHeader(rec, n) {
			return true
		}
	}
	return false
}

// value decodes a record's value with its schema, at most once.
type value struct {
	rec     *delay.Record
	schemas *schemaregistry.Client
	decoded *schemaregistry.Decoded
}

// decode returns nil if the value has no schema id.
func (v *value) decode(ctx context.Context) *schemaregistry.Decoded {
	if v.decoded == nil {
		v.decoded = v.schemas.Decode(ctx, schemaregistry.Value, v.rec.Value, v.rec.Headers)
	}
	return v.decoded
}

// failure returns the error of decoding, if the record is not its cause.
func (v *value) failure(ctx context.Context) error {
	if v.decoded == nil {
		return nil
	}
	if errors.Is(v.decoded.Err, schemaregistry.ErrUnavailable) || ctx.Err() != nil {
		return v.decoded.Err
	}
	return nil
}

func (m *Matcher) matchFields(ctx context.Context, v *value) Result {
	if len(m.fields) == 0 {
		return Match
	}
	d := v.decode(ctx)
	if d == nil || d.Err != nil {
		d = &schemaregistry.Decoded{JSON: v.rec.Value} // A value whose schema id is in a header may be plain JSON.
	}
	switch {
	case len(v.rec.Value) == 0 && len(d.JSON) == 0:
		return NoMatch
	case !isDocument(d.JSON):
		return Undecoded
	case m.hasFields(d):
		return Match
	case d.Unread != "":
		return Undecoded
	}
	return NoMatch
}

// hasFields requires each value both before and after masking. So neither a guess of a hidden value nor *** matches.
func (m *Matcher) hasFields(d *schemaregistry.Decoded) bool {
	var masked []byte
	for _, c := range m.fields {
		wanted := slices.DeleteFunc(c.scalars(d.JSON), func(s []byte) bool { return !c.values[string(s)] })
		if len(wanted) == 0 {
			return false
		}
		if masked == nil {
			masked = m.display.Masked(d.JSON, d.Bytes)
		}
		if bytes.Equal(masked, d.JSON) {
			continue
		}
		isWanted := func(shown []byte) bool {
			return c.values[string(shown)] && slices.ContainsFunc(wanted, func(s []byte) bool { return bytes.Equal(s, shown) })
		}
		if !isDocument(masked) || !slices.ContainsFunc(c.scalars(masked), isWanted) {
			return false
		}
	}
	return true
}

// matchPayload looks for the text in a value, and in the JSON that it decodes to with its schema.
func (m *Matcher) matchPayload(ctx context.Context, v *value) Result {
	if len(m.payload) == 0 {
		return Match
	}
	raw := v.rec.Value
	withheld := m.display.Withholds(raw)
	if !withheld && m.contains(raw, nil) {
		return Match
	}
	switch d := v.decode(ctx); {
	case d == nil && withheld:
		return Withheld
	case d == nil && (bytes.HasPrefix(raw, []byte(`{"`)) || m.display.IsText(raw)): // The prefix saves reading most values twice.
		return NoMatch
	case d == nil, d.Err != nil:
		return Undecoded
	case m.display.Withholds(d.JSON):
		return Withheld
	case m.contains(d.JSON, d.Bytes), m.containsIndented(d):
		return Match
	case d.Unread != "":
		return Undecoded
	}
	return NoMatch
}

// contains requires the text both before and after masking. Masking is slow, so it comes second.
func (m *Matcher) contains(value []byte, bytesFields map[string][][]byte) bool {
	return bytes.Contains(value, m.payload) && bytes.Contains(m.display.Masked(value, bytesFields), m.payload)
}

// containsIndented searches the JSON as users see it. They may have copied the text from there, with a space after a colon.
func (m *Matcher) containsIndented(d *schemaregistry.Decoded) bool {
	has := func(doc []byte) bool { return strings.Contains(m.display.Indented(doc), string(m.payload)) }
	return bytes.Contains(m.payload, []byte(`": `)) && has(d.JSON) && has(m.display.Masked(d.JSON, d.Bytes))
}
