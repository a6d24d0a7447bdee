package contentfilter

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview/schemaregistry"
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

// Display says what an operator is shown of a record. recordview.Viewer supplies it.
type Display interface {
	// Withholds reports whether the mask hides a whole value.
	Withholds(value []byte) bool
	// Masked returns valid JSON with its masked fields hidden. bytesFields is schemaregistry.Decoded.Bytes.
	Masked(doc []byte, bytesFields map[string][][]byte) []byte
	// MasksHeader reports whether the mask changes the value of rec.Headers[n].
	MasksHeader(rec *delay.Record, n int) bool
	// Compact returns JSON without white space, and with its strings as they are shown. ok is false for any other value.
	Compact(value []byte) (shown string, ok bool)
	// Escaped returns text with its invisible characters as they are shown.
	Escaped(text string) string
	// IsText reports whether a value is shown as text.
	IsText(value []byte) bool
}

// Matcher applies a Filter to records. A nil Matcher matches all.
type Matcher struct {
	fields, headers []condition
	text            *text // nil without Filter.Payload
	display         Display
	schemas         *schemaregistry.Client
	matched         atomic.Bool
}

// New compiles a filter, or returns nil if it is empty. It fails if the filter is invalid, or asks for what the mask hides.
// That depends on no record, so it confirms no guess. schemas may be nil.
func New(f Filter, d Display, schemas *schemaregistry.Client) (*Matcher, error) {
	fields, headers, err := f.parse()
	if err != nil || f.IsEmpty() {
		return nil, err
	}
	for _, c := range fields {
		masksName := slices.ContainsFunc(c.paths[0], func(name string) bool { return masksJSON(d, map[string]int{name: 0}) })
		if err := c.refuseMasked("field", masksName, func(value string) bool { return masksJSON(d, []string{value}) }); err != nil {
			return nil, err
		}
	}
	for _, c := range headers {
		masks := func(value string) bool {
			return d.MasksHeader(&delay.Record{Headers: []delay.Header{{Key: []byte(c.paths[0][0]), Value: []byte(value)}}}, 0)
		}
		if err := c.refuseMasked("header", masks("0"), masks); err != nil {
			return nil, err
		}
	}
	m := &Matcher{fields: fields, headers: headers, display: d, schemas: schemas}
	if f.Payload != "" {
		m.text = newText(f.Payload, d)
	}
	return m, nil
}

func (c *condition) refuseMasked(kind string, masksName bool, masksValue func(string) bool) error {
	const fix = "filter by something that is shown"
	why := "dead_letters.mask hides it"
	if kind == "header" {
		why = "it is a credential or " + why
	}
	if masksName {
		return fmt.Errorf("%s %.60q cannot be searched, because %s: %s", kind, c.name, why, fix)
	}
	for value := range c.values {
		if masksValue(value) {
			return fmt.Errorf("%s %.60q cannot be searched for this value, because %s in any record: %s", kind, c.name, why, fix)
		}
	}
	return nil
}

func masksJSON(d Display, v any) bool {
	sample, _ := json.Marshal(v) // cannot fail
	return !bytes.Equal(d.Masked(sample, nil), sample)
}

// LacksText reports whether Filter.Payload is certainly not in a JSON or text value without a schema. It is faster than Match.
func (m *Matcher) LacksText(value []byte) bool {
	return m != nil && m.text != nil && !m.text.mayBeIn(value)
}

// Match applies the filter to a record. It fails if the Schema Registry is unavailable or ctx ends while it is needed.
func (m *Matcher) Match(ctx context.Context, rec *delay.Record) (Result, error) {
	if m == nil {
		return Match, nil
	}
	for _, c := range m.headers {
		c.surveyHeaders(rec.Headers)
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
	if result == Match && !m.matched.Load() {
		m.matched.Store(true)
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
		} else if !equal && !m.display.IsText(h.Value) {
			digits := hex.EncodeToString(h.Value)
			equal = c.values[digits] || c.values["0x"+digits]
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
		scalars := c.scalars(d.JSON)
		c.surveyFields(m.display, d, scalars)
		wanted := slices.DeleteFunc(scalars, func(s []byte) bool { return !c.values[string(s)] })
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
	if m.text == nil {
		return Match
	}
	raw := v.rec.Value
	withheld := m.display.Withholds(raw)
	if !withheld && m.text.isIn(raw, nil) {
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
	case m.text.isIn(d.JSON, d.Bytes):
		return Match
	case d.Unread != "":
		return Undecoded
	}
	return NoMatch
}
