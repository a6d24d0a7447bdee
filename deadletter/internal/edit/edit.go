// Package edit turns a change of a record's value and headers into the bytes to send and a masked list of
// differences. It keeps no state.
//
// An editor works on the masked JSON. Whatever is still as the mask showed it is taken from the original.
package edit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"unicode/utf8"

	"delay-scheduler/deadletter/internal/mask"
	"delay-scheduler/delay"
	"delay-scheduler/internal/schemaregistry"
)

// Stars is the text that the mask puts in the place of content.
const Stars = "***"

// ErrUnavailable marks an edit that failed only because the Schema Registry did.
var ErrUnavailable = schemaregistry.ErrUnavailable

// Refusal is the error for an edit that cannot succeed as it is. It quotes no masked content.
type Refusal string

// Error implements error.
func (r Refusal) Error() string { return string(r) }

func refuse(format string, args ...any) error { return Refusal(fmt.Sprintf(format, args...)) }

// Editor checks and encodes edits. Both fields may be nil.
type Editor struct {
	Mask    *mask.Mask
	Schemas *schemaregistry.Client
}

// Change is an edit as its author wrote it.
type Change struct {
	Text   *string // the new value: JSON if the old one is JSON or has a schema
	Bytes  []byte  // instead of Text, a value that is sent as it is
	Set    map[string]string
	Remove []string
	// Unmasked is set if the author, a precheck, has read the record without the mask.
	Unmasked bool
}

// Prepare checks a change. If it has no effect, there are no differences.
func (e Editor) Prepare(ctx context.Context, value []byte, headers []delay.Header, c *Change) (*Patch, []Difference, error) {
	p := &Patch{}
	ofHeaders, err := e.editHeaders(headers, c, p)
	if err != nil {
		return nil, nil, err
	}
	var all []Difference
	switch {
	case c.Text != nil:
		value, all, err = e.editValue(ctx, value, headers, c)
	case c.Bytes != nil && (value == nil || !bytes.Equal(value, c.Bytes)):
		all = []Difference{{Field: valueField, Change: Changed, Before: size(value), After: size(c.Bytes)}}
		value = c.Bytes
	}
	if err != nil {
		return nil, nil, err
	}
	if len(all) > 0 {
		p.Value = &value
	}
	return p, append(all, ofHeaders...), nil
}

func size(value []byte) string { return fmt.Sprintf("(%d bytes)", len(value)) }

// content is a value as JSON or as text.
type content struct {
	data   []byte
	json   bool
	schema *schemaregistry.Decoded // nil if the value has none
}

// read decodes a value, and fails if it cannot be edited.
func (e Editor) read(ctx context.Context, value []byte, headers []delay.Header, unmasked bool) (content, error) {
	c := content{data: value, schema: e.Schemas.Decode(ctx, schemaregistry.Value, value, headers)}
	switch {
	case value == nil:
		return c, refuse("the value is null, so only the headers can be edited")
	case c.schema != nil && c.schema.Err != nil:
		return c, schemaError(ctx, fmt.Errorf("the value cannot be edited without its schema: %w", c.schema.Err))
	case c.schema != nil:
		c.data, c.json = c.schema.JSON, true
	case !mask.IsText(value):
		return c, refuse("the value is binary and has no schema id, so it cannot be edited as text")
	case mask.LooksLikeJSON(value):
		_, _, c.json = e.Mask.JSON(value, 0, "")
	}
	if why := e.Mask.WithholdsValue(c.data); why != "" && !unmasked {
		return c, refuse("the value cannot be edited, because dead_letters.mask withholds it: %s", why)
	}
	return c, nil
}

// schemaError makes an error a Refusal, unless the same edit may succeed later.
func schemaError(ctx context.Context, err error) error {
	if ctx.Err() != nil || errors.Is(err, ErrUnavailable) {
		return err
	}
	return Refusal(err.Error())
}

func (e Editor) editValue(ctx context.Context, value []byte, headers []delay.Header, c *Change) ([]byte, []Difference, error) {
	text := *c.Text
	if c.Unmasked && value != nil && text == string(value) {
		return nil, nil, nil
	}
	old, err := e.read(ctx, value, headers, c.Unmasked)
	switch {
	case err != nil:
		return nil, nil, err
	case !utf8.ValidString(text):
		return nil, nil, refuse("the edited value is not valid UTF-8")
	case old.json:
		return e.editJSON(ctx, value, headers, old, c)
	case e.Mask == nil:
		return append([]byte{}, text...), compareLines(string(value), text), nil
	case addsStars(string(value), text):
		return nil, nil, errStars(valueField)
	case text == string(value):
		return nil, nil, nil
	}
	return append([]byte{}, text...), []Difference{{Field: valueField, Change: Changed, Before: Stars, After: Stars}}, nil
}

func (e Editor) editJSON(ctx context.Context, value []byte, headers []delay.Header, old content, c *Change) ([]byte, []Difference, error) {
	var p parser
	var from source
	var err error
	if from.real, err = p.parse(old.data); err == nil {
		from.shown, err = p.parse(e.masked(old.data))
	}
	if err != nil {
		return nil, nil, refuse("the value cannot be edited: %v", err)
	}
	edited, err := p.parse([]byte(*c.Text))
	if err != nil {
		return nil, nil, refuse("the edited value: %v", err)
	}
	m := merger{unmasked: c.Unmasked}
	if err := m.value(valueField, from, edited); err != nil || m.untouched(from, edited) {
		return nil, nil, err
	}
	encoded, sent := m.out, m.out
	if old.schema != nil {
		if encoded, err = e.Schemas.Encode(ctx, schemaregistry.Value, value, headers, m.out); err != nil {
			// Restored content fits an Avro or Protobuf schema, which decoded it, so such an error is about the operator's own
			// text. The exception is a Protobuf Any, whose type the edit can change.
			if err = schemaError(ctx, err); c.Unmasked || old.schema.Format == "json" || bytes.Contains(old.data, []byte(`"@type":`)) {
				err = e.withhold(ctx, err, value, headers, edited)
			}
			return nil, nil, err
		}
		// Compare what a consumer will read, which has the schema's defaults.
		back, err := e.read(ctx, encoded, headers, true)
		if err != nil {
			return nil, nil, err
		}
		sent = back.data
	}
	shown, err := p.parse(e.masked(sent))
	if err != nil {
		return nil, nil, refuse("the edited value: %v", err)
	}
	var d differ
	d.compare(valueField, from.shown, shown)
	d.addMasked(m.replaced)
	return encoded, d, nil
}

// masked returns a JSON document as the mask shows it.
func (e Editor) masked(doc []byte) []byte {
	switch {
	case e.Mask == nil:
		return doc
	case e.Mask.WithholdsValue(doc) != "":
		return []byte(`"` + Stars + `"`)
	}
	text, _, _ := e.Mask.JSON(doc, math.MaxInt, "")
	return []byte(text)
}

// withhold replaces a schema's refusal that may quote masked content. It does not if the masked document gets the same one.
func (e Editor) withhold(ctx context.Context, err error, value []byte, headers []delay.Header, edited *node) error {
	if _, refused := errors.AsType[Refusal](err); !refused || e.Mask == nil {
		return err
	}
	if _, other := e.Schemas.Encode(ctx, schemaregistry.Value, value, headers, e.masked(edited.raw)); other != nil && other.Error() == err.Error() {
		return err
	}
	return refuse("the edited value does not fit its schema. The cause is withheld, because it may quote masked content: check the names and types of the fields")
}

// The size limits of a Draft. A form with all of it must fit in a request, where a byte can take three.
const (
	maxDraft        = 128 << 10
	maxDraftHeaders = 100
)

// Draft is a record as an editor may see and change it.
type Draft struct {
	Text    string // the masked value, indented if it is JSON
	Format  string // text, json, or the kind of schema: avro, protobuf or json schema
	Locked  string // why the value cannot be edited; Text is then empty
	Headers []Header
}

// Draft returns the parts of a record that can be edited.
func (e Editor) Draft(ctx context.Context, value []byte, headers []delay.Header) Draft {
	var d Draft
	for _, h := range headers {
		name := string(h.Key)
		if len(d.Headers) < maxDraftHeaders && checkName(name) == nil && !slices.ContainsFunc(d.Headers, func(h Header) bool { return h.Name == name }) {
			shown, _ := e.showHeader(headers, name)
			d.Headers = append(d.Headers, shown)
		}
	}
	c, err := e.read(ctx, value, headers, false)
	if err != nil {
		d.Locked = err.Error()
		return d
	}
	if d.Text, d.Format = string(c.data), "text"; c.json {
		d.Text, _, _ = e.Mask.JSON(c.data, maxDraft, "\n")
		d.Format = "json"
	}
	if c.schema != nil {
		if d.Format = c.schema.Format; d.Format == "json" {
			d.Format = "json schema"
		}
	}
	if len(d.Text) > maxDraft {
		d.Text, d.Locked = "", fmt.Sprintf("the value is larger than %d KiB as text: edit it with --precheck", maxDraft>>10)
	}
	return d
}

// Decoded returns a value that has a schema as JSON without the mask, or nil.
func (e Editor) Decoded(ctx context.Context, value []byte, headers []delay.Header) []byte {
	if d := e.Schemas.Decode(ctx, schemaregistry.Value, value, headers); d != nil {
		return d.JSON
	}
	return nil
}
